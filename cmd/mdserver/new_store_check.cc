#include "cmd/mdserver/new_store_check.h"

#include <algorithm>
#include <utility>

#include "lib/common/model/map/table_config.h"
#include "lib/control/task/task_session.h"

namespace cantle::mdserver {

void check_new_store(coord::Session& session, const coord::Layout& layout, const model::ServerId& self,
                     const std::string& data_dir, std::function<void(base::Status)> done) {
  const auto check = [&session, layout, self, data_dir](io::Task& task) -> base::Status {
    coord::TaskSession reader(task, session);
    TRY_ASSIGN(auto tables, reader.children(layout.distributions()));
    std::ranges::reverse(tables.names);
    for (const auto& name : tables.names) {
      const auto node = reader.get(layout.config(name));
      if (!node && node.error().code != base::Code::not_found) return base::fail(node.error());
      const auto config = model::parse_table_config(node ? node->value : "");
      const auto d = coord::parse_distribution(name);
      if (config && d && !config->dropped && model::is_member(*config, self))
        return base::fail(
            base::Code::identity,
            "table " + d->table + " keeps its partition map on " + self.name + ", but " + data_dir +
                " has no store. Mount its disk or restore the directory. If it is lost, run zkctl md leave " +
                d->table + " " + self.name + ", and the same for each table in zkctl md list");
    }
    return base::ok();
  };
  io::Tasks::run_detached(check, std::move(done));
}

}  // namespace cantle::mdserver

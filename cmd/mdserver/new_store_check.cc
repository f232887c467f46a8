#include "cmd/mdserver/new_store_check.h"

#include <algorithm>

#include "lib/common/model/map/table_config.h"
#include "lib/control/task/task_session.h"

namespace cantle::mdserver {

io::Task<> check_new_store(coord::Session& session, const coord::Layout& layout, const model::ServerId& self,
                           const std::string& data_dir) {
  coord::TaskSession reader(session);
  CO_TRY_ASSIGN(auto tables, co_await reader.children(layout.distributions()));
  std::ranges::reverse(tables.names);
  for (const auto& name : tables.names) {
    const auto node = co_await reader.get(layout.config(name));
    if (!node && node.error().code != base::Code::not_found) co_return base::fail(node.error());
    const auto config = model::parse_table_config(node ? node->value : "");
    const auto d = coord::parse_distribution(name);
    if (config && d && !config->dropped && model::is_member(*config, self))
      co_return base::fail(
          base::Code::identity,
          "table " + d->table + " keeps its partition map on " + self.name + ", but " + data_dir +
              " has no store. Mount its disk or restore the directory. If it is lost, run zkctl md leave " + d->table +
              " " + self.name + ", and the same for each table in zkctl md list");
  }
  co_return base::ok();
}

}  // namespace cantle::mdserver

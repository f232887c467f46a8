#include "cmd/mdserver/new_store_check.h"

#include <memory>
#include <utility>

#include "lib/model/map/table_config.h"

namespace cantle::mdserver {
namespace {

struct NewStoreCheck : std::enable_shared_from_this<NewStoreCheck> {
  NewStoreCheck(coord::Session& s, coord::Layout l) : session(s), layout(std::move(l)) {}

  void read_next() {
    if (tables.empty()) return done(base::ok());
    session.get(layout.config(tables.back()), nullptr,
                [check = shared_from_this()](const base::Result<coord::Node>& node) { check->examine(node); });
  }

  void examine(const base::Result<coord::Node>& node) {
    if (!node && node.error().code != base::Code::not_found) return done(base::fail(node.error()));
    const auto config = model::parse_table_config(node ? node->value : "");
    const auto name = coord::parse_distribution(tables.back());
    if (config && name && !config->dropped && model::is_member(*config, self)) return done(refusal(name->table));
    tables.pop_back();
    read_next();
  }

  base::Status refusal(const std::string& table) const {
    return base::fail(base::Code::identity,
                      "table " + table + " keeps its partition map on " + self.name + ", but " + data_dir +
                          " has no store. Mount its disk or restore the directory. If it is lost, run zkctl md leave " +
                          table + " " + self.name + ", and the same for each table in zkctl md list");
  }

  coord::Session& session;
  coord::Layout layout;
  model::ServerId self;
  std::string data_dir;
  std::vector<std::string> tables;  // not examined yet
  std::function<void(base::Status)> done;
};

}  // namespace

void check_new_store(coord::Session& session, const coord::Layout& layout, const model::ServerId& self,
                     const std::string& data_dir, std::function<void(base::Status)> done) {
  const auto check = std::make_shared<NewStoreCheck>(session, layout);
  check->self = self;
  check->data_dir = data_dir;
  check->done = std::move(done);
  session.children(layout.distributions(), nullptr, [check](base::Result<coord::Children> children) {
    if (!children) return check->done(base::fail(children.error()));
    check->tables = std::move(children->names);
    check->read_next();
  });
}

}  // namespace cantle::mdserver

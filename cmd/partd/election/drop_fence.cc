#include "cmd/partd/election/drop_fence.h"

#include <utility>

#include "lib/common/model/map/table_config.h"

namespace cantle::coord {

void DropFence::check(const model::TableUuid& table, const std::string& directory, Done<base::Nothing> done) {
  auto& state = tables_[table];
  if (session_.connected() && state.confirmed_session == session_.session_id()) return done(base::ok());
  state.waiting.push_back(std::move(done));
  if (state.waiting.size() > 1) return;
  session_.sync(layout_.dropped(), lifetime_.guard([this, table, directory](const base::Status& synced) {
    if (!synced) return finish(table, false);
    const auto read = [this, table, directory, session = session_.session_id()](const base::Result<Stat>& marker) {
      const bool same_session = session_.connected() && session_.session_id() == session;
      const bool absent = same_session && !marker && marker.error().code == base::Code::not_found;
      if (!absent || directory.empty()) return finish(table, absent);
      check_owner(table, directory, session);
    };
    session_.exists(layout_.dropped(table), nullptr, lifetime_.guard(read));
  }));
}

// A damaged TableConfig must not stop elections.
void DropFence::check_owner(const model::TableUuid& table, const std::string& directory, uint64_t session) {
  const auto read = [this, table, session](const base::Result<Node>& node) {
    if (!node || !session_.connected() || session_.session_id() != session) return finish(table, false);
    const auto config = model::parse_table_config(node->value);
    finish(table, !config || config->table_uuid == table);
  };
  session_.get(layout_.config(directory), nullptr, lifetime_.guard(read));
}

void DropFence::forget(const model::TableUuid& table) {
  if (const auto it = tables_.find(table); it != tables_.end() && it->second.waiting.empty()) tables_.erase(it);
}

void DropFence::finish(const model::TableUuid& table, bool confirmed) {
  auto& state = tables_[table];
  base::Status status = base::ok();
  if (confirmed)
    state.confirmed_session = session_.session_id();
  else
    status = base::fail(base::Code::unavailable, "cannot confirm that the table still exists");
  for (const auto& done : std::exchange(state.waiting, {})) done(status);
}

}  // namespace cantle::coord

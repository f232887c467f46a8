#include "cmd/partd/election/drop_fence.h"

#include <utility>

#include "lib/common/model/map/table_config.h"
#include "lib/control/task/task_session.h"

namespace cantle::coord {

void DropFence::check(const model::TableUuid& table, const std::string& directory, Done<base::Nothing> done) {
  auto& state = tables_[table];
  if (session_.connected() && state.confirmed_session == session_.session_id()) return done(base::ok());
  state.waiting.push_back(std::move(done));
  if (state.waiting.size() > 1) return;
  tasks_.run(confirm(table, directory),
             [this, table](const base::Result<bool>& confirmed) { finish(table, confirmed.value_or(false)); });
}

io::Task<bool> DropFence::confirm(model::TableUuid table, std::string directory) {
  TaskSession session(session_);
  CO_TRY(co_await session.sync(layout_.dropped()));
  const auto same_session = [this, id = session_.session_id()] {
    return session_.connected() && session_.session_id() == id;
  };
  const auto marker =
      co_await io::await_result<Stat>([&](auto done) { session_.exists(layout_.dropped(table), nullptr, done); });
  const bool absent = same_session() && !marker && marker.error().code == base::Code::not_found;
  if (!absent || directory.empty()) co_return absent;
  CO_TRY_ASSIGN(const auto node, co_await session.get(layout_.config(directory)));
  const auto config = model::parse_table_config(node.value);  // a damaged one must not stop elections
  co_return same_session() && (!config || config->table_uuid == table);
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

#include "lib/coord/drop_fence.h"

#include <utility>

namespace cantle::coord {

void DropFence::check(const model::TableUuid& table, Done<base::Nothing> done) {
  auto& state = tables_[table];
  if (session_.connected() && state.confirmed_session == session_.session_id()) return done(base::ok());
  state.waiting.push_back(std::move(done));
  if (state.waiting.size() > 1) return;
  session_.sync(layout_.dropped(), lifetime_.guard([this, table](const base::Status& synced) {
    if (!synced) return finish(table, false);
    session_.exists(layout_.dropped(table), nullptr,
                    lifetime_.guard([this, table, session = session_.session_id()](const base::Result<Stat>& marker) {
                      const bool same_session = session_.connected() && session_.session_id() == session;
                      finish(table, same_session && !marker && marker.error().code == base::Code::not_found);
                    }));
  }));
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

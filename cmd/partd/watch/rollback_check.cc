#include "cmd/partd/watch/rollback_check.h"

#include <algorithm>
#include <utility>

namespace cantle::partd::watch {
namespace {

constexpr base::Duration kHistoryWait = std::chrono::seconds(3);  // below the client's timeout for a poll
constexpr base::Duration kHistoryWriteRetry = std::chrono::seconds(2);

}  // namespace

bool RollbackCheck::is_own(const model::WatchSource& source) const {
  return source.server == self_.server && source.incarnation == self_.incarnation &&
         (source.run_ms == 0 || source.run_ms == started_ms_);
}

bool RollbackCheck::wants_read(const std::vector<model::WatchPosition>& positions) const {
  const auto foreign = [&](const model::WatchPosition& p) { return p.source && !is_own(*p.source); };
  return session_.connected() && (must_enter() || std::ranges::any_of(positions, foreign));
}

void RollbackCheck::read(Waiter waiter) {
  if (running_.empty() && next_.empty()) deadline_ = clock_.now() + kHistoryWait;
  next_.push_back(std::move(waiter));
  if (!busy_) begin();
}

void RollbackCheck::begin() {
  busy_ = true;
  running_ = std::exchange(next_, {});
  // After a failed write, reads go on without one for a while.
  const auto enter = [run = clock_.now() >= enter_at_ ? started_ms_ : 0](coord::WatchHistory& h) { h.add_run(run); };
  coord::update_watch_history(session_, layout_, enter, [this, alive = alive_.flag()](auto history) {
    if (!*alive) return;
    if (history)
      history_ = *history;
    else
      enter_at_ = clock_.now() + kHistoryWriteRetry;
    busy_ = false;
    deadline_ = clock_.now() + kHistoryWait;
    const auto waiters = std::exchange(running_, {});
    if (!next_.empty()) begin();
    for (const auto& waiter : waiters) waiter(history.has_value());
  });
}

void RollbackCheck::expire(bool all) {
  if (!all && clock_.now() < deadline_) return;
  for (auto* list : {&running_, &next_})
    for (const auto& waiter : std::exchange(*list, {})) waiter(false);
}

base::Status RollbackCheck::check(const model::TableUuid& table, const model::WatchSource& source, bool fresh) const {
  if (is_own(source)) return base::ok();
  const uint64_t seen_ms = std::max(source.began_ms, source.synced_ms);
  if (seen_ms < history_.rolled_back_ms(table))
    return base::fail(base::Code::feed_lost, "the table was rolled back after the cursor was made");
  // A cursor of an older release names no run. Its server can still tell that an incarnation has not happened yet.
  const bool lost = source.run_ms == 0 ? source.server == self_.server && source.incarnation > self_.incarnation
                                       : !history_.has_run(source.run_ms);
  if (lost && fresh)
    return base::fail(base::Code::feed_lost, "the cluster was rolled back to a time before the cursor");
  // A rollback of the cluster would have restarted this server.
  if (fresh || seen_ms > started_ms_ || (source.run_ms != 0 && !lost)) return base::ok();
  return base::fail(base::Code::unavailable, "cannot reach the coordination service to check the cursor");
}

}  // namespace cantle::partd::watch

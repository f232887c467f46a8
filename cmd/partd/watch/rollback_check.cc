#include "cmd/partd/watch/rollback_check.h"

#include <algorithm>
#include <utility>

#include "lib/client/watch/logic/witness.h"

namespace cantle::partd::watch {
namespace {

constexpr base::Duration kHistoryWait = std::chrono::seconds(3);  // below the client's timeout for a poll
constexpr const char* kClusterRolledBack = "the cluster was rolled back to a time before the cursor";
constexpr const char* kServerMissing = "cannot rule out a rollback: a server that the watch followed has not returned";

std::optional<RollbackCheck::Refusal> check_point(const model::WatchPoint& point,
                                                  const std::vector<coord::DirRun>& runs) {
  const auto run = std::ranges::find(runs, point.run, &coord::DirRun::id);
  if (run != runs.end() && point.sequence <= run->sequence) return std::nullopt;
  // Another server may have seen a listed process running.
  if (!runs.empty() && runs.back().id != point.run)
    return RollbackCheck::Refusal{model::timeline_change(kClusterRolledBack), run == runs.end()};
  RollbackCheck::Refusal missing{{base::Code::feed_lost, kServerMissing}};
  missing.error.detail = proto::watch::kUnconfirmed;
  return missing;
}

}  // namespace

bool RollbackCheck::is_own(const model::WatchSource& source) const {
  return source.server == self_.server && source.incarnation == self_.incarnation &&
         (source.points.empty() || source.points.back().run == run_.id());
}

void RollbackCheck::stamp(model::WatchSource& source, bool delivered) const {
  auto& points = source.points;
  const bool listed = !points.empty() && points.back().run == run_.id();
  if (listed && !delivered && points.size() == 1) return;  // so that the cursor of an idle watch stays the same
  const model::WatchPoint own{self_.number, run_.id(), storage_.page().read().durable.sequence};
  if (listed) {
    // A block that was written after the watch arrived here is also later than the other points.
    if (own.sequence > points.back().sequence) points = {own};
    return;
  }
  std::erase_if(points, [&](const auto& point) { return point.server == own.server; });
  if (points.size() >= model::WatchPoint::kListMax) points.erase(points.begin());
  points.push_back(own);
}

model::WatchPoint RollbackCheck::next_point() const {
  return {self_.number, run_.id(), storage_.page().read().durable.sequence + 1};
}

bool RollbackCheck::witnessed(const model::WatchPoint& point) const {
  return point.run == run_.id() || run_.health().saw_run(point.run);
}

bool RollbackCheck::wants_read(const std::vector<model::WatchResult>& results) const {
  const auto foreign = [&](const auto& r) { return r.position.source && !is_own(*r.position.source); };
  return session_.connected() && std::ranges::any_of(results, foreign);
}

void RollbackCheck::read(const std::vector<model::WatchResult>& results, Waiter waiter) {
  for (const auto& result : results)
    if (const auto& source = result.position.source)
      for (const auto& point : source->points)
        if (!witnessed(point)) next_servers_.insert(point.server);
  if (running_.empty() && next_.empty()) deadline_ = clock_.now() + kHistoryWait;
  next_.push_back(std::move(waiter));
  if (!busy_) begin();
}

void RollbackCheck::begin() {
  busy_ = true;
  running_ = std::exchange(next_, {});
  const auto then = lifetime_.guard([this, servers = std::exchange(next_servers_, {})](const auto& tables) {
    tables ? read_markers(std::make_shared<History>(History{*tables, {}}), servers) : finish(nullptr);
  });
  coord::update_watch_history(
      session_, layout_, [](coord::WatchHistory&) {}, then);
}

void RollbackCheck::read_markers(const std::shared_ptr<History>& history, std::set<model::ServerNumber> servers) {
  if (servers.empty() || running_.empty()) return finish(history);
  const auto server = servers.extract(servers.begin()).value();
  session_.get(coord::marker_path(layout_, server), nullptr,
               lifetime_.guard([this, history, servers, server](const base::Result<coord::Node>& node) {
                 if (!node && node.error().code != base::Code::not_found) return finish(nullptr);
                 if (node) history->runs[server] = coord::parse_marker(node->value).value_or(coord::DirMarker{}).runs;
                 read_markers(history, servers);
               }));
}

void RollbackCheck::finish(const std::shared_ptr<const History>& history) {
  busy_ = false;
  deadline_ = clock_.now() + kHistoryWait;
  const auto waiters = std::exchange(running_, {});
  if (!next_.empty()) begin();
  for (const auto& waiter : waiters) waiter(history);
}

void RollbackCheck::expire(bool all) {
  if (!all && clock_.now() < deadline_) return;
  next_servers_.clear();
  for (auto* list : {&running_, &next_})
    for (const auto& waiter : std::exchange(*list, {})) waiter(nullptr);
}

std::optional<RollbackCheck::Refusal> RollbackCheck::check(const model::TableUuid& table,
                                                           const model::WatchSource& source,
                                                           const History* history) const {
  if (is_own(source)) return std::nullopt;
  if (history == nullptr)
    return Refusal{{base::Code::unavailable, "cannot reach the coordination service to check the cursor"}};
  if (std::max(source.began_ms, source.synced_ms) < history->tables.rolled_back_ms(table))
    return Refusal{model::timeline_change("the table was rolled back after the cursor was made"), true};
  // A cursor of an older release has no points. Its server can still tell that an incarnation has not happened yet.
  if (source.points.empty() && source.server == self_.server && source.incarnation > self_.incarnation)
    return Refusal{model::timeline_change(kClusterRolledBack), true};
  for (const auto& point : source.points) {
    if (witnessed(point)) continue;
    const auto runs = history->runs.find(point.server);
    if (auto refusal = check_point(point, runs == history->runs.end() ? std::vector<coord::DirRun>() : runs->second))
      return refusal;
  }
  return std::nullopt;
}

}  // namespace cantle::partd::watch

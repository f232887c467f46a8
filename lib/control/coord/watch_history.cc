#include "lib/control/coord/watch_history.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "lib/common/io/task.h"

namespace cantle::coord {
namespace {

constexpr int kHistoryUpdateTries = 16;

io::Task<WatchHistory> edit_history(Session& session, std::string path, std::function<void(WatchHistory&)> edit) {
  for (int tries = 1;; ++tries) {
    CO_TRY(co_await io::await_result([&](auto done) { session.sync(path, done); }));
    CO_TRY_ASSIGN(const auto node,
                  co_await io::await_result<Node>([&](auto done) { session.get(path, nullptr, done); }));
    const auto stored = WatchHistory::parse(node.value);
    if (!stored) co_return base::fail(base::Error(stored.error()).wrap(path));
    auto next = *stored;
    edit(next);
    if (next == *stored) co_return next;
    const auto set =
        co_await io::await_result<Stat>([&](auto done) { session.set(path, next.text(), node.stat.version, done); });
    if (set) co_return next;
    if (set.error().code != base::Code::conflict || tries == kHistoryUpdateTries) co_return base::fail(set.error());
  }
}

}  // namespace

base::Result<WatchHistory> WatchHistory::parse(std::string_view text) {
  const auto lines = Lines::parse(text);
  WatchHistory history;
  TRY_ASSIGN(history.any_rollback_ms_, lines.number_or("rollbacks-before", 0));
  std::istringstream rollbacks(lines.get("rollbacks"));
  for (std::string uuid; rollbacks >> uuid;) {
    TRY_ASSIGN(const auto table, model::parse_id<model::TableUuid>(uuid));
    if (!(rollbacks >> history.rollbacks_[table]))
      return base::fail(base::Code::invalid, "rollbacks: no time for table " + uuid);
  }
  return history;
}

std::string WatchHistory::text() const {
  std::string rollbacks;
  for (const auto& [table, ms] : rollbacks_)
    rollbacks.append(rollbacks.empty() ? "" : " ").append(to_string(table)).append(" ").append(std::to_string(ms));
  Lines lines;
  if (!rollbacks.empty()) lines.add("rollbacks", rollbacks);
  if (any_rollback_ms_ != 0) lines.add("rollbacks-before", any_rollback_ms_);
  return lines.text();
}

void WatchHistory::add_rollback(const model::TableUuid& table, uint64_t at_ms) {
  auto& latest = rollbacks_[table];
  latest = std::max(latest, at_ms);
  if (rollbacks_.size() <= kEntriesMax) return;
  const auto oldest = std::ranges::min_element(rollbacks_, {}, [](const auto& entry) { return entry.second; });
  any_rollback_ms_ = std::max(any_rollback_ms_, oldest->second);
  rollbacks_.erase(oldest);
}

uint64_t WatchHistory::rolled_back_ms(const model::TableUuid& table) const {
  const auto it = rollbacks_.find(table);
  return std::max(any_rollback_ms_, it == rollbacks_.end() ? 0 : it->second);
}

void update_watch_history(Session& session, const Layout& layout, std::function<void(WatchHistory&)> edit,
                          Done<WatchHistory> done) {
  io::spawn(edit_history(session, layout.nodes(), std::move(edit)), std::move(done));
}

}  // namespace cantle::coord

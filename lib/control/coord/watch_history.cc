#include "lib/control/coord/watch_history.h"

#include <algorithm>
#include <memory>
#include <sstream>
#include <utility>

namespace cantle::coord {
namespace {

struct HistoryUpdate {
  Session& session;
  std::string path;
  std::function<void(WatchHistory&)> edit;
  Done<WatchHistory> done;
  int tries_left = 16;
};

void try_history_update(const std::shared_ptr<HistoryUpdate>& update) {
  const auto write = [update](const base::Result<Node>& node) {
    if (!node) return update->done(base::fail(node.error()));
    const auto stored = WatchHistory::parse(node->value);
    if (!stored) return update->done(base::fail(base::Error(stored.error()).wrap(update->path)));
    auto next = *stored;
    update->edit(next);
    if (next == *stored) return update->done(next);
    update->session.set(update->path, next.text(), node->stat.version, [update, next](const base::Result<Stat>& set) {
      if (set) return update->done(next);
      if (set.error().code == base::Code::conflict && --update->tries_left > 0) return try_history_update(update);
      update->done(base::fail(set.error()));
    });
  };
  update->session.sync(update->path, [update, write](const base::Result<base::Nothing>& synced) {
    if (!synced) return update->done(base::fail(synced.error()));
    update->session.get(update->path, nullptr, write);
  });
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
  try_history_update(
      std::make_shared<HistoryUpdate>(HistoryUpdate{session, layout.nodes(), std::move(edit), std::move(done)}));
}

}  // namespace cantle::coord

#include "cmd/partc-backup/archive/logic/retention.h"

#include <algorithm>

namespace cantle::backup {

void Retention::add(uint64_t segment, uint64_t time_ms, const std::vector<Table>& tables) {
  newest_ = std::max(newest_, segment);
  if (!reached_) first_segment_ = std::min(first_segment_, segment);
  for (const auto& table : tables) {
    if (!reached_) first_segment_ = std::min(first_segment_, table.since);
    auto& states = histories_[{table.name, table.history}];
    if (states.empty() || states.back().backup != table.backup) states.push_back({segment, table.backup, table.since});
  }
  reached_ = reached_ || time_ms <= keep_ms_;
}

Retention::Plan Retention::plan(uint64_t oldest_segment) const {
  Plan result{reached_ && first_segment_ > oldest_segment ? first_segment_ : 0};
  // A backup above every one that the segments name may be waiting for its first segment.
  for (const auto& [history, states] : histories_) {
    auto& first = result.first_backup[history.first];
    first = std::max(first, states.front().backup + 1);
  }
  for (const auto& [history, states] : histories_) {
    auto& first = result.first_backup[history.first];
    Ended ended{history.first, {}};
    for (const auto& state : states) {
      if (state.since >= result.first_segment) first = std::min(first, state.backup);
      if (state.since >= oldest_segment) ended.states.push_back(state);
    }
    if (states.front().segment != newest_ && !ended.states.empty() && ended.states.back().since < result.first_segment)
      result.ended.push_back(std::move(ended));
  }
  return result;
}

}  // namespace cantle::backup

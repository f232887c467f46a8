#include "cmd/partd/engine/state/log_history.h"

#include <algorithm>

namespace cantle::store {

LogHistory::LogHistory(const TenureRow& row) : LogHistory(row.quorum->epochs, row.quorum->cuts) {
  truncate(row.applied.lsn);
}

void LogHistory::append(const model::BlockHeader& h, const std::optional<model::CutMark>& marker, model::Lsn commit) {
  epochs_.note(h.epoch, h.first);
  if (marker) markers_.note(*marker, commit);
}

void LogHistory::insert(const model::BlockHeader& h, const std::optional<model::CutMark>& marker) {
  auto starts = epochs_.starts();
  const auto start = std::lower_bound(starts.begin(), starts.end(), h.epoch,
                                      [](const model::EpochStart& s, model::Epoch e) { return s.epoch < e; });
  if (start == starts.end() || start->epoch != h.epoch)
    starts.insert(start, {h.epoch, h.first});
  else
    start->first = std::min(start->first, h.first);
  epochs_ = EpochTable(std::move(starts));
  if (!marker) return;
  auto marks = markers_.marks();
  const auto mark = std::lower_bound(marks.begin(), marks.end(), marker->at.lsn,
                                     [](const model::CutMark& m, model::Lsn lsn) { return m.at.lsn < lsn; });
  if (mark == marks.end() || mark->at.lsn != marker->at.lsn)
    marks.insert(mark, *marker);
  else
    *mark = *marker;
  markers_ = model::CutTable(std::move(marks));
}

void LogHistory::prune(model::Lsn applied, size_t kept) {
  // The children of a split inherit the epochs up to its marker, however many elections follow it.
  model::Lsn needed = applied;
  for (const auto& marker : markers_.marks())
    if (marker.at.lsn <= applied) needed = marker.open ? marker.at.lsn : applied;
  const auto& starts = epochs_.starts();
  const auto next = std::ranges::upper_bound(starts, needed, {}, &model::EpochStart::first);
  const auto count = static_cast<std::ptrdiff_t>(kept);
  if (next - starts.begin() > count) epochs_ = EpochTable(std::vector(next - count, starts.end()));
}

void LogHistory::truncate(model::Lsn keep) {
  epochs_.cut(keep);
  markers_.truncate(keep);
}

}  // namespace cantle::store

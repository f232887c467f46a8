#include "cmd/replpush/logic/stream_position.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::mover {

void StreamPosition::load(const MarkLoaded& in, Effects& out) {
  CHECK(!loaded());
  mark_ = choose_mark(target_, in.found);
  stage_ = target_.joined || mark_ != Mark{} ? Stage::known : Stage::not_found;
  for (const auto& [key, found] : in.found)
    if (key == target_.marks.front()) {
      recorded_ = found;
      stage_ = Stage::known;
    }
  verified_ = lsn().value == 0;
  record(in.now, out);  // stores a mark inherited from a parent partition under this stream's key
}

void StreamPosition::move_to(const model::LogPoint& at) {
  CHECK(loaded());
  mark_.at = at;
  verified_ = true;
}

std::strong_ordering StreamPosition::observe_end(model::Lsn end) {
  if (end < seen_end_) verified_ = lsn().value == 0;
  return end <=> std::exchange(seen_end_, end);
}

bool StreamPosition::follow_live() {
  if (!loaded() || in_snapshot() || repair_ != 0 || live_.lsn <= lsn()) return false;
  if (lsn() < std::min(resend_to_, seen_end_)) return false;
  move_to(live_);
  return true;
}

// Live marks build on the position that is being discarded, so they would skip what has to be sent again.
void StreamPosition::ignore_live() {
  live_ = {};
  const auto* l = log();
  resend_to_ = l == nullptr ? seen_end_ : l->end.lsn;
}

bool StreamPosition::begin_repair(uint64_t number) {
  if (number == 0 || number == last_repair_) return false;
  repair_ = last_repair_ = number;
  return true;
}

void StreamPosition::end_repair(uint64_t number) {
  if (number == repair_) repair_ = 0;
}

void StreamPosition::record(base::Instant now, Effects& out) {
  if (mark_ == recorded_) return;
  recorded_ = mark_;
  recorded_at_ = now;
  out.emplace_back(RecordMark{target_.marks.front(), target_.source, target_.partition, mark_});
}

void StreamPosition::record_progress(base::Instant now, Effects& out) {
  if (mark_.snapshot != recorded_.snapshot || now - recorded_at_ >= kRecordEvery) record(now, out);
}

model::Lsn StreamPosition::needed() const {
  const auto after = [](const Mark& mark) { return mark.snapshot != 0 ? mark.snapshot_from.lsn : mark.at.lsn; };
  return std::min(after(mark_), after(recorded_)).next();
}

const LogState* StreamPosition::log() const {
  const auto it = shared_.logs.find(target_.source);
  return it == shared_.logs.end() ? nullptr : &it->second;
}

// An unverified position at or past the end may belong to a different log.
bool StreamPosition::behind() const {
  const auto* l = log();
  return l == nullptr || lsn() < l->end.lsn || (!verified_ && mark_.at != l->end);
}

}  // namespace cantle::proto::mover

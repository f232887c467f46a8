#include "cmd/partd/health/logic/speed.h"

#include <algorithm>
#include <utility>

namespace cantle::proto::health {
namespace {

using namespace std::chrono_literals;

constexpr int kSlowFactor = 4;
constexpr base::Duration kSlowAfter = 5s, kScoreStepMax = 1s;

constexpr base::Duration kFastSync = 25ms, kSlowSync = 100ms, kStalledSync = 500ms;
constexpr size_t kSyncsKept = 7;
constexpr base::Duration kSyncsKeptFor = 10s, kPeakKeptMax = 3s, kDiskAllowanceMax = 5s;
constexpr base::Duration kTestSyncGap = 250ms, kComparisonLasts = 1s;

constexpr base::Duration kDelayMin = 20ms, kPauseMin = 50ms, kPauseWindow = 2s;
// Not a multiple of 100 ms, the usual period of CPU throttling, so that some timer falls into a pause.
constexpr base::Duration kPauseCheckIdle = 230ms, kPauseCheckBusy = 10ms;

uint32_t report_ms(base::Duration d) {
  return static_cast<uint32_t>(std::clamp<int64_t>(base::to_ms(d), 0, UINT32_MAX));
}

}  // namespace

void Speed::sync_started(base::Instant at, bool test) {
  syncing_since_ = at;
  testing_ = test;
}

void Speed::sync_finished(base::Instant at) {
  syncs_.push_back({at, pending_sync(at)});
  syncing_since_.reset();
  if (syncs_.size() > kSyncsKept) syncs_.pop_front();
  // When a common slowdown ends, other servers are still in their last long sync.
  if (const auto length = syncs_.back().length; at + std::min(2 * length, kPeakKeptMax) >= peak_.end)
    peak_ = {at + std::min(2 * length, kPeakKeptMax), length};
  if (!testing_) writing_until_ = at + kSyncsKeptFor;
  if (!testing_ && syncs_.back().length >= kSlowSync) compare_until_ = at + kComparisonLasts;
}

// A server that is merely busy must keep its leaders: their load would only make the next server busy.
base::Duration Speed::timer_fired(base::Instant now, base::Duration late, base::Duration cpu) {
  if (late >= kDelayMin) delays_.push_back({now, late});
  if (late >= kPauseMin && late > kSlowFactor * cpu) pauses_.push_back({now, late});
  for (auto* list : {&delays_, &pauses_})
    while (!list->empty() && now - list->front().end > kPauseWindow) list->pop_front();
  return delays_.empty() ? kPauseCheckIdle : kPauseCheckBusy;
}

void Speed::comparison_requested(base::Instant now) { test_until_ = now + kComparisonLasts; }

// This server's usual case is compared with each peer's worst, so that servers with equally erratic disks all pass.
void Speed::compare(base::Instant now, const std::vector<model::SpeedReport>& peers) {
  using Report = model::SpeedReport;
  const auto stands_out = [&](base::Duration own, base::Duration least, const auto& among, uint32_t Report::*ms) {
    if (slow_) own *= 2;  // hysteresis
    const auto faster = [&](const Report& peer) { return kSlowFactor * std::chrono::milliseconds(peer.*ms) < own; };
    return own >= least && 2 * std::ranges::count_if(among, faster) > std::ssize(among);
  };
  // Idle servers must not make all replicas of a bulk load look slow.
  auto writers = peers;
  std::erase_if(writers, [](const Report& peer) { return !peer.writing; });
  disk_suspect_ = stands_out(std::max(median_sync(), pending_sync(now)), kSlowSync, writers.empty() ? peers : writers,
                             &Report::sync_ms);
  const bool paused = stands_out(recent_total(pauses_, now), kPauseWindow / 3, peers, &Report::delayed_ms);
  const auto step = std::min(now - std::exchange(compared_at_, now), kScoreStepMax);
  if (disk_suspect_ || paused) {
    score_ = std::min(score_ + step, kSlowAfter);
    disk_is_cause_ = !paused;
  } else {
    score_ -= std::min(score_, slow_ ? step / 2 : step);
  }
  slow_ = slow_ ? score_ > 0s : score_ == kSlowAfter;
}

model::SpeedReport Speed::report(base::Instant now) const {
  const auto age = syncs_.empty() ? base::Duration::max() : now - syncs_.back().end + syncs_.back().length;
  return {report_ms(longest_sync(now)), report_ms(age), report_ms(recent_total(delays_, now)), now < writing_until_};
}

// Test syncs alone start no comparison, or idle servers with equally slow disks would keep testing each other.
bool Speed::wants_comparison(base::Instant now) const {
  return disk_suspect_ || now < compare_until_ || (!testing_ && pending_sync(now) >= kSlowSync);
}

bool Speed::comparison_urgent(base::Instant now) const {
  return disk_suspect_ || pending_sync(now) >= std::max(kSlowSync, 2 * median_sync());
}

// Writes queue behind a test, so a disk that is slow like all others is tested only after a long idle time.
bool Speed::wants_test_sync(base::Instant now) const {
  if (syncing_since_ || (!disk_suspect_ && now >= test_until_)) return false;
  if (syncs_.empty()) return true;
  const auto& last = syncs_.back();
  return now - last.end >=
         (disk_suspect_ ? kTestSyncGap : std::clamp(kSlowFactor * last.length, kTestSyncGap, kSyncsKeptFor));
}

bool Speed::disk_fast(base::Instant now) const { return longest_sync(now) < kFastSync; }

bool Speed::disk_outpaced_by(base::Instant now, const model::SpeedReport& peer, base::Instant asked) const {
  const std::chrono::milliseconds theirs(peer.sync_ms), age(peer.sync_age_ms);
  // An earlier sync proves nothing: all disks may have slowed down since.
  if (syncing_since_ && asked - age < *syncing_since_ + kSlowSync) return false;
  return theirs < kFastSync || kSlowFactor * theirs < pending_sync(now);
}

base::Duration Speed::pending_sync(base::Instant now) const {
  return syncing_since_ && *syncing_since_ < now ? now - *syncing_since_ : base::Duration{};
}

base::Duration Speed::median_sync() const {
  if (syncs_.empty()) return {};
  std::vector<base::Duration> lengths;
  lengths.reserve(syncs_.size());
  for (const auto& sync : syncs_) lengths.push_back(sync.length);
  std::sort(lengths.begin(), lengths.end());
  return lengths[(lengths.size() - 1) / 2];
}

// A write can wait for the sync in progress and then for its own. The shorter of the last two syncs follows a change
// sooner than the median does, and still ignores a single outlier.
base::Duration Speed::disk_allowance(base::Instant now) const {
  if (pending_sync(now) >= kStalledSync)
    return std::min(2 * std::max(pending_sync(now), median_sync()), kDiskAllowanceMax);
  if (syncs_.size() < 2) return {};
  const auto usual = std::max(median_sync(), std::min(syncs_.back().length, syncs_[syncs_.size() - 2].length));
  return usual < kSlowSync ? base::Duration{} : std::min(2 * usual, kDiskAllowanceMax);
}

base::Duration Speed::longest_sync(base::Instant now) const {
  auto longest = std::max(pending_sync(now), now < peak_.end ? peak_.length : base::Duration{});
  for (const auto& sync : syncs_)
    if (now - sync.end < kSyncsKeptFor || &sync == &syncs_.back()) longest = std::max(longest, sync.length);
  return longest;
}

base::Duration Speed::recent_total(const std::deque<Interval>& pauses, base::Instant now) {
  base::Duration total{};
  for (const auto& pause : pauses) total += std::clamp(pause.end - (now - kPauseWindow), {}, pause.length);
  return total;
}

}  // namespace cantle::proto::health

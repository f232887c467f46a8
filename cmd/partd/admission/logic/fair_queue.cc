#include "cmd/partd/admission/logic/fair_queue.h"

#include <algorithm>
#include <utility>

namespace cantle::proto::admission {
namespace {

using namespace std::chrono_literals;

constexpr size_t kWindowRequests = 4096, kWindowBytes = size_t{16} << 20;
constexpr size_t kAlwaysAdmitted = 32;                 // requests of one lane, whatever their size
constexpr size_t kScanReplyBytes = size_t{128} << 10;  // charged for each scan
constexpr base::Duration kGeneration = 500ms;

constexpr size_t kEntryOverhead = 512;

constexpr size_t kLoadBytes = size_t{32} << 10;  // of outstanding batches
constexpr base::Duration kLoadMemory = 250ms;
constexpr size_t kRoundBytes = size_t{4} << 10;
// Bounds the cost of pacing where latency, not capacity, makes a round long.
constexpr base::Duration kPacingDelayMax = 100ms;

}  // namespace

struct FairQueue::Entry {
  std::unique_ptr<Job> job;
  size_t bytes;
  bool batch;
  base::Instant queued, expires;
};

struct FairQueue::Lane {
  size_t window = 0;
  Usage used;
  std::deque<Entry> queue;
  size_t queued_bytes = 0, queued_batches = 0;
  base::Instant backlogged_since;
  base::Instant first_expiry;  // no queued request expires earlier
  // A paced load alternates between a small round of batches and a pause of the same length.
  size_t running_batch_bytes = 0, round_bytes = 0;
  base::Instant loading_until, round_began, pause_ends;
};

bool FairQueue::Usage::below_share(size_t sharers) const {
  const size_t count = requests[0] + requests[1];
  return count < kAlwaysAdmitted ||
         (count * sharers < kWindowRequests && (bytes[0] + bytes[1]) * sharers < kWindowBytes);
}

FairQueue::Request FairQueue::arrive(std::string_view table, RequestKind kind, size_t bytes, base::Instant now) {
  const bool batch = kind == RequestKind::batch;
  const auto window = static_cast<size_t>(batch ? RequestKind::write : kind);
  auto& lanes = windows_[window].lanes;
  auto found = lanes.find(table);
  if (found == lanes.end()) found = lanes.emplace(table, std::make_shared<Lane>()).first;
  auto& lane = *found->second;
  lane.window = window;
  if (batch && lane.running_batch_bytes + lane.queued_bytes + bytes >= kLoadBytes)
    loading_until_ = lane.loading_until = now + kLoadMemory;
  return {found->second, bytes + (kind == RequestKind::scan ? kScanReplyBytes : 0), batch};
}

bool FairQueue::may_start(const Lane& lane, bool may_pace, base::Instant now) const {
  // Pacing would also delay the other writes in the lane.
  const bool paced = pacing_ && may_pace && now < lane.loading_until && lane.queued_batches == lane.queue.size();
  if (paced && (now < lane.pause_ends || lane.round_bytes >= kRoundBytes)) return false;
  if (throttled_) return lane.used.requests[0] + lane.used.requests[1] == 0;
  const auto& window = windows_[lane.window];
  return window.used.below_share(1) || lane.used.below_share(window.lanes.size());
}

bool FairQueue::try_start(Request& request, base::Instant now) {
  if (!request.lane->queue.empty() || !may_start(*request.lane, request.batch, now)) return false;
  start(request, now);
  return true;
}

void FairQueue::start(Request& request, base::Instant now) {
  auto& lane = *request.lane;
  request.generation = generation_;
  for (auto* usage : {&lane.used, &windows_[lane.window].used}) {
    usage->requests[generation_ % 2]++;
    usage->bytes[generation_ % 2] += request.bytes;
  }
  if (!request.batch) return;
  if (lane.running_batch_bytes == 0) lane.round_began = now;
  lane.running_batch_bytes += request.bytes;
  lane.round_bytes += request.bytes;
}

void FairQueue::finish(const Request& request, base::Instant now) {
  auto& lane = *request.lane;
  if (generation_ - request.generation < 2)
    for (auto* usage : {&lane.used, &windows_[lane.window].used}) {
      usage->requests[request.generation % 2]--;
      usage->bytes[request.generation % 2] -= request.bytes;
    }
  if (!request.batch) return;
  lane.running_batch_bytes -= request.bytes;
  if (lane.running_batch_bytes != 0) return;
  lane.round_bytes = 0;
  lane.pause_ends = now + std::min(now - lane.round_began, kPacingDelayMax);
}

bool FairQueue::may_wait(const Request& request, base::Instant expires, base::Instant now) const {
  const auto& lane = *request.lane;
  // A lane may take only as much as stays free, which leaves room for other tables.
  if (now >= expires || lane.queued_bytes + request.bytes + kEntryOverhead > bytes_max_ - queued_bytes_) return false;
  const auto oldest = lane.queue.empty() ? base::Duration::zero() : now - lane.queue.front().queued;
  return oldest <= std::max((expires - now) * 3 / 4, kPacingDelayMax);
}

void FairQueue::push(const Request& request, std::unique_ptr<Job> job, base::Instant expires, base::Instant now) {
  auto& lane = *request.lane;
  if (lane.queue.empty()) {
    backlogged_.push_back(request.lane);
    lane.backlogged_since = now;
  }
  lane.first_expiry = std::min(lane.first_expiry, expires);
  lane.queue.push_back({std::move(job), request.bytes, request.batch, now, expires});
  lane.queued_batches += request.batch ? 1 : 0;
  lane.queued_bytes += request.bytes + kEntryOverhead;
  queued_bytes_ += request.bytes + kEntryOverhead;
  size_++;
}

FairQueue::Popped FairQueue::take(const std::shared_ptr<Lane>& lane, Entry& entry) {
  lane->queued_batches -= entry.batch ? 1 : 0;
  lane->queued_bytes -= entry.bytes + kEntryOverhead;
  queued_bytes_ -= entry.bytes + kEntryOverhead;
  size_--;
  return {{lane, entry.bytes, entry.batch}, std::move(entry.job)};
}

std::optional<FairQueue::Popped> FairQueue::pop(base::Instant now) {
  for (size_t left = backlogged_.size(); left > 0; left--) {
    const auto lane = backlogged_.front();
    backlogged_.pop_front();
    backlogged_.push_back(lane);
    auto& head = lane->queue.front();
    const bool expired = now >= head.expires;
    const bool may_pace = now - head.queued < std::min(kPacingDelayMax, head.expires - now);
    if (!expired && !may_start(*lane, may_pace, now)) continue;
    auto popped = take(lane, head);
    lane->queue.pop_front();
    if (lane->queue.empty()) backlogged_.pop_back();
    popped.started = !expired;
    if (popped.started) start(popped.request, now);
    return popped;
  }
  return std::nullopt;
}

std::vector<FairQueue::Popped> FairQueue::tick(base::Instant now) {
  if (now >= generation_ends_) {
    generation_ends_ = now + kGeneration;
    next_generation();
  }
  std::vector<Popped> expired;
  for (const auto& lane : backlogged_) {
    if (now < lane->first_expiry) continue;
    lane->first_expiry = base::Instant{base::Duration::max()};
    const auto before = expired.size();
    for (auto& entry : lane->queue) {
      if (now >= entry.expires)
        expired.push_back(take(lane, entry));
      else
        lane->first_expiry = std::min(lane->first_expiry, entry.expires);
    }
    if (expired.size() != before) std::erase_if(lane->queue, [&](const Entry& entry) { return now >= entry.expires; });
  }
  std::erase_if(backlogged_, [](const auto& lane) { return lane->queue.empty(); });
  return expired;
}

void FairQueue::next_generation() {
  generation_++;
  for (auto& window : windows_) {
    std::erase_if(window.lanes, [](const auto& entry) { return entry.second.use_count() == 1; });
    window.used.clear(generation_ % 2);
    for (const auto& entry : window.lanes) entry.second->used.clear(generation_ % 2);
  }
}

// A refusal costs a good part of a small request, so a lasting overload must keep its clients away for long.
base::Duration FairQueue::retry_after(const Request& request, base::Instant now) {
  const auto& lane = *request.lane;
  const auto lasted = lane.queue.empty() ? base::Duration::zero() : now - lane.backlogged_since;
  return std::clamp<base::Duration>(2 * lasted, 50ms, 1500ms);
}

}  // namespace cantle::proto::admission

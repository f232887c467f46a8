#include "cmd/partd/cluster/logic/lanes.h"

#include "lib/common/base/transfer.h"
#include "lib/common/model/messages/method.h"

namespace cantle::proto {

namespace {

constexpr size_t kLargeMessage = size_t{32} << 10, kLargeIfCrowded = size_t{1} << 10;
constexpr size_t kBacklogMin = size_t{16} << 10;  // less may only be waiting for a delayed TCP acknowledgement
constexpr size_t kBacklogMarksMax = 4096;
constexpr base::Duration kLaneLinger = std::chrono::seconds(1);

bool is_large_message(size_t bytes, bool crowded) { return bytes >= (crowded ? kLargeIfCrowded : kLargeMessage); }

model::MethodTraits traits_of(std::string_view method) {
  const auto* declared = model::find_method(method);
  return declared == nullptr ? model::MethodTraits{} : declared->traits();
}

}  // namespace

LinkLane lane_for(std::string_view method, size_t bytes, bool crowded) {
  switch (traits_of(method).via) {
    case model::Via::control: return LinkLane::control;
    case model::Via::small: return LinkLane::small;
    case model::Via::forward: return LinkLane::forward;
    case model::Via::read: return LinkLane::read;
    case model::Via::bulk: return LinkLane::bulk;
    case model::Via::by_size: break;
  }
  return is_large_message(bytes, crowded) ? LinkLane::large : LinkLane::small;
}

bool is_transfer_method(std::string_view method) { return traits_of(method).transfer; }

LinkLane StreamLanes::choose(base::Instant now, uint64_t stream, LinkLane wanted, base::Duration delay) {
  if (now >= sweep_at_) {
    sweep_at_ = now + kLaneLinger;
    std::erase_if(last_large_, [&](const auto& entry) { return now - entry.second >= delay + kLaneLinger; });
  }
  if (wanted == LinkLane::large) last_large_[stream] = now;
  return last_large_.contains(stream) ? LinkLane::large : wanted;
}

bool StreamLanes::stays_small(uint64_t stream, size_t bytes) const {
  return !is_large_message(bytes, crowded_) && !last_large_.contains(stream);
}

bool Backlog::sample(base::Instant now, uint64_t written, uint64_t delivered) {
  const bool moved = std::exchange(delivered_, delivered) < delivered;
  if (moved || marks_.empty()) progress_at_ = now;
  while (!marks_.empty() && marks_.front().first <= delivered) marks_.pop_front();
  if (marks_.size() == kBacklogMarksMax)
    marks_.back().first = written;
  else if (written > (marks_.empty() ? delivered : marks_.back().first))
    marks_.emplace_back(written, now);
  delay_ = written >= delivered + kBacklogMin ? now - marks_.front().second : base::Duration{};
  return moved;
}

bool Backlog::stalled(base::Instant now) const { return !empty() && now - progress_at_ >= base::kStallTimeout; }

}  // namespace cantle::proto

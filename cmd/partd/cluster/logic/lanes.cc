#include "cmd/partd/cluster/logic/lanes.h"

#include <algorithm>
#include <initializer_list>

#include "lib/base/transfer.h"

namespace cantle::proto {

namespace {

constexpr size_t kLargeMessage = size_t{32} << 10, kLargeIfCrowded = size_t{1} << 10;
constexpr size_t kBacklogMin = size_t{16} << 10;  // less may only be waiting for a delayed TCP acknowledgement
constexpr size_t kBacklogMarksMax = 4096;
constexpr base::Duration kLaneLinger = std::chrono::seconds(1);

bool method_in(std::string_view method, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, method) != names.end();
}

bool is_large_message(size_t bytes, bool crowded) { return bytes >= (crowded ? kLargeIfCrowded : kLargeMessage); }

bool copies_replica(std::string_view method) {
  return method_in(method, {"quorum.snapshot", "quorum.blocks", "quorum.lend", "pipe.relay", "repair.read"});
}

}  // namespace

LinkLane lane_for(std::string_view method, size_t bytes, bool crowded) {
  if (method == "pipe.batch") return LinkLane::small;  // each entry was checked with stays_small()
  if (method_in(method, {"quorum.beacon", "quorum.suspect", "quorum.release", "beacon", "health", "link.delay"}))
    return LinkLane::control;
  if (method_in(method, {"get", "push.read", "push.reads"})) return LinkLane::read;
  if (copies_replica(method) || method_in(method, {"scan", "push.scan"})) return LinkLane::bulk;
  if (method_in(method.substr(0, method.find('.')),
                {"put", "delete", "batch", "cas", "append", "incr", "update", "touch"}))
    return LinkLane::forward;
  if (method == "mark.step") return LinkLane::small;  // a cancel must not overtake the step that begins the pause
  return is_large_message(bytes, crowded) ? LinkLane::large : LinkLane::small;
}

bool is_transfer_method(std::string_view method) {
  return copies_replica(method) ||
         method_in(method, {"push.write", "push.read", "push.reads", "push.scan", "pipe.open", "pipe.cut"});
}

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

#include "cmd/partd/marks/logic/hold.h"

#include <utility>

#include "lib/common/model/fence.h"
#include "lib/common/model/messages/mark_lapse.h"

namespace cantle::proto::marks {

using model::MarkStep;

constexpr base::Duration kReserveFor = std::chrono::seconds(2);  // longer than a client's pause between attempts
constexpr base::Duration kWaitMax = std::chrono::minutes(1);     // so that no caller can stay ahead of all others

// A transaction commits three times, to prepare, decide and resolve. The fourth allowance is a margin.
uint32_t lapse_for_allowance(base::Duration commit_allowance) {
  if (commit_allowance == base::Duration{}) return 0;
  return static_cast<uint32_t>(
      std::min<int64_t>(model::kMarkLapseMinMs + 4 * base::to_ms(commit_allowance), model::kMarkSlowLapseMaxMs));
}

Hold::Hold(std::vector<model::MarkRange> ranges, const model::MarkRequest& request, base::Instant now)
    : ranges_(std::move(ranges)),
      fence_(request.fence),
      snapshots_(request.snapshots),
      lapse_ms_(request.lapse_ms),
      lapses_at_(now + model::mark_round_limit(lapse_ms_, MarkStep::quiet)) {}

base::Status Hold::begin(MarkStep step, base::Instant now) {
  if (!answered_ || step != (step_ == MarkStep::quiet ? MarkStep::hold : MarkStep::release))
    return base::fail(base::Code::unavailable, "a step of the mark arrived out of order");
  step_ = step;
  answered_ = false;
  lapses_at_ = now + model::mark_round_limit(lapse_ms_, step);
  return base::ok();
}

base::Result<bool> Hold::check(const std::vector<std::optional<LeaderState>>& leaders, base::Instant now) {
  if (now >= lapses_at_) return base::fail(base::Code::unavailable, "timed out waiting for writes in progress");
  if (answered_) return false;
  bool ready = true;
  for (size_t i = 0; i < ranges_.size(); i++) {
    const auto& leader = leaders[i];
    if (!leader) return base::fail(base::Code::unavailable, "a partition changed its leader, or is being split");
    if (!is_on(leader->end.epoch, ranges_[i].timeline))
      return base::fail(base::Code::unavailable, "a table is starting a new timeline");
    if (step_ == MarkStep::release && leader->end != ranges_[i].end)
      return base::fail(base::Code::unavailable, "a partition was written while the mark was taken");
    // The write that removes the lock would wait for the hold.
    if (step_ != MarkStep::quiet && leader->locked)
      return base::fail(base::Code::unavailable, "a transaction is still in progress");
    if (fence_ != 0 && leader->fence != fence_ && leader->fence == model::effective_fence(fence_, true))
      return base::fail(base::Code::unavailable, "the partition map still closes the table");
    if (snapshots_ && model::is_between_instants(leader->fence))
      return base::fail(model::between_instants_error(base::Code::unavailable));
    const bool fenced = leader->fence >= fence_ || (model::is_mirror_fence(fence_) && !model::is_closed(leader->fence));
    ready = ready && !leader->locked && fenced && (step_ == MarkStep::quiet || leader->settled);
    ranges_[i].end = leader->end;
    ranges_[i].fence = leader->fence;
  }
  answered_ = ready;
  return ready;
}

bool PauseBudget::admit(base::Instant now, base::Duration waited) {
  if (now < reserved_until_ && waited < longest_wait_) return false;
  const bool admitted = now >= free_at_;
  longest_wait_ = std::min(waited, kWaitMax);
  reserved_until_ = admitted ? now : now + kReserveFor;
  return admitted;
}

}  // namespace cantle::proto::marks

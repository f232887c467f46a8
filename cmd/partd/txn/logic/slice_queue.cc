#include "cmd/partd/txn/logic/slice_queue.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "lib/common/base/retryable.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::proto::txn {

using base::Code;

void SliceQueue::add_chunk(uint32_t count, bool guard) {
  const Slice whole{.chunk = unsent_.size() + guards_.size(), .offset = operations_, .end = count, .guard = guard};
  (guard ? guards_ : unsent_).push_back(whole);
  operations_ += count;
}

std::optional<Slice> SliceQueue::next() {
  if (unsent_.empty() && awaited_ == 0) unsent_.swap(guards_);
  if (paused_ || unsent_.empty() || stopped() || awaited_ >= kSlicesAtOnce) return std::nullopt;
  paused_ = true;
  const auto slice = unsent_.front();
  unsent_.pop_front();
  return slice;
}

void SliceQueue::replied(Slice slice, base::Result<model::TxnPartReply> reply, base::Instant now) {
  awaited_--;
  if (!reply) return refused(slice, std::move(reply.error()), now);
  std::ranges::move(reply->locks, std::inserter(locks_, slice.guard ? locks_.begin() : locks_.end()));
  auto& result = reply->result;
  const auto first = slice.offset + slice.begin;
  if (!result.committed) {
    result.failed = first + result.failed.value_or(0);
    if (!failed_check_ || result.failed < failed_check_->failed) failed_check_ = std::move(result);
  } else if (read_bytes_ <= model::kTxnReadBytesMax) {  // beyond that, the coordinator refuses the transaction
    for (const auto& got : result.values) read_bytes_ += got.value.size();
    results_[first] = std::move(result);
  }
}

void SliceQueue::refused(Slice slice, base::Error error, base::Instant now) {
  // Only the participant knows how large the results of appends are.
  if (error.code == Code::too_large && error.detail != kMustRelease && slice.middle != 0 && !operation_error_) {
    unsent_.push_front({slice.chunk, slice.offset, slice.middle, slice.end});
    return unsent_.push_front({slice.chunk, slice.offset, slice.begin, slice.middle});
  }
  if (model::is_operation_error(error)) {
    error.detail = std::to_string(model::parse_number(error.detail).value_or(0) + slice.offset + slice.begin);
    if (!operation_error_) operation_error_ = std::move(error);
    return;
  }
  // After an unknown outcome, a second request could meet the locks of the first.
  slice.refused_at = slice.refused_at.value_or(now);
  if (!base::is_retryable_except(error.code, {Code::outcome_unknown}) || error.detail == model::kStuckLock ||
      error.detail == kMustRelease || now - *slice.refused_at > kSlicePatience)
    return fail(std::move(error));
  unsent_.push_front(slice);
}

void SliceQueue::fail(base::Error error) {
  if (!error_) error_ = std::move(error);
}

base::Result<model::TxnPartReply> SliceQueue::take_reply() {
  if (failed_check_) return model::TxnPartReply{std::move(*failed_check_), take_locks()};
  if (error_) return base::fail(*error_);
  if (operation_error_) return base::fail(*operation_error_);
  model::TxnReply all{true};
  auto& sums = all.results.emplace();
  for (auto& [first, result] : results_) {
    std::ranges::move(result.values, std::back_inserter(all.values));
    if (result.results) std::ranges::copy(*result.results, std::back_inserter(sums));
  }
  return model::TxnPartReply{std::move(all), take_locks()};
}

}  // namespace cantle::proto::txn

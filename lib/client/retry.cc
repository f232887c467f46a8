#include "lib/client/retry.h"

#include <algorithm>

#include "lib/common/base/backoff.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/retryable.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::client {

using base::Code;
using base::Duration;

namespace {

constexpr Duration kBusyAttemptTime = std::chrono::seconds(2);

// After a refusal the client tries the other replicas. One that is down, or only points to the leader, explains less.
bool hides_cause(const base::Error& error, const base::Error& earlier) {
  const bool disk_full = earlier.code == Code::read_only && earlier.detail.starts_with("no space");
  if (error.code == Code::unavailable) return earlier.code == Code::no_quorum || disk_full;
  return error.code == Code::not_leader && (earlier.code == Code::read_only || earlier.code == Code::no_quorum);
}

}  // namespace

Attempts::Attempts(const RetryOptions& options, base::Instant begun)
    : options_(options), deadline_(begun + options.deadline) {}

Next Attempts::failed(const base::Error& error, base::Instant now, size_t others_left, base::Random& random) {
  ++failures_;
  if (!hides_cause(error, last_)) last_ = error;
  const bool outage = error.code == Code::unavailable || error.code == Code::no_quorum ||
                      error.code == Code::read_only || (error.code == Code::not_leader && error.detail.empty()) ||
                      (error.code == Code::outcome_unknown && !needs_outcome_);
  if (fail_fast_ && outage && !(maybe_happened_ && needs_outcome_)) return {};
  const Duration told = std::chrono::milliseconds(error.retry_after_ms);
  // A server that cannot is left at once while there are others to ask; then everybody waits.
  const auto pause = [&] { return others_left > 0 ? Duration::zero() : std::max(told, backoff(random)); };
  switch (error.code) {
    case Code::stale_route: {
      // The first refresh is free: a split has just ended and the new map is there.
      auto next = again(now, failures_ == 1 ? Duration::zero() : backoff(random), true, false);
      next.at_least.value = error.txnseq;
      return next;
    }
    case Code::not_leader: {
      // Named at the first time: it is asked at once. They may name each other for a while after that.
      const bool named = !error.detail.empty() && named_++ == 0;
      return again(now, named ? Duration::zero() : pause(), error.detail.empty(), true);
    }
    case Code::unavailable: return again(now, pause(), true, true);
    case Code::catching_up:
    case Code::no_quorum:  // this server may be the one that is cut off
    case Code::read_only:
      if (error.detail == model::kStandbyDetail || model::is_table_full(error)) return {};
      return again(now, pause(), false, true);
    case Code::overloaded: {
      // A busy server would not finish a last-moment attempt, whose outcome would then be unknown.
      const auto left = deadline_ - std::min(options_.deadline / 4, kBusyAttemptTime) - now;
      const auto least = backoff(random);
      // Failing at once on a long hint would let the caller send its next request without any pause.
      return least > left ? Next{} : again(now, std::clamp(told, least, left), false, false);
    }
    case Code::outcome_unknown: {
      maybe_happened_ = true;
      if (const auto raw = base::from_hex(error.detail); raw && !version_)
        if (const auto version = model::Version::from_bytes(*raw)) version_ = *version;
      if (!version_ && !repeatable_ && !options_.repeat_unknown) return {};
      return again(now, pause(), true, true);
    }
    default: return {};
  }
}

Next Attempts::again(base::Instant now, Duration delay, bool refresh, bool elsewhere) {
  if (now + delay >= deadline_) return {};
  return {.retry = true, .delay = delay, .refresh = refresh, .at_least = {}, .elsewhere = elsewhere};
}

// Doubles, and is spread over its upper half, so that those who failed together do not come back together.
Duration Attempts::backoff(base::Random& random) {
  const Duration whole = base::Backoff(kBackoffMin, kBackoffMax).after(waits_++);
  return whole / 2 + Duration(random.below(static_cast<uint64_t>(whole.count() / 2)));
}

base::Error Attempts::answer(const base::Error& ending) const {
  const auto& last = hides_cause(ending, last_) ? last_ : ending;
  if (!maybe_happened_ || last.code == Code::outcome_unknown) return last;
  if (read_only_ && !base::is_retryable(last.code)) return last;
  if (repeatable_ && (last.code == Code::condition_failed || model::is_operation_error(last))) return last;
  base::Error unknown(Code::outcome_unknown,
                      "an earlier attempt may have succeeded; the last attempt failed with " + to_string(last));
  if (version_) unknown.detail = to_string(*version_);
  return unknown;
}

}  // namespace cantle::client

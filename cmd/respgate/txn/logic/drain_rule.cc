#include "cmd/respgate/txn/logic/drain_rule.h"

#include <functional>

namespace cantle::respgate {

namespace {
constexpr size_t kHeartbeatBytesMax = size_t{8} << 10;
constexpr size_t kRegistrationBytesMax = 512;
}  // namespace

void DrainRule::note(WriteKind kind, std::span<const std::string> args, bool found) {
  consumes_ = consumes_ || (kind == WriteKind::consumes && found);
  appends_ = appends_ || kind == WriteKind::appends;
  sets_ttl_ = sets_ttl_ || kind == WriteKind::expires || kind == WriteKind::adds_with_ttl || kind == WriteKind::locks;
  if (kind == WriteKind::consumes || kind == WriteKind::expires || kind == WriteKind::neutral) return;
  ++additions_;
  for (const auto& arg : args) added_bytes_ += arg.size();
  locks_or_registers_ = kind == WriteKind::locks || kind == WriteKind::registers;
  if (kind == WriteKind::adds_fields && args.size() == 4) field_ = std::hash<std::string>()(args[2]);
  if (kind == WriteKind::adds_scores && args.size() == 4) scored_ = std::hash<std::string>()(args[3]);
}

bool DrainRule::drains(bool compound) const {
  const bool heartbeat = compound && sets_ttl_ && !appends_ && added_bytes_ <= kHeartbeatBytesMax;
  const bool starts_worker = additions_ == 1 && locks_or_registers_ && added_bytes_ <= kRegistrationBytesMax;
  // Some workers pop a job first, and then store it under an ID in a hash and in a sorted set of deadlines. They lose
  // the job if that is refused, whatever its size.
  const bool records_job = additions_ == 2 && field_ && field_ == scored_;
  return additions_ == 0 || consumes_ || heartbeat || starts_worker || records_job;
}

}  // namespace cantle::respgate

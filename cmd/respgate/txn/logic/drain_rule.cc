#include "cmd/respgate/txn/logic/drain_rule.h"

#include <string_view>

namespace cantle::respgate {

namespace {

constexpr size_t kHeartbeatBytesMax = size_t{8} << 10;

// A Celery worker records a job in a separate transaction after popping it, and loses the job if that is refused. It
// also binds its queues when it starts.
bool is_celery_bookkeeping(std::string_view key) {
  return key.ends_with("unacked") || key.ends_with("unacked_index") || key.ends_with("unacked_mutex") ||
         key.find("_kombu.binding.") != std::string_view::npos;
}

}  // namespace

void DrainRule::note(WriteKind kind, std::span<const std::string> args, bool found) {
  const bool adds = kind != WriteKind::consumes && kind != WriteKind::expires && kind != WriteKind::neutral;
  if (adds && kind != WriteKind::appends && args.size() > 1 && is_celery_bookkeeping(args[1])) return;
  consumes_ = consumes_ || (kind == WriteKind::consumes && found);
  appends_ = appends_ || kind == WriteKind::appends;
  sets_ttl_ = sets_ttl_ || kind == WriteKind::expires || kind == WriteKind::adds_with_ttl;
  if (adds)
    for (const auto& arg : args) added_bytes_ += arg.size();
}

bool DrainRule::drains(bool compound) const {
  const bool lock_or_heartbeat = compound && sets_ttl_ && !appends_ && added_bytes_ <= kHeartbeatBytesMax;
  return added_bytes_ == 0 || consumes_ || lock_or_heartbeat;
}

}  // namespace cantle::respgate

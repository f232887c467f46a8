#include "cmd/respgate/txn/logic/drain_rule.h"

#include <absl/strings/match.h>

#include <algorithm>
#include <cstdint>
#include <unordered_map>

namespace cantle::respgate {

namespace {

constexpr size_t kHeartbeatBytesMax = size_t{8} << 10;

// Trimming is neutral, because producers do it too.
enum class WriteKind : uint8_t { adds, appends, consumes, expires, neutral };

WriteKind write_kind(std::string_view name) {
  static const auto kinds = [] {
    std::unordered_map<std::string_view, WriteKind> all;
    const auto add = [&](WriteKind kind, std::initializer_list<std::string_view> names) {
      for (const auto each : names) all.emplace(each, kind);
    };
    add(WriteKind::appends, {"linsert", "lpush", "lpushx", "rpush", "rpushx", "xadd"});
    add(WriteKind::consumes,
        {"blmove",    "blmpop",     "blpop", "brpop",   "brpoplpush", "bzmpop", "bzpopmax",   "bzpopmin",
         "del",       "getdel",     "hdel",  "lmove",   "lmpop",      "lpop",   "lrem",       "rpop",
         "rpoplpush", "smove",      "spop",  "srem",    "unlink",     "xack",   "xautoclaim", "xclaim",
         "xdel",      "xreadgroup", "zmpop", "zpopmax", "zpopmin",    "zrem"});
    add(WriteKind::expires, {"expire", "expireat", "pexpire", "pexpireat"});
    add(WriteKind::neutral,
        {"flushall", "flushdb", "getex", "ltrim", "move", "persist", "publish", "rename", "renamenx", "spublish",
         "swapdb", "xtrim", "zremrangebylex", "zremrangebyrank", "zremrangebyscore"});
    return all;
  }();
  const auto found = kinds.find(name);
  return found == kinds.end() ? WriteKind::adds : found->second;
}

// A Celery worker records a job in a separate transaction after popping it, and loses the job if that is refused. It
// also binds its queues when it starts.
bool is_celery_bookkeeping(std::string_view key) {
  return key.ends_with("unacked") || key.ends_with("unacked_index") || key.ends_with("unacked_mutex") ||
         key.find("_kombu.binding.") != std::string_view::npos;
}

bool is_ttl_option(const std::string& arg) {
  return absl::StartsWithIgnoreCase(arg, "ex") || absl::StartsWithIgnoreCase(arg, "px");
}

}  // namespace

void DrainRule::note(std::string_view name, std::span<const std::string> args, bool found) {
  if (name == "xgroup" && !absl::StartsWithIgnoreCase(args[1], "create")) return;
  const auto kind = write_kind(name);
  if (kind == WriteKind::adds && args.size() > 1 && is_celery_bookkeeping(args[1])) return;
  consumes_ = consumes_ || (kind == WriteKind::consumes && found);
  appends_ = appends_ || kind == WriteKind::appends;
  sets_ttl_ = sets_ttl_ || kind == WriteKind::expires || name.ends_with("setex") ||
              (name == "set" && std::ranges::any_of(args.subspan(3), is_ttl_option));
  if (kind == WriteKind::adds || kind == WriteKind::appends)
    for (const auto& arg : args) added_bytes_ += arg.size();
}

bool DrainRule::drains(bool compound) const {
  const bool lock_or_heartbeat = compound && sets_ttl_ && !appends_ && added_bytes_ <= kHeartbeatBytesMax;
  return added_bytes_ == 0 || consumes_ || lock_or_heartbeat;
}

}  // namespace cantle::respgate

// MULTI and WATCH. admit() queues the commands and handles EXEC.
#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/server/caller.h"
#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

namespace {

constexpr size_t kWatchedKeysMax = 1000;

Outcome multi(Caller& caller, const Args&) {
  if (caller.multi) return refuse("MULTI calls can not be nested");
  caller.multi.emplace();
  return Reply::ok();
}

Outcome unwatch(Caller& caller, const Args&) {
  caller.unwatch();
  return Reply::ok();
}

Outcome discard(Caller& caller, const Args& args) {
  if (!caller.multi) return refuse("DISCARD without MULTI");
  caller.multi.reset();
  return unwatch(caller, args);
}

void watch(const std::shared_ptr<Caller>& caller, const Args& args, const Respond& done) {
  const auto record = [caller, done](base::Result<Snapshot> snapshot) {
    if (!snapshot) {
      caller->watch_failed = true;
      return done(base::fail(resp_error(snapshot.error(), false)));
    }
    for (const auto& [key, state] : *snapshot)
      caller->watched[key] = {
          .found = state.found, .version = state.version, .stamp = state.found ? std::nullopt : state.stamp};
    done(Reply::ok());
  };
  std::set<std::string> keys;
  for (const auto& name : std::span(args).subspan(1)) {
    auto key = stored_key(caller->db.value_or(0), name);
    if (!caller->watched.contains(key)) keys.insert(std::move(key));
  }
  if (keys.size() + caller->watched.size() > kWatchedKeysMax)
    return record(base::fail(base::Code::too_large, "a connection can watch at most 1000 keys"));
  if (keys.empty()) return done(Reply::ok());
  caller->table->read_stamps({keys.begin(), keys.end()}, {.timeout = caller->table->timeout()}, record);
}

}  // namespace

Commands transaction_commands() {
  return {
      {"discard", 1, Command::unqueued, kNoKeys, discard}, {"exec", 1, Command::unqueued},
      {"multi", 1, Command::unqueued, kNoKeys, multi},     {"unwatch", 1, 0, kNoKeys, unwatch},
      {"watch", -2, Command::unqueued, kAllKeys, watch},
  };
}

}  // namespace cantle::respgate

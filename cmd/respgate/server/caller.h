// The state that commands can reach besides the data: that of their connection, and that of the gateway.
#pragma once

#include "cmd/respgate/script/script_cache.h"
#include "cmd/respgate/server/executor.h"

namespace cantle::respgate {

constexpr const char* kRedisVersion = "7.0.15";  // whose replies the gateway reproduces

struct Options {
  std::string table = "resp";
  size_t connections_max = 10000;
  size_t buffered_bytes_max = size_t{256} << 20;
  size_t tokens_max = 64;
  base::Duration timeout = std::chrono::seconds(10);
  base::Duration idle_timeout{0};  // 0: none
  // Called for each reply. `error` is from a fixed set, and empty on success.
  std::function<void(std::string_view command, std::string_view error, base::Duration took)> observe{};
};

struct GatewayState {
  io::Loop& loop;
  const Options options;
  base::Instant started;
  ScriptCache scripts{};
  Executor executor{};
  gateway::Sessions sessions;
  size_t connections = 0;
  uint64_t connections_total = 0, commands_total = 0;
};

// The commands between MULTI and EXEC.
struct Multi {
  std::vector<Step> steps{};
  size_t bytes = 0;
  bool failed = false;
};

struct Caller {
  GatewayState& gateway;
  uint64_t id = 0;
  std::string peer{}, name{}, library{}, library_version{};
  bool resp3 = false, quit = false;
  std::optional<Table> table{};  // set once the servers have accepted the token, or the lack of one
  std::optional<Multi> multi{};
  Snapshot watched{};           // without values
  bool watch_failed = false;    // a WATCH got an error, so the next EXEC must not commit
  bool select_refused = false;  // see select_database()

  void unwatch() {
    watched.clear();
    watch_failed = false;
  }
};

// Sets caller->table if the servers accept the token. The error is a reply.
void authenticate(const std::shared_ptr<Caller>& caller, const std::string& token, const Respond& done);

// Turns a request into a unit, in the order of the connection: it checks the request, queues it in MULTI, or runs it
// if it has a LocalHandler.
Unit admit(Caller& caller, const Command* command, Args args);
// Whether the request goes to its AsyncHandler instead.
bool runs_async(const Caller& caller, const Command* command, const Args& args);

}  // namespace cantle::respgate

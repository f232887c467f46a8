// GatewayState: the options and the parts that all connections share.
#pragma once

#include "cmd/respgate/blocking/blocker.h"
#include "cmd/respgate/changes/expiry_events.h"
#include "cmd/respgate/changes/tracker.h"
#include "cmd/respgate/pubsub/broker.h"
#include "cmd/respgate/script/script_cache.h"
#include "cmd/respgate/server/executor.h"
#include "cmd/respgate/shared/membership.h"
#include "cmd/respgate/shared/settings.h"
#include "cmd/respgate/stats/key_counter.h"
#include "cmd/respgate/stats/statistics.h"
#include "cmd/respgate/sweep/field_expirer.h"
#include "cmd/respgate/sweep/sweeper.h"
#include "lib/common/io/log_gate.h"
#include "lib/gateway/readiness.h"

namespace cantle::respgate {

struct Options {
  std::string table = "resp";
  size_t connections_max = 10000;
  size_t buffered_bytes_max = size_t{256} << 20;
  size_t tokens_max = 64;
  base::Duration timeout = std::chrono::seconds(10);
  base::Duration idle_timeout{0};                            // 0: none
  base::Duration sweep_interval = std::chrono::minutes(10);  // 0: never
  size_t staging_bytes = model::kTxnBytesMax;
  // Called for each reply. `error` is from a fixed set, and empty on success.
  std::function<void(std::string_view command, std::string_view error, base::Duration took)> observe{};
  base::Duration full_sweep_interval{0};  // 0: every sweep searches the whole table
  bool order_by_slot = false;             // a pipeline's single-key commands keep their order only within a slot
  std::vector<std::string> sentinel_names{"mymaster"};
  bool open_discovery = false;  // Sentinel queries need no token
  std::string own_token{};      // for the gateway's own records; if empty, its certificate or Unix user counts
  base::Duration forget_after = std::chrono::hours(24);  // for stopped gateways and unused service names; 0: never
};

struct GatewayState {
  GatewayState(io::Loop& event_loop, const gateway::Discovery& discovery, Options chosen);

  // Counts a command that is being answered.
  void record(const Caller& caller, const Unit& unit, base::Duration took);
  // Sends a message that does not come from the table to this gateway's subscribers, or to those that `selects`.
  void deliver(const Message& message, const std::function<bool(uint64_t id)>& selects = {});

  io::Loop& loop;
  const Options options;
  const base::Instant started;
  std::string run_id;
  uint16_t tcp_port = 0;                // of the first TCP listener
  std::map<uint64_t, Caller*> clients;  // the open connections
  uint64_t last_client_id = 0;
  bool standby = false;  // as last seen
  std::optional<base::Instant> standby_checked;
  base::Instant short_of_space_until{};
  Statistics statistics;
  SlowLog slow_log;
  RefusalLog refusals;
  uint64_t push_backs = 0, failed_push_backs = 0;

  ScriptCache scripts;
  Executor executor;
  gateway::Sessions sessions;
  // These use the sessions, so they are destroyed first.
  Blocker blocker{loop};
  Broker broker;
  Subscriptions sentinel_subscriptions;  // of the Sentinel port
  KeyCounter key_counter;
  Sweeper sweeper;
  gateway::Readiness readiness;
  SharedSettings settings;
  FieldExpirer field_expirer;
  Membership membership;
  Tracker tracker{clients};
  ExpiryEvents expiry_events{loop, *this};
  base::Instant next_eval_store{};  // see share_script()
  io::LogGate events_off_log;
  bool tls = false;
};

}  // namespace cantle::respgate

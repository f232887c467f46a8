// Caller: the state of a connection that commands can reach, and the rules that turn its requests into units.
#pragma once

#include "cmd/respgate/server/gateway_state.h"

namespace cantle::respgate {

// The commands between MULTI and EXEC.
struct Multi {
  std::vector<Step> steps{};
  size_t bytes = 0;
  bool failed = false;
  std::string try_again{};  // the reply to EXEC if its commands were refused only with TRYAGAIN
};

// Work that a LocalHandler leaves to be done before its reply is sent. An error replaces the reply.
using Followup = std::function<void(const std::shared_ptr<Caller>&, const Respond&)>;

struct Caller {
  GatewayState& gateway;
  ClientLink& link;
  uint64_t id = 0;
  std::string peer{}, name{}, library{}, library_version{};
  base::Instant connected{}, active{};
  std::string_view last_command = "NULL";
  bool resp3 = false;
  bool quit = false;   // it takes no further request
  bool muted = false;  // by CLIENT REPLY
  uint8_t replies_to_skip = 0;

  std::optional<Table> table{};  // set once the servers have accepted the token, or the lack of one
  std::string token{};
  TokenId token_id{};
  bool is_operator = false;  // as of the last refresh_access()

  std::optional<uint8_t> db = 0;                      // none after a refused SELECT; see no_database_error()
  std::shared_ptr<client::TableSnapshot> snapshot{};  // from DUMPSNAPSHOT
  std::optional<Multi> multi{};
  Snapshot watched{};          // without values
  bool watch_failed = false;   // a WATCH got an error, so the next EXEC must not commit
  Blocker::Ticket ticket = 0;  // 0 unless it is blocked

  const Args* request = nullptr;  // the next one, for prerequisites
  std::vector<Followup> followups{};
  std::optional<Tracking> tracking{};
  bool cluster = false;  // it uses the cluster port
  base::Instant knew_slots_at{};
  uint64_t known_returns = 0;   // see SlotMap::may_have_partial_map()
  bool discovery_only = false;  // it has no token and needs one, but discovery is open
  base::WallMs connected_ms = 0;
  std::string announced{};                    // its entry in the census
  std::vector<std::string> remote_clients{};  // census entries, for the current CLIENT command
  bool sentinel = false, replica = false;     // it uses that port
  bool cluster_replica = false;               // likewise; `cluster` is then set too
  bool reads_replicas = false;                // by READONLY
  base::Instant redirected_at{};
  io::Sender sender{};

  // Call it after a change of its name or subscriptions. Later replies wait until other gateways can see the change.
  void announce();
  void stop_tracking();
  uint16_t port() const;
  const char* mode() const { return cluster ? "cluster" : sentinel ? "sentinel" : "standalone"; }
  const std::shared_ptr<const SlotMap>& slots() const { return gateway.membership.slots().at(cluster_replica ? 1 : 0); }
  // The address of the primary, if its port acts as a replica.
  std::optional<SentinelView::Instance> followed_primary() const;
  bool reports_replica() const { return replica || gateway.standby || followed_primary(); }
  void unwatch() {
    watched.clear();
    watch_failed = false;
  }
  Subscriptions& subscriptions() const {
    return sentinel ? gateway.sentinel_subscriptions : gateway.broker.subscriptions;
  }
  bool subscribed() const { return subscriptions().has(id); }
  // Whether it may see and end the connections of that token.
  bool manages(const TokenId& other) const { return is_operator || other == token_id; }
};

// Turns a request into a unit, in the order of the connection: it checks the request, queues it in MULTI, or runs it
// if it has a LocalHandler. If `allowed` is an error, the request is refused with it.
Unit admit(Caller& caller, const Command* command, Args args, const base::Status& allowed = base::ok());
// Whether the command may read keys that must be tracked, and no watch covers the caller yet.
bool awaits_tracking(const Caller& caller, const Command& command);
// Whether the request goes to its AsyncHandler instead.
bool runs_async(const Caller& caller, const Command* command, const Args& args);

// Whether the unit is an EXEC with a SELECT. Later requests must then wait for conclude_select().
bool selects_in_exec(const Unit& unit);
void conclude_select(Caller& caller, const Unit& finished);

}  // namespace cantle::respgate

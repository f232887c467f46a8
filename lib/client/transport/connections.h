// Connections: a client's connections to the partition servers, and its distance to each.
//
// Each server has one connection for small requests, one for bulk transfers and one for watches, whose long polls would
// otherwise use up the limit on pending calls. Each is opened on first use.
//
// Invariants
//   * Calls that share a key reach their server in the order in which they were made.
//   * While a server is silent, calls that may be abandoned fail at once, as if its process had ended.
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <array>
#include <list>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "lib/client/push/write_order.h"
#include "lib/client/servers.h"
#include "lib/client/transport/logic/distances.h"
#include "lib/client/transport/logic/key_order.h"
#include "lib/client/transport/logic/silence.h"
#include "lib/client/transport/throttle.h"
#include "lib/client/watch/watch_group.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/timers.h"
#include "lib/common/rpc/peer.h"

namespace cantle::client {

class Connections {
 public:
  struct Call {
    std::string method, params;
    rpc::CallOptions options;
    Channel channel = Channel::small;
    KeyHashes keys{};
  };

  Connections(io::Loop& loop, Servers& servers, rpc::Identity identity);

  void call(const model::ServerId& server, Call request, rpc::Peer::Done done);
  void preconnect(const model::ServerId& server);
  bool receiving(const model::ServerId& server, Channel channel) const;
  bool has_pending(const model::ServerId& server, uint64_t key) const;  // an unanswered call with this key hash

  // Probes those servers whose distance is unknown or outdated.
  void measure(std::span<const model::ServerId> servers);
  // Calls `done` once their distances are no longer awaited, or after `limit`.
  void await_distances(std::vector<model::ServerId> servers, base::Duration limit, std::function<void()> done);
  const Distances& distances() const { return distances_; }

  // Refreshes the servers' verdicts, unless it has done so recently.
  void review_servers();
  // All partition servers. Live and fit ones come first.
  std::vector<model::ServerId> partition_servers() const;
  coord::Timers& timers() { return timers_; }
  Throttle& throttle() { return throttle_; }
  WatchGroup& watches() { return watches_; }
  WriteOrder& write_order() { return write_order_; }
  // For a client that serves applications: the servers apply lib/common/model/map/redis_guard.h to its requests.
  void guard_redis_values() { guards_redis_values_ = true; }
  bool guards_redis_values() const { return guards_redis_values_; }
  // Gets, scans, watches and transactions return encoded Redis values as they are stored. Writes stay guarded.
  void allow_stored_reads() { allows_stored_reads_ = true; }
  bool allows_stored_reads() const { return allows_stored_reads_; }
  // For a client that copies whole tables: its requests see and write reserved keys. See lib/client/reserved_access.h.
  void allow_reserved(bool allowed) { allows_reserved_ = allowed; }
  bool allows_reserved() const { return allows_reserved_; }

 private:
  struct Held {
    Call request;
    base::Instant since;
    rpc::Peer::Done done;
  };
  struct Link {
    std::array<std::unique_ptr<rpc::Peer>, 3> peers;  // by channel
    KeyOrder order;
    std::map<uint64_t, Held> held;  // in order; the first has keys in flight on both channels
    Silence silence;
    std::unique_ptr<rpc::Peer> probe;
  };
  using Links = std::map<model::ServerId, Link>;
  // A call with keys, in flight. Keeping it here saves an allocation for its callback.
  struct Ordered {
    Links::iterator link{};
    KeyHashes keys{};
    rpc::Peer::Done done{};
  };
  struct Waiter {
    std::vector<model::ServerId> servers;
    base::Instant deadline;
    std::function<void()> done;
  };

  base::Result<rpc::Peer*> peer(const model::ServerId& server, Channel channel);
  void send(const model::ServerId& server, Call request, rpc::Peer::Done done);
  void send_ordered(Links::iterator link, Channel channel, Call&& request, rpc::Peer::Done&& done);
  void end_ordered(size_t slot, base::Result<std::string_view>&& reply);
  void hold(const model::ServerId& server, Call request, rpc::Peer::Done done);
  void send_held(Links::iterator at);
  void check_silence();
  void probe(const model::ServerId& server, Link& link);
  void wake_waiters();
  const rpc::Identity& identity();

  io::Loop& loop_;
  Servers& servers_;
  rpc::Identity identity_;
  bool guards_redis_values_ = false, allows_stored_reads_ = false, allows_reserved_ = false;
  Links links_;
  std::vector<Ordered> ordered_;
  std::vector<size_t> free_slots_;  // of ordered_
  Throttle throttle_{loop_};
  WriteOrder write_order_{loop_};
  uint64_t held_count_ = 0;
  Distances distances_;
  std::list<Waiter> waiters_;
  base::Backoff review_pause_;
  base::Instant review_at_;
  coord::LoopTimers timers_{loop_};
  io::Timer silence_timer_{loop_, [this] { check_silence(); }};
  WatchGroup watches_{loop_};
  base::Lifetime lifetime_;
};

// False if the server's verdict says that clients should use another.
bool suits_clients(const ServerEntry& server);

}  // namespace cantle::client

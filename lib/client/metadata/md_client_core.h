// The inside of MdClient; for md_client.cc, md_changes.cc and map_follower.cc.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lib/common/base/backoff.h"
#include "lib/common/base/random.h"
#include "lib/client/metadata/md_client.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/coord/timers.h"
#include "lib/common/io/loop.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::client {

struct MdClient::Core : std::enable_shared_from_this<MdClient::Core> {
  template <class T>
  using Done = MdClient::Done<T>;

  Core(io::Loop& l, coord::Session& s, coord::Layout at, Servers& known, rpc::Identity who)
      : loop(l), session(s), layout(std::move(at)), servers(known), identity(std::move(who)) {}

  io::Loop& loop;
  coord::Session& session;
  coord::Layout layout;
  Servers& servers;
  rpc::Identity identity;
  base::Random& random = loop.random();
  coord::LoopTimers timers{loop};
  std::map<model::ServerId, std::unique_ptr<rpc::Peer>> peers;
  std::map<std::string, wire::MetadataFile> maps;     // newest handed out, by table
  std::map<std::string, model::TableConfig> configs;  // as last read: who to ask when the service is away
  std::map<std::string, model::ServerId> answered;    // who answered last
  std::map<model::ServerId, base::Instant> heard;     // the latest reply
  std::set<model::ServerId> lagging;                  // passed over, and not prompt since
  std::set<model::ServerId> preconnected;             // and not used yet
  size_t tables_kept = 0;                             // by the last forget_dropped()

  base::Instant now() { return loop.now(); }

  void read_config(const std::string& table, base::Instant deadline, Done<model::TableConfig> done);
  // Removes dropped tables from the caches, each time that these have doubled.
  void forget_dropped();
  // Those to ask, best first. From a fresh TableConfig, or the last one when the service is away.
  // `known`: the list as last read is good enough, since whoever is asked knows better.
  void members(const std::string& table, bool known, base::Instant deadline, Done<std::vector<model::ServerId>> done);
  std::vector<model::ServerId> order(const std::string& table, std::vector<model::ServerId> list) const;
  // Moves a server that responds to the front, for a request that must go to one server at a time.
  void responsive_first(std::vector<model::ServerId> list, base::Instant deadline,
                        Done<std::vector<model::ServerId>> done);
  // A read-only request to the servers of `list`. The caller adds `settles` and `exhausted`.
  Hedge hedge(const std::vector<model::ServerId>& list, std::string method, std::string params, base::Instant deadline);
  // A read-only request to one server. It fails after `stall` without progress.
  void query(const model::ServerId& to, std::string method, std::string params, base::Duration stall,
             Done<std::string_view> done);
  base::Result<rpc::Peer*> peer_of(const model::ServerId& to);
  // One request to one server.
  void call(const model::ServerId& to, std::string_view method, std::string_view params, base::Duration timeout,
            Done<std::string_view> done);
  // The address of a server, looked up anew when it is not known.
  void with_peer(const model::ServerId& to, std::function<void(base::Result<rpc::Peer*>)> done);

  // A question that any member can answer: asked around until the deadline.
  void ask(const std::string& table, std::string method, std::string params, base::Instant deadline,
           Done<std::string_view> done);
  template <class Reply>
  void ask_for(const std::string& table, std::string method, std::string params, base::Instant deadline,
               Done<Reply> done) {
    ask(table, std::move(method), std::move(params), deadline,
        [done = std::move(done)](const auto& bytes) { done(bytes.and_then(wire::decode<Reply>)); });
  }
  template <class Reply>
  void call_for(const model::ServerId& to, std::string_view method, std::string_view params, base::Duration timeout,
                Done<Reply> done) {
    call(to, method, params, timeout,
         [done = std::move(done)](const auto& bytes) { done(bytes.and_then(wire::decode<Reply>)); });
  }
};

// Whether another server may answer better.
bool worth_asking_another(base::Code code);

// A request that goes to the metadata servers in rounds. `Self` has begin(), which starts a round, and out_of_time().
template <class Self>
struct MdRounds : std::enable_shared_from_this<Self> {
  std::weak_ptr<MdClient::Core> core;
  base::Instant deadline;
  std::vector<model::ServerId> list;  // of this round
  size_t at = 0;  // the next one to ask
  base::Error last{base::Code::unavailable, "no metadata server responded"};
  base::Backoff backoff{kMdRetryFirst, kMdRetryMost};

  // Doubled each time, and jittered.
  base::Duration next_pause(base::Random& random) {
    const auto most = backoff.next();
    return most / 2 + base::Duration(static_cast<int64_t>(random.below(static_cast<uint64_t>(most.count() / 2 + 1))));
  }

  // Starts to ask `members` in order. This also needs next() and refused(error) in `Self`.
  void ask_in_turn(base::Result<std::vector<model::ServerId>> members) {
    auto& self = *static_cast<Self*>(this);
    if (!members && !worth_asking_another(members.error().code)) return self.refused(std::move(members).error());
    if (!members) {
      last = std::move(members).error();
      return wait();
    }
    list = std::move(*members);
    at = 0;
    self.next();
  }

  // Starts the next round after a pause, if there is time for it.
  void wait() {
    const auto c = core.lock();
    if (!c) return;
    const auto pause = next_pause(c->random);
    if (c->now() + pause >= deadline) return static_cast<Self*>(this)->out_of_time();
    c->timers.after(pause, [self = this->shared_from_this()] { self->begin(); });
  }
};

}  // namespace cantle::client

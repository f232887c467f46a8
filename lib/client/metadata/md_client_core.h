// The inside of MdClient; for md_client.cc, md_changes.cc and md_get.cc.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lib/common/base/backoff.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/random.h"
#include "lib/client/metadata/md_client.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/coord/timers.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::client {

struct MdClient::Core {
  using ServerList = std::vector<model::ServerId>;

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
  base::Lifetime lifetime;
  io::Tasks tasks;  // all requests; last, so that they are cancelled first

  base::Instant now() { return loop.now(); }

  io::Task<model::TableConfig> read_config(std::string table, base::Instant deadline);
  // Removes dropped tables from the caches, each time that these have doubled.
  void forget_dropped();
  // Those to ask, best first. From a fresh TableConfig, or the last one when the service is away.
  // `known`: the list as last read is good enough, since whoever is asked knows better.
  io::Task<ServerList> members(std::string table, bool known, base::Instant deadline);
  ServerList order(const std::string& table, ServerList list) const;
  // Moves a server that responds to the front, for a request that must go to one server at a time.
  io::Task<ServerList> responsive_first(ServerList list, base::Instant deadline);
  // A read-only request to the servers of `list`. The caller adds `settles`.
  Hedge hedge(const ServerList& list, std::string method, std::string params, base::Instant deadline);
  base::Result<rpc::Peer*> peer_of(const model::ServerId& to);

  // The replies of the next three functions are valid only until the caller waits again.
  // One request to one server. Its address is looked up again unless it is connected.
  io::Task<std::string_view> call(model::ServerId to, std::string method, std::string params, rpc::CallOptions options);
  // A read-only request to one server. It fails after `stall` without progress.
  io::Task<std::string_view> query(model::ServerId to, std::string method, std::string params, base::Duration stall);
  // A question that any member can answer: asked around until the deadline.
  io::Task<std::string_view> ask(std::string table, std::string method, std::string params, base::Instant deadline);

  // Runs one of these, and decodes its reply.
  template <class Reply>
  void run(io::Task<std::string_view> request, Done<Reply> done) {
    tasks.run(std::move(request),
              [done = std::move(done)](const auto& bytes) { done(bytes.and_then(wire::decode<Reply>)); });
  }
};

// Whether another server may answer better.
bool worth_asking_another(base::Code code);

// The state of a request that goes to the metadata servers in rounds.
struct MdRounds {
  MdClient::Core& core;
  base::Instant deadline;
  base::Error last{base::Code::unavailable, "no metadata server responded"};
  base::Backoff backoff{kMdRetryFirst, kMdRetryMost};

  // The servers to ask in this round. None, if looking them up failed with an error that may pass.
  base::Result<MdClient::Core::ServerList> to_ask(base::Result<MdClient::Core::ServerList> members);
  // Waits before the next round, twice as long each time and with jitter. Fails with `last` if there is no time for it.
  io::Task<> pause();
};

}  // namespace cantle::client

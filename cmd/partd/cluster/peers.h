// Peers: the other servers: which are live, their numbers, and the connections to them.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/links.h"
#include "lib/client/metadata/md_client.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/timers.h"
#include "lib/common/coord/watch_set.h"
#include "lib/common/io/loop.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

class Peers {
 public:
  using Live = std::map<model::ServerId, model::Incarnation>;
  struct Events {
    Links::Changed link_changed;
    std::function<void(const Live&)> live_read;
  };
  Peers(io::Loop& loop, coord::Session& session, const coord::Layout& layout, rpc::PeerOptions options, Events events)
      : loop_(loop), session_(session), layout_(layout), options_(std::move(options)), events_(std::move(events)) {}

  client::CoordServers& servers() { return servers_; }
  client::MdClient& md() { return md_; }
  Links& links() { return links_; }
  const model::ServerId& self() const { return self_; }
  const rpc::PeerOptions& options() const { return options_; }

  void read_live();
  bool live_known() const { return live_known_; }
  bool live(const model::ServerId& server);
  model::ServerNumber number_of(const model::ServerId& server) const;

  // Sends a client's request to another server and relays the reply.
  void forward(const model::ServerId& to, std::string_view method, std::string_view params, model::TxnSeq txnseq,
               base::Duration timeout, rpc::Responder responder);
  uint64_t forwarded() const { return forwarded_; }

 private:
  void live_came();
  void read_numbers();

  io::Loop& loop_;
  coord::Session& session_;
  const coord::Layout& layout_;
  rpc::PeerOptions options_;
  Events events_;
  model::ServerId self_{options_.identity.id};
  coord::LoopTimers timers_{loop_};
  client::CoordServers servers_{loop_, session_, layout_};
  client::MdClient md_{loop_, session_, layout_, servers_, options_.identity};
  Links links_{loop_, servers_, options_, events_.link_changed};
  coord::WatchSet live_watch_{[this] { read_live(); }};
  bool live_known_ = false, live_reading_ = false, live_again_ = false;
  struct Numbered {
    std::string instance;  // the data directory that had it
    model::ServerNumber number;
  };
  std::map<model::ServerId, Numbered> numbers_;  // of nodes/info
  std::set<model::ServerId> asking_number_;
  uint64_t forwarded_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

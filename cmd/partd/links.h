// Links: the connections to each server that shares partitions with this one.
//
// Use
//   Links links(loop, servers, options, [](const ServerId& s, bool up) { ... });
//   links.want({p2, p3});                        // connects and stays connected
//   links.call(p2, "push.write", bytes, 5s, [](base::Result<std::string_view> r) { ... });
//
// A message's method and size select its connection (cluster/logic/lanes.h), so messages may overtake each other. The
// small lane decides whether a server is up, and stands in for any lane that cannot connect.
//
// Invariants: done as rpc::Peer says: unavailable when nothing was sent. Addresses follow nodes/active.
// Ownership: owns neither loop nor servers; destroyed before them. Threads: the loop's.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string_view>

#include "cmd/partd/cluster/logic/lanes.h"
#include "cmd/partd/quorum/logic/peer_delays.h"
#include "lib/client/servers.h"
#include "lib/common/io/file_range.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/ids.h"
#include "lib/common/rpc/peer.h"

namespace cantle::partd {

// The messages of one stream share a connection.
struct LinkStream {
  uint64_t id = 0;        // 0: none
  bool catch_up = false;  // takes the large lane whatever its size
};

class Links {
 public:
  using Changed = std::function<void(const model::ServerId&, bool up)>;
  Links(io::Loop& loop, client::Servers& servers, rpc::PeerOptions options, Changed changed);

  void want(const std::set<model::ServerId>& servers);
  // Servers may have come, gone or moved.
  void refresh();
  void call(const model::ServerId& to, std::string_view method, std::string_view params, base::Duration timeout,
            rpc::Peer::Done done, LinkStream stream = {});
  void notify(const model::ServerId& to, std::string_view method, std::string_view params, LinkStream stream = {});
  void notify(const model::ServerId& to, std::string_view method, std::string_view params, io::FileRange tail,
              LinkStream stream);
  bool up(const model::ServerId& server) const;
  const rpc::Peer* large_lane(const model::ServerId& server) const;  // null before its first use
  // Null while the server has no known address; otherwise valid for as long as this object.
  const proto::StreamLanes* stream_lanes(const model::ServerId& server);

  proto::PeerDelays& delays() { return delays_; }
  // The servers for which replicated data is queued, and the age of the oldest.
  const std::map<model::ServerId, base::Duration>& backlogs() const { return backlogs_; }
  bool sending() const { return !sending_.empty(); }

 private:
  struct Lane {
    std::unique_ptr<rpc::Peer> peer;
    proto::Backlog backlog;
  };
  struct Link {
    std::array<Lane, proto::kLinkLanes> lanes;
    proto::StreamLanes streams;
    bool sending = false;  // is in sending_
    Lane& operator[](proto::LinkLane lane) { return lanes[static_cast<size_t>(lane)]; }
    const Lane& operator[](proto::LinkLane lane) const { return lanes[static_cast<size_t>(lane)]; }
  };

  Link* link_to(const model::ServerId& server);
  rpc::Peer* route(const model::ServerId& to, std::string_view method, size_t bytes, LinkStream stream);
  void sample_all();
  bool sample(const model::ServerId& server, Link& link);  // true: output is still waiting

  io::Loop& loop_;
  client::Servers& servers_;
  rpc::PeerOptions options_;
  Changed changed_;
  std::set<model::ServerId> wanted_, sending_;
  proto::PeerDelays delays_;
  std::map<model::ServerId, base::Duration> backlogs_;
  std::map<model::ServerId, Link> links_;
  io::Timer sampler_{loop_, [this] { sample_all(); }};
};

}  // namespace cantle::partd

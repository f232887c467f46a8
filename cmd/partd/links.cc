#include "cmd/partd/links.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"

namespace cantle::partd {

using proto::LinkLane;

namespace {
constexpr base::Duration kSampleLinksEvery = std::chrono::milliseconds(25);
constexpr size_t kLaneNotificationsMax = 65536;
}  // namespace

Links::Links(io::Loop& loop, client::Servers& servers, rpc::PeerOptions options, Changed changed)
    : loop_(loop), servers_(servers), options_(std::move(options)), changed_(std::move(changed)) {
  options_.stay_connected = true;
}

void Links::want(const std::set<model::ServerId>& servers) {
  if (wanted_ == servers) return;
  wanted_ = servers;
  refresh();
}

void Links::refresh() {
  for (const auto& server : wanted_) link_to(server);
  for (auto& [server, link] : links_) {
    const auto* entry = servers_.find(server);
    if (entry == nullptr) continue;
    const auto address = entry->address();
    for (auto& lane : link.lanes) {
      if (!lane.peer) continue;
      if (address) lane.peer->move_to(*address);
      // A restarted server may be needed for a majority now, so do not wait for the backoff to end.
      if (entry->live) lane.peer->connect();
    }
  }
}

Links::Link* Links::link_to(const model::ServerId& server) {
  if (auto it = links_.find(server); it != links_.end()) return &it->second;
  const auto* entry = servers_.find(server);
  if (entry == nullptr) return nullptr;
  auto address = entry->address();
  if (!address) return nullptr;
  auto& link = links_[server];
  for (const auto lane : {LinkLane::small, LinkLane::control}) {
    link[lane].peer = std::make_unique<rpc::Peer>(loop_, *address, options_);
    link[lane].peer->on_state([this, server, lane, &link](bool connected) {
      for (auto& other : link.lanes)
        if (connected && other.peer) other.peer->connect();
      if (lane == LinkLane::small) changed_(server, connected);
    });
  }
  return &link;
}

rpc::Peer* Links::route(const model::ServerId& to, std::string_view method, size_t bytes, LinkStream stream) {
  auto* found = link_to(to);
  if (found == nullptr) return nullptr;
  auto& link = *found;
  auto* small = link[LinkLane::small].peer.get();
  const bool crowded = link.streams.crowded();
  auto lane = stream.catch_up ? LinkLane::large : proto::lane_for(method, bytes, crowded);
  // Heartbeats fail along with the small lane: a leader that cannot replicate must not keep its lease.
  if (lane == LinkLane::control)
    return link[lane].peer->connected() && small->connected() ? link[lane].peer.get() : small;
  if (stream.id != 0) lane = link.streams.choose(loop_.now(), stream.id, lane, link[LinkLane::large].backlog.delay());
  if (!std::exchange(link.sending, true)) sending_.insert(to);
  if (!sampler_.active()) sampler_.start(kSampleLinksEvery);
  auto& peer = link[lane].peer;
  if (!peer) {
    auto options = options_;
    options.stay_connected = false;
    options.notifications_max = kLaneNotificationsMax;
    peer = std::make_unique<rpc::Peer>(loop_, small->address(), std::move(options));
  }
  return peer->backing_off() || (!peer->connected() && small->backing_off()) ? small : peer.get();
}

void Links::call(const model::ServerId& to, std::string_view method, std::string_view params, base::Duration timeout,
                 rpc::Peer::Done done, LinkStream stream) {
  auto* peer = route(to, method, params.size(), stream);
  if (peer == nullptr)
    return loop_.defer(
        [to, done] { done(base::fail(base::Code::unavailable, "no known address for server " + to.name)); });
  if (proto::is_transfer_method(method)) return peer->transfer(method, params, timeout, std::move(done));
  if (proto::lane_for(method, 0, false) != LinkLane::control)
    return peer->call(method, params, timeout, std::move(done));
  peer->call(method, params, timeout, [this, to, done](const base::Result<std::string_view>& reply) {
    if (reply) delays_.heard(loop_.now(), to);
    done(reply);
  });
}

void Links::notify(const model::ServerId& to, std::string_view method, std::string_view params, LinkStream stream) {
  if (auto* peer = route(to, method, params.size(), stream)) peer->notify(method, params);
}

void Links::notify(const model::ServerId& to, std::string_view method, std::string_view params, io::FileRange tail,
                   LinkStream stream) {
  if (auto* peer = route(to, method, params.size() + tail.size, stream)) peer->notify(method, params, std::move(tail));
}

void Links::sample_all() {
  backlogs_.clear();
  for (const auto& server : std::exchange(sending_, {})) {
    auto& link = links_.at(server);
    link.sending = false;
    if (sample(server, link) && !std::exchange(link.sending, true)) sending_.insert(server);
  }
  if (sending()) sampler_.start(kSampleLinksEvery);
}

bool Links::sample(const model::ServerId& server, Link& link) {
  const auto now = loop_.now();
  bool waiting = false;
  for (const auto lane : {LinkLane::small, LinkLane::large, LinkLane::forward, LinkLane::read, LinkLane::bulk}) {
    auto& [peer, backlog] = link[lane];
    if (!peer) continue;
    const bool moved = backlog.sample(now, peer->written(), peer->delivered());
    waiting = waiting || !backlog.empty();
    if (backlog.stalled(now) && delays_.responsive(now, server)) {
      const std::string why = "the connection delivers no data although the server responds; reconnecting";
      base::log(base::Level::warn, "link-stalled", {{"server", server.name}, {"error", why}});
      peer->disconnect(why);
    }
    // Without progress the delay stops growing, so deadlines expire on a dead connection.
    if (!moved || backlog.delay() == base::Duration{} || lane > LinkLane::large) continue;
    delays_.heard(now, server);
    delays_.link_delayed(now, server, backlog.delay());
    backlogs_[server] = std::max(backlogs_[server], backlog.delay());
  }
  link.streams.set_crowded(link[LinkLane::small].backlog.delay() > delays_.round_trip(server) + kSampleLinksEvery);
  return waiting;
}

const proto::StreamLanes* Links::stream_lanes(const model::ServerId& server) {
  const auto* link = link_to(server);
  return link == nullptr ? nullptr : &link->streams;
}

const rpc::Peer* Links::large_lane(const model::ServerId& server) const {
  const auto it = links_.find(server);
  return it == links_.end() ? nullptr : it->second[LinkLane::large].peer.get();
}

bool Links::up(const model::ServerId& server) const {
  auto it = links_.find(server);
  return it != links_.end() && it->second[LinkLane::small].peer->connected();
}

}  // namespace cantle::partd

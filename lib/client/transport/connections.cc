#include "lib/client/transport/connections.h"

#include <algorithm>
#include <utility>

#include "lib/common/io/loop.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/pooled_peer.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::client {

namespace {

constexpr size_t kHeldCallsMax = 8192;  // per server
constexpr base::Duration kSilenceProbeTimeout = std::chrono::seconds(1);
constexpr base::Duration kReviewPauseMin = std::chrono::seconds(2), kReviewPauseMax = std::chrono::seconds(6);

}  // namespace

bool suits_clients(const ServerEntry& server) {
  auto verdict = server.active.verdict;
  // Every clock is unconfirmed at startup, and the entry may date from then.
  if (verdict.clock == model::ClockState::unconfirmed) verdict.clock = model::ClockState::confirmed;
  return verdict.fit();
}

Connections::Connections(io::Loop& loop, Servers& servers, rpc::Identity identity)
    : loop_(loop),
      servers_(servers),
      identity_(std::move(identity)),
      review_pause_(kReviewPauseMin, kReviewPauseMax),
      review_at_(loop.now() + kReviewPauseMin) {}

const rpc::Identity& Connections::identity() {
  if (identity_.cluster.none()) identity_.cluster = servers_.cluster();
  return identity_;
}

base::Result<rpc::Peer*> Connections::peer(const model::ServerId& server, Channel channel) {
  const ServerEntry* entry = servers_.find(server);
  if (entry == nullptr) return base::fail(base::Code::unavailable, "unknown server " + server.name);
  auto& connection = links_[server].peers[static_cast<size_t>(channel)];
  if (connection && connection->connected()) return connection.get();
  TRY_ASSIGN(const auto address, entry->address());
  // A closed watch has two more calls pending until the server has answered them.
  if (!connection && channel == Channel::watch)
    connection = std::make_unique<rpc::Peer>(
        loop_, address, rpc::PeerOptions{.identity = identity(), .inflight_max = 4 * WatchGroup::kWatchesMax});
  return &rpc::pooled_peer(connection, loop_, address, identity());
}

void Connections::preconnect(const model::ServerId& server) {
  if (const auto found = peer(server, Channel::small)) (*found)->connect();
}

bool Connections::receiving(const model::ServerId& server, Channel channel) const {
  const auto link = links_.find(server);
  if (link == links_.end()) return false;
  const auto& connection = link->second.peers[static_cast<size_t>(channel)];
  return connection && connection->receiving();
}

bool Connections::has_pending(const model::ServerId& server, uint64_t key) const {
  const auto link = links_.find(server);
  const auto has_key = [key](const auto& entry) { return std::ranges::count(entry.second.request.keys, key) != 0; };
  return link != links_.end() && (link->second.order.in_flight(key) || std::ranges::any_of(link->second.held, has_key));
}

void Connections::call(const model::ServerId& server, Call request, rpc::Peer::Done done) {
  const auto at = links_.try_emplace(server).first;
  auto& link = at->second;
  if (request.options.abandon != rpc::Abandon::never) {
    if (!silence_timer_.active()) silence_timer_.start(Silence::kTick);
    if (link.silence.silent() && std::ranges::none_of(request.keys, [&](auto key) { return has_pending(server, key); }))
      return loop_.defer(lifetime_.guard([server, done = std::move(done)] {
        done(base::fail(base::Code::unavailable, "server " + server.name + " is not responding"));
      }));
  }
  if (request.keys.empty()) return send(server, std::move(request), std::move(done));
  const auto channel = link.held.empty() ? link.order.begin(request.keys, request.channel) : std::nullopt;
  if (!channel) return hold(server, std::move(request), std::move(done));
  send_ordered(at, *channel, std::move(request), std::move(done));
}

void Connections::send(const model::ServerId& server, Call request, rpc::Peer::Done done) {
  if (const auto known = peer(server, request.channel))
    return (*known)->request(request.method, request.params, request.options, std::move(done));
  // It may have registered since the last refresh.
  servers_.refresh(lifetime_.guard([this, server, request = std::move(request), done] {
    const auto found = peer(server, request.channel);
    if (!found) return done(base::fail(found.error()));
    (*found)->request(request.method, request.params, request.options, done);
  }));
}

void Connections::send_ordered(Links::iterator link, Channel channel, Call&& request, rpc::Peer::Done&& done) {
  if (free_slots_.empty()) {
    free_slots_.push_back(ordered_.size());
    ordered_.emplace_back();
  }
  const size_t slot = free_slots_.back();
  free_slots_.pop_back();
  auto& entry = ordered_[slot];
  entry.link = link;
  entry.keys = std::move(request.keys);
  entry.done = std::move(done);
  const auto ended = [this, slot](base::Result<std::string_view>&& reply) { end_ordered(slot, std::move(reply)); };
  if (const auto& open = link->second.peers[static_cast<size_t>(channel)]; open && open->connected())
    return open->request(request.method, request.params, request.options, ended);
  send(link->first, {std::move(request.method), std::move(request.params), request.options, channel}, ended);
}

void Connections::end_ordered(size_t slot, base::Result<std::string_view>&& reply) {
  const auto entry = std::move(ordered_[slot]);
  free_slots_.push_back(slot);
  entry.link->second.order.end(entry.keys);
  send_held(entry.link);
  entry.done(std::move(reply));
}

void Connections::hold(const model::ServerId& server, Call request, rpc::Peer::Done done) {
  auto& link = links_[server];
  if (link.held.size() >= kHeldCallsMax)
    return timers_.after({}, [server, done] {
      done(base::fail(base::Code::overloaded, "too many pending calls to " + server.name + "; retry later"));
    });
  const auto timeout = request.options.timeout;
  link.held.emplace(++held_count_, Held{std::move(request), loop_.now(), std::move(done)});
  // A write that started later would risk an unknown outcome.
  timers_.after(timeout / 2, [this, server, &link, id = held_count_] {
    const auto late = link.held.extract(id);
    if (!late) return;
    send_held(links_.find(server));
    late.mapped().done(base::fail(base::Code::unavailable, "timed out waiting for earlier requests to " + server.name));
  });
}

void Connections::send_held(Links::iterator at) {
  auto& link = at->second;
  while (!link.held.empty()) {
    auto& first = link.held.begin()->second;
    const auto channel = link.order.begin(first.request.keys, first.request.channel);
    if (!channel) return;
    auto next = std::move(first);
    link.held.erase(link.held.begin());
    const auto less_wait = [&](base::Duration limit) {
      return std::max(limit - (loop_.now() - next.since), limit / 2);
    };
    next.request.options.timeout = less_wait(next.request.options.timeout);
    wire::replace_deadline(next.request.params, less_wait(wire::peek_deadline(next.request.params)));
    send_ordered(at, *channel, std::move(next.request), std::move(next.done));
  }
}

void Connections::check_silence() {
  for (auto& [server, link] : links_) {
    uint64_t calls = 0, received = 0;
    for (const auto& connection : link.peers)
      if (connection) calls += connection->inflight(), received += connection->received();
    const auto action = link.silence.tick(calls != 0, received);
    if (action == Silence::Action::probe) probe(server, link);
    for (const auto& connection : link.peers)
      if (connection && action == Silence::Action::abandon_calls) connection->abandon();
    if (calls != 0 || link.silence.silent())
      silence_timer_.start(Silence::kTick);
    else
      link.probe.reset();
  }
}

// A busy server may have stopped reading the usual connection, and a full one accepts no other, so both are tried.
void Connections::probe(const model::ServerId& server, Link& link) {
  if (link.silence.silent()) review_servers();  // it may return at another address
  const auto usual = peer(server, Channel::small);
  if (!usual) return;
  const auto address = servers_.find(server)->address();
  if (!link.probe || !link.probe->connected() || link.silence.silent())
    link.probe = std::make_unique<rpc::Peer>(loop_, address.value_or((*usual)->address()),
                                             rpc::PeerOptions{.identity = identity()});
  for (auto* connection : {*usual, link.probe.get()})
    connection->request("hello", wire::encode(rpc::hello_of(identity())),
                        {.timeout = kSilenceProbeTimeout, .read_only = true},
                        [&link](const base::Result<std::string_view>& reply) {
                          if (reply || reply.error().code == base::Code::denied) link.silence.heard();
                        });
}

// Every release answers a repeated hello at once, whatever the caller's role.
void Connections::measure(std::span<const model::ServerId> servers) {
  const auto sent = loop_.now();
  for (const auto& server : servers) {
    if (!distances_.start_probe(server, sent)) continue;
    send(server,
         {"hello", wire::encode(rpc::hello_of(identity())), {.timeout = rpc::kConnectTimeout, .read_only = true}},
         [this, server, sent](const base::Result<std::string_view>& reply) {
           distances_.probed(server, loop_.now(), reply ? std::optional(loop_.now() - sent) : std::nullopt);
           wake_waiters();
         });
  }
}

void Connections::await_distances(std::vector<model::ServerId> servers, base::Duration limit,
                                  std::function<void()> done) {
  waiters_.push_back({std::move(servers), loop_.now() + limit, std::move(done)});
  timers_.after(limit, [this] { wake_waiters(); });
}

void Connections::wake_waiters() {
  const auto now = timers_.now();
  waiters_.remove_if([&](const Waiter& waiter) {
    if (now < waiter.deadline && distances_.awaited(waiter.servers)) return false;
    loop_.defer(lifetime_.guard(waiter.done));
    return true;
  });
}

void Connections::review_servers() {
  if (loop_.now() < review_at_) return;
  if (loop_.now() > review_at_ + kReviewPauseMax) review_pause_.reset();
  review_at_ = loop_.now() + review_pause_.next();
  servers_.refresh([] {});
}

std::vector<model::ServerId> Connections::partition_servers() const {
  const auto rank = [](const ServerEntry& entry) { return !entry.live ? 2 : suits_clients(entry) ? 0 : 1; };
  const auto all = servers_.all();
  std::vector<model::ServerId> ids;
  for (const int wanted : {0, 1, 2})
    for (auto entry = all.rbegin(); entry != all.rend(); ++entry)
      if (entry->active.role == coord::Role::partd && rank(*entry) == wanted) ids.push_back(entry->id);
  return ids;
}

}  // namespace cantle::client

#include "lib/client/metadata/md_client.h"

#include <algorithm>

#include "lib/common/base/retryable.h"
#include "lib/client/metadata/md_client_core.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/pooled_peer.h"

namespace cantle::client {

using base::Code;

constexpr base::Duration kMdHedgeDelay = std::chrono::milliseconds(100);
constexpr base::Duration kMdHeardRecently = std::chrono::milliseconds(200);
constexpr base::Duration kMdProbeMax = std::chrono::seconds(1);

bool worth_asking_another(Code code) {
  // A fault or a rollback affects only one mdserver. A missing majority affects all, and they have no leader.
  return base::is_retryable_except(code, {Code::no_quorum, Code::not_leader}) || code == Code::faulted ||
         code == Code::regressed;
}

// --- the core -------------------------------------------------------------------------------------------------

void MdClient::Core::read_config(const std::string& table, base::Instant deadline, Done<model::TableConfig> done) {
  const auto d = coord::distribution(model::Keyspace::range, table);
  const auto path = layout.config(d);
  auto retry = [weak = weak_from_this(), table, deadline](base::Error error, Done<model::TableConfig> then) {
    const auto self = weak.lock();
    if (!self) return;
    if (self->now() + kMdRetryFirst >= deadline) return then(base::fail(std::move(error)));
    self->timers.after(kMdRetryFirst, [self_weak = weak, table, deadline, then = std::move(then)] {
      if (const auto s = self_weak.lock()) s->read_config(table, deadline, then);
    });
  };
  // A session's requests take effect in order, so the read need not wait for the sync's reply.
  struct Replies {
    std::optional<base::Status> synced;
    std::optional<base::Result<coord::Node>> node;
  };
  const auto replies = std::make_shared<Replies>();
  const auto join = [weak = weak_from_this(), replies, table, retry, done = std::move(done)] {
    const auto self = weak.lock();
    if (!self || !replies->synced || !replies->node) return;
    // An invalid name can also make an invalid znode path.
    if (const auto valid = model::validate_table_name(table); !valid)
      return done(base::fail(*replies->synced ? Code::no_such_table : Code::invalid, valid.error().text));
    if (!*replies->synced) return retry(replies->synced->error(), done);
    const auto& node = *replies->node;
    if (!node && node.error().code == Code::not_found)
      return done(base::fail(Code::no_such_table, "table " + table + " does not exist"));
    if (!node) return retry(node.error(), done);
    auto config = model::parse_table_config(node->value);
    if (!config)
      return done(base::fail(config.error().code, "the configuration of table " + table + " is damaged: " +
                                                      config.error().text + "; run zkctl fsck"));
    self->configs[table] = *config;
    self->forget_dropped();
    done(std::move(config));
  };
  session.sync(path, [replies, join](base::Status synced) {
    replies->synced.emplace(std::move(synced));
    join();
  });
  session.get(path, nullptr, [replies, join](base::Result<coord::Node> node) {
    replies->node.emplace(std::move(node));
    join();
  });
}

void MdClient::Core::forget_dropped() {
  constexpr size_t kSlack = 16;
  if (configs.size() <= 2 * tables_kept + kSlack) return;
  tables_kept = configs.size();
  session.children(layout.distributions(), nullptr, [weak = weak_from_this()](base::Result<coord::Children> listed) {
    const auto self = weak.lock();
    if (!self || !listed) return;
    const std::set<std::string> names(listed->names.begin(), listed->names.end());
    const auto dropped = [&](const auto& entry) { return !names.contains(coord::table_directory(entry.first)); };
    std::erase_if(self->maps, dropped);
    std::erase_if(self->configs, dropped);
    std::erase_if(self->answered, dropped);
    self->tables_kept = self->configs.size();
  });
}

std::vector<model::ServerId> MdClient::Core::order(const std::string& table, std::vector<model::ServerId> list) const {
  if (const auto it = answered.find(table); it != answered.end()) {
    const auto at = std::find(list.begin(), list.end(), it->second);
    if (at != list.end()) std::rotate(list.begin(), at, at + 1);
  }
  std::stable_partition(list.begin(), list.end(), [&](const auto& server) { return !lagging.contains(server); });
  return list;
}

Hedge MdClient::Core::hedge(const std::vector<model::ServerId>& list, std::string method, std::string params,
                            base::Instant deadline) {
  Hedge request{.servers = list.size(), .deadline = deadline, .delay = kMdHedgeDelay};
  request.ask = [this, list, method = std::move(method), params = std::move(params)](size_t i, base::Duration left,
                                                                                     Hedge::Done done) {
    if (i > 0) lagging.insert(list[i - 1]);
    query(list[i], method, params, std::min(left, kMdAttempt), std::move(done));
  };
  request.receiving = [this, list](size_t i) {
    const auto peer = peers.find(list[i]);
    return peer != peers.end() && peer->second->receiving();
  };
  return request;
}

void MdClient::Core::responsive_first(std::vector<model::ServerId> list, base::Instant deadline,
                                      Done<std::vector<model::ServerId>> done) {
  if (list.size() < 2 || (heard.contains(list.front()) && now() < heard[list.front()] + kMdHeardRecently))
    return done(std::move(list));
  auto probe = hedge(list, "hello", wire::encode(rpc::hello_of(identity)),
                     now() + std::min((deadline - now()) / 4, kMdProbeMax));
  probe.settles = [list, done](size_t i, const Hedge::Reply& reply) mutable {
    if (!reply && reply.error().code != Code::denied) return false;
    const auto at = list.begin() + static_cast<ptrdiff_t>(i);
    const auto name = at->name;
    std::rotate(list.begin(), at, list.end());
    // The request itself would not see a denial, because the connection is now backing off.
    reply ? done(list) : done(base::fail(base::Error(reply.error()).wrap(name)));
    return true;
  };
  probe.exhausted = [list, done] { done(list); };
  run_hedged(timers, std::move(probe));
}

void MdClient::Core::members(const std::string& table, bool known, base::Instant deadline,
                             Done<std::vector<model::ServerId>> done) {
  const auto before = configs.find(table);
  // While the service is away, those it named last are asked: they may answer what is stale.
  if (before != configs.end() && (known || !session.connected()))
    return responsive_first(order(table, before->second.metadata_servers), deadline, std::move(done));
  read_config(table, std::min(deadline, now() + kMdAttempt),
              [weak = weak_from_this(), table, deadline, done](base::Result<model::TableConfig> config) {
                const auto self = weak.lock();
                if (!self) return;
                if (config) return self->responsive_first(self->order(table, config->metadata_servers), deadline, done);
                const auto last = self->configs.find(table);
                if (config.error().code == Code::unavailable && last != self->configs.end())
                  return self->responsive_first(self->order(table, last->second.metadata_servers), deadline, done);
                done(base::fail(std::move(config).error()));
              });
}

void MdClient::Core::with_peer(const model::ServerId& to, std::function<void(base::Result<rpc::Peer*>)> done) {
  const auto there = peers.find(to);
  if (there != peers.end() && (preconnected.erase(to) != 0 || there->second->connected()))
    return done(there->second.get());
  servers.refresh([weak = weak_from_this(), to, done = std::move(done)] {
    if (const auto self = weak.lock()) done(self->peer_of(to));
  });
}

base::Result<rpc::Peer*> MdClient::Core::peer_of(const model::ServerId& to) {
  const auto* entry = servers.find(to);
  if (entry == nullptr) return base::fail(Code::unavailable, "metadata server " + to.name + " is not registered");
  auto address = entry->address();
  if (!address) return base::fail(Code::unavailable, to.name + ": " + address.error().text);
  return &rpc::pooled_peer(peers[to], loop, *address, identity);
}

void MdClient::Core::query(const model::ServerId& to, std::string method, std::string params, base::Duration stall,
                           Done<std::string_view> done) {
  const auto received = [this, to, sent = now(), done = std::move(done)](base::Result<std::string_view> reply) {
    if (reply) heard[to] = now();
    if (reply && now() - sent < kMdHedgeDelay) lagging.erase(to);
    if (!reply && reply.error().code == Code::outcome_unknown) reply.error().code = Code::unavailable;
    done(std::move(reply));
  };
  with_peer(to,
            [method = std::move(method), params = std::move(params), stall, received](base::Result<rpc::Peer*> peer) {
              if (!peer) return received(base::fail(std::move(peer).error()));
              (*peer)->request(method, params, {kLargeReplyTimeout, stall, true}, received);
            });
}

void MdClient::Core::call(const model::ServerId& to, std::string_view method, std::string_view params,
                          base::Duration timeout, Done<std::string_view> done) {
  with_peer(to,
            [method = std::string(method), params = std::string(params), timeout,
             done = std::move(done)](base::Result<rpc::Peer*> peer) {
              if (!peer) return done(base::fail(std::move(peer).error()));
              (*peer)->call(method, params, timeout, done);
            });
}

namespace {

// Asks one member after the other, round after round.
struct Round : MdRounds<Round> {
  std::string table, method, params;
  MdClient::Done<std::string_view> done;
  bool known = true;  // in the first round

  void begin() {
    const auto c = core.lock();
    if (!c) return;
    c->members(table, std::exchange(known, false), deadline, std::bind_front(&Round::ask_in_turn, shared_from_this()));
  }
  void next() {
    const auto c = core.lock();
    if (!c) return;
    if (at >= list.size()) return wait();
    const auto to = list[at++];
    const auto left = deadline - c->now();
    if (left <= base::Duration::zero()) return out_of_time();
    c->call(to, method, params, std::min<base::Duration>(left, kMdAttempt),
            [self = shared_from_this(), to](base::Result<std::string_view> reply) {
              const auto again = self->core.lock();
              if (!again) return;
              if (reply) {
                again->answered[self->table] = to;
                return self->done(reply);
              }
              if (!worth_asking_another(reply.error().code)) return self->refused(std::move(reply).error());
              self->last = std::move(reply).error().wrap(to.name);
              // A question that may have been heard was not answered: that is all there is to know of it.
              if (self->last.code == Code::outcome_unknown) self->last.code = Code::unavailable;
              self->next();
            });
  }
  void refused(base::Error error) { done(base::fail(std::move(error))); }
  void out_of_time() { done(base::fail(last)); }
};

}  // namespace

void MdClient::Core::ask(const std::string& table, std::string method, std::string params, base::Instant deadline,
                         Done<std::string_view> done) {
  auto round = std::make_shared<Round>();
  round->core = weak_from_this();
  round->table = table;
  round->method = std::move(method);
  round->params = std::move(params);
  round->deadline = deadline;
  round->done = std::move(done);
  round->begin();
}

// --- the doors ------------------------------------------------------------------------------------------------

MdClient::MdClient(io::Loop& loop, coord::Session& session, coord::Layout layout, Servers& servers,
                   rpc::Identity identity)
    : core_(std::make_shared<Core>(loop, session, std::move(layout), servers, std::move(identity))) {}
MdClient::~MdClient() = default;

void MdClient::preconnect(const model::ServerId& server) {
  const auto peer = core_->peer_of(server);
  if (!peer) return;
  (*peer)->connect();
  core_->preconnected.insert(server);
}

io::Loop& MdClient::loop() { return core_->loop; }
coord::Session& MdClient::session() { return core_->session; }
const coord::Layout& MdClient::layout() const { return core_->layout; }

void MdClient::config(const std::string& table, base::Duration timeout, Done<model::TableConfig> done) {
  core_->read_config(table, core_->now() + timeout, std::move(done));
}

MdClient::MapPtr MdClient::map_in_hand(const std::string& table) const {
  const auto it = core_->maps.find(table);
  return it != core_->maps.end() ? it->second.map : nullptr;
}

void MdClient::find(model::MdFind request, base::Duration timeout, Done<model::MdFindReply> done) {
  const auto params = wire::encode(request);
  core_->ask_for<model::MdFindReply>(request.table, kRpc.md_find, params, core_->now() + timeout, std::move(done));
}

void MdClient::discover(model::MdDiscover request, base::Duration timeout, Done<model::MdDiscoverReply> done) {
  const auto params = wire::encode(request);
  core_->ask_for<model::MdDiscoverReply>(request.table, kRpc.md_discover, params, core_->now() + timeout,
                                         std::move(done));
}

void MdClient::join(const std::string& table, const model::ServerId& server, base::Duration timeout,
                    Done<model::MdMembersReply> done) {
  core_->call_for<model::MdMembersReply>(server, kRpc.md_join, wire::encode(model::MdJoin{table}), timeout,
                                         std::move(done));
}

void MdClient::leave(const std::string& table, const model::ServerId& server, base::Duration timeout,
                     Done<model::MdMembersReply> done) {
  core_->ask_for<model::MdMembersReply>(table, kRpc.md_leave, wire::encode(model::MdLeave{table, server}),
                                        core_->now() + timeout, std::move(done));
}

void MdClient::status(const model::ServerId& server, base::Duration timeout, Done<model::MdStatusReply> done) {
  core_->call_for<model::MdStatusReply>(server, kRpc.status, {}, timeout, std::move(done));
}

base::Status turn_until(io::Loop& loop, base::Duration limit, const std::function<bool()>& done) {
  if (loop.run_for(limit, done)) return base::ok();
  return base::fail(Code::outcome_unknown, "no answer in " + std::to_string(base::to_ms(limit)) + " ms");
}

}  // namespace cantle::client

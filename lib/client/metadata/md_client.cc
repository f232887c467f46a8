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

base::Result<MdClient::Core::ServerList> MdRounds::to_ask(base::Result<MdClient::Core::ServerList> members) {
  if (members || !worth_asking_another(members.error().code)) return members;
  last = std::move(members).error();
  return {};
}

io::Task<> MdRounds::pause() {
  const auto half = backoff.next() / 2;
  const auto delay = half + base::Duration(core.random.below(static_cast<uint64_t>(half.count() + 1)));
  if (core.now() + delay >= deadline) co_return base::fail(last);
  co_await io::sleep(core.timers, delay);
  co_return base::ok();
}

// --- the core -------------------------------------------------------------------------------------------------

io::Task<model::TableConfig> MdClient::Core::read_config(std::string table, base::Instant deadline) {
  const auto path = layout.config(coord::distribution(model::Keyspace::range, table));
  for (;;) {
    base::Status synced;
    base::Result<coord::Node> node;
    int replies = 0;
    // A session's requests take effect in order, so the read need not wait for the sync's reply.
    co_await io::wait([&](const io::Wake& wake) {
      const auto store = [&replies, wake](auto* slot, auto reply) {
        if (!wake.pending()) return;
        *slot = std::move(reply);
        if (++replies == 2) wake();
      };
      session.sync(path, std::bind_front(store, &synced));
      session.get(path, nullptr, std::bind_front(store, &node));
    });
    // An invalid name can also make an invalid znode path.
    if (const auto valid = model::validate_table_name(table); !valid)
      co_return base::fail(synced ? Code::no_such_table : Code::invalid, valid.error().text);
    if (synced && node) {
      auto config = model::parse_table_config(node->value);
      if (!config)
        co_return base::fail(config.error().code, "the configuration of table " + table + " is damaged: " +
                                                      config.error().text + "; run zkctl fsck");
      configs[table] = *config;
      forget_dropped();
      co_return config;
    }
    if (synced && node.error().code == Code::not_found)
      co_return base::fail(Code::no_such_table, "table " + table + " does not exist");
    if (now() + kMdRetryFirst >= deadline) co_return base::fail(synced ? node.error() : synced.error());
    co_await io::sleep(timers, kMdRetryFirst);
  }
}

void MdClient::Core::forget_dropped() {
  constexpr size_t kSlack = 16;
  if (configs.size() <= 2 * tables_kept + kSlack) return;
  tables_kept = configs.size();
  session.children(layout.distributions(), nullptr, lifetime.guard([this](base::Result<coord::Children> listed) {
    if (!listed) return;
    const std::set<std::string> names(listed->names.begin(), listed->names.end());
    const auto dropped = [&](const auto& entry) { return !names.contains(coord::table_directory(entry.first)); };
    std::erase_if(maps, dropped);
    std::erase_if(configs, dropped);
    std::erase_if(answered, dropped);
    tables_kept = configs.size();
  }));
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
    tasks.run(query(list[i], method, params, std::min(left, kMdAttempt)), std::move(done));
  };
  request.receiving = [this, list](size_t i) {
    const auto peer = peers.find(list[i]);
    return peer != peers.end() && peer->second->receiving();
  };
  return request;
}

io::Task<MdClient::Core::ServerList> MdClient::Core::responsive_first(ServerList list, base::Instant deadline) {
  if (list.size() < 2 || (heard.contains(list.front()) && now() < heard[list.front()] + kMdHeardRecently))
    co_return list;
  auto probe = hedge(list, "hello", wire::encode(rpc::hello_of(identity)),
                     now() + std::min((deadline - now()) / 4, kMdProbeMax));
  std::optional<base::Error> denial;
  probe.settles = [&denial](size_t, const Hedge::Reply& reply) {
    if (!reply && reply.error().code == Code::denied) denial = reply.error();
    return reply || denial;
  };
  const size_t first = (co_await ask_hedged(timers, std::move(probe))).value_or(0);
  // The request itself would not see a denial, because the connection is now backing off.
  if (denial) co_return base::fail(std::move(*denial).wrap(list[first].name));
  std::rotate(list.begin(), list.begin() + static_cast<ptrdiff_t>(first), list.end());
  co_return list;
}

io::Task<MdClient::Core::ServerList> MdClient::Core::members(std::string table, bool known, base::Instant deadline) {
  // While the service is away, those it named last are asked: they may answer what is stale.
  if (!configs.contains(table) || (!known && session.connected())) {
    const auto config = co_await read_config(table, std::min(deadline, now() + kMdAttempt));
    if (!config && (config.error().code != Code::unavailable || !configs.contains(table)))
      co_return base::fail(config.error());
  }
  co_return co_await responsive_first(order(table, configs.at(table).metadata_servers), deadline);
}

base::Result<rpc::Peer*> MdClient::Core::peer_of(const model::ServerId& to) {
  const auto* entry = servers.find(to);
  if (entry == nullptr) return base::fail(Code::unavailable, "metadata server " + to.name + " is not registered");
  auto address = entry->address();
  if (!address) return base::fail(Code::unavailable, to.name + ": " + address.error().text);
  return &rpc::pooled_peer(peers[to], loop, *address, identity);
}

io::Task<std::string_view> MdClient::Core::call(model::ServerId to, std::string method, std::string params,
                                                rpc::CallOptions options) {
  auto* peer = peers.contains(to) ? peers[to].get() : nullptr;
  if (peer == nullptr || (preconnected.erase(to) == 0 && !peer->connected())) {
    co_await io::wait([this](const io::Wake& wake) { servers.refresh(wake); });
    CO_TRY_ASSIGN(peer, peer_of(to));
  }
  co_return co_await io::await_result<std::string_view>(
      [&](const auto& done) { peer->request(method, params, options, done); });
}

io::Task<std::string_view> MdClient::Core::query(model::ServerId to, std::string method, std::string params,
                                                 base::Duration stall) {
  const auto sent = now();
  auto reply = co_await call(to, std::move(method), std::move(params), {kLargeReplyTimeout, stall, true});
  if (reply) heard[to] = now();
  if (reply && now() - sent < kMdHedgeDelay) lagging.erase(to);
  if (!reply && reply.error().code == Code::outcome_unknown) reply.error().code = Code::unavailable;
  co_return reply;
}

// Asks one member after the other, round after round.
io::Task<std::string_view> MdClient::Core::ask(std::string table, std::string method, std::string params,
                                               base::Instant deadline) {
  MdRounds rounds{*this, deadline};
  for (bool first_round = true;; first_round = false) {
    CO_TRY_ASSIGN(const auto list, rounds.to_ask(co_await members(table, first_round, deadline)));
    for (const auto& to : list) {
      const auto left = deadline - now();
      if (left <= base::Duration::zero()) co_return base::fail(rounds.last);
      auto reply = co_await call(to, method, params, {.timeout = std::min(left, kMdAttempt)});
      if (reply) answered[table] = to;
      if (reply || !worth_asking_another(reply.error().code)) co_return reply;
      rounds.last = std::move(reply).error().wrap(to.name);
      // A question that may have been heard was not answered: that is all there is to know of it.
      if (rounds.last.code == Code::outcome_unknown) rounds.last.code = Code::unavailable;
    }
    CO_TRY(co_await rounds.pause());
  }
}

// --- the doors ------------------------------------------------------------------------------------------------

MdClient::MdClient(io::Loop& loop, coord::Session& session, coord::Layout layout, Servers& servers,
                   rpc::Identity identity)
    : core_(std::make_unique<Core>(loop, session, std::move(layout), servers, std::move(identity))) {}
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
  core_->tasks.run(core_->read_config(table, core_->now() + timeout), std::move(done));
}

MdClient::MapPtr MdClient::map_in_hand(const std::string& table) const {
  const auto it = core_->maps.find(table);
  return it != core_->maps.end() ? it->second.map : nullptr;
}

void MdClient::find(model::MdFind request, base::Duration timeout, Done<model::MdFindReply> done) {
  core_->run(core_->ask(request.table, kRpc.md_find, wire::encode(request), core_->now() + timeout), std::move(done));
}

void MdClient::discover(model::MdDiscover request, base::Duration timeout, Done<model::MdDiscoverReply> done) {
  core_->run(core_->ask(request.table, kRpc.md_discover, wire::encode(request), core_->now() + timeout),
             std::move(done));
}

void MdClient::join(const std::string& table, const model::ServerId& server, base::Duration timeout,
                    Done<model::MdMembersReply> done) {
  core_->run(core_->call(server, kRpc.md_join, wire::encode(model::MdJoin{table}), {timeout}), std::move(done));
}

void MdClient::leave(const std::string& table, const model::ServerId& server, base::Duration timeout,
                     Done<model::MdMembersReply> done) {
  core_->run(core_->ask(table, kRpc.md_leave, wire::encode(model::MdLeave{table, server}), core_->now() + timeout),
             std::move(done));
}

void MdClient::status(const model::ServerId& server, base::Duration timeout, Done<model::MdStatusReply> done) {
  core_->run(core_->call(server, kRpc.status, {}, {timeout}), std::move(done));
}

base::Status turn_until(io::Loop& loop, base::Duration limit, const std::function<bool()>& done) {
  if (loop.run_for(limit, done)) return base::ok();
  return base::fail(Code::outcome_unknown, "no answer in " + std::to_string(base::to_ms(limit)) + " ms");
}

}  // namespace cantle::client

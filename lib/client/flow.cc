#include "lib/client/flow.h"

#include <algorithm>

#include "lib/client/transport/connections.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/first_leader.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::client {

using base::Code;

constexpr size_t kLargeRequestBytes = size_t{64} << 10;
constexpr unsigned kQuickAttempts = 4;
constexpr base::Duration kAttemptLimitMax = std::chrono::milliseconds(model::kDeadlineMaxMs);
constexpr size_t kBulkRequestBytes = size_t{16} << 10;
constexpr base::Duration kSlowReply = std::chrono::milliseconds(50);  // worth a look at the servers' verdicts
constexpr base::Duration kDistanceWaitMax = std::chrono::seconds(1);

model::ServerId likely_leader(const model::Partition& partition) {
  if (!partition.preferred_leader.name.empty()) return partition.preferred_leader;
  const auto slot = model::first_leader_slot(partition.id, model::slot_count(partition));
  for (const auto& replica : partition.assignments)
    if (replica.slot == slot && model::answers_reads(replica.state)) return replica.server;
  return {};
}

// Others may be waiting for a transaction, and scans limit themselves.
bool Flow::has_send_window() const { return !is_transaction() && method() != kRpc.scan; }

namespace {

void move_to_front(std::span<model::ServerId> servers, const model::ServerId& server) {
  if (const auto at = std::ranges::find(servers, server); at != servers.end()) std::rotate(servers.begin(), at, at + 1);
}

}  // namespace

Flow::Flow(Client& client, std::string table, Purpose purpose, base::Duration timeout)
    : client_(client),
      table_(std::move(table)),
      purpose_(purpose),
      attempts_({.deadline = timeout.count() > 0 ? timeout : client.options_.retry.deadline,
                 .repeat_unknown = client.options_.retry.repeat_unknown},
                client.loop_.now()),
      last_watch_(client.connections().watches().starts().last()),
      begun_(client.loop_.now()) {
  if (purpose == Purpose::read) attempts_.read_only();
}

// A snapshot ends with its last page, so a reply that is given up early may be lost for good.
void Flow::read_snapshot_at(const model::ServerId& server) {
  snapshot_server_ = server;
  attempt_limit_ = std::max(attempt_limit_, model::kScanKeptIdle * 4 / 5);
}

void Flow::begin() {
  ++client_.counts_.requests;
  find_map();
}

void Flow::find_map() {
  // with_map() would do the same with one more allocation.
  if (auto cached = client_.map_in_hand(table_); cached && cached->txnseq >= at_least_)
    return client_.loop_.defer(client_.lifetime_.guard(keep_alive([this, cached] { attempt(cached); })));
  client_.with_map(table_, at_least_,
                   keep_alive([this](base::Result<MapPtr> map) { map ? attempt(*map) : map_failed(map.error()); }));
}

void Flow::wait_for_map(const std::string& table) {
  client_.with_map(table, {},
                   keep_alive([this](base::Result<MapPtr> map) { map ? find_map() : map_failed(map.error()); }));
}

void Flow::map_failed(base::Error error) {
  if (error.code == Code::outcome_unknown) error.code = Code::unavailable;  // the request itself was not sent
  attempt_failed({}, error, 0);
}

void Flow::attempt(const MapPtr& map) {
  if (cancellation_.cancelled()) return give_up(Cancellation::error());
  const Cancellation::Scope scope(cancellation_);  // locate() may start other flows
  acted_on_ = map->txnseq;
  const model::Partition* partition = locate(*map);
  if (!partition) return;
  map_ = map;
  region_ = partition->region;
  partition_ = partition->id;
  of_quorum_ = map->replication == model::Replication::quorum;
  replicated_ = partition->assignments.size() > 1;
  lane_ = partition_.hash() + (!has_send_window() ? 0 : purpose_ == Purpose::read ? 1 : 2);
  const bool may_wait = purpose_ == Purpose::write && client_.connections().watches().starts().starting(last_watch_);
  may_wait ? wait_for_watches(*partition) : take_turn(*partition);
}

void Flow::wait_for_watches(const model::Partition& partition) {
  client_.connections().watches().starts().pass(
      last_watch_, written_ranges(partition), attempts_.deadline(),
      keep_alive([this, &partition](const base::Status& started) {
        started ? take_turn(partition) : give_up(started.error());  // map_ keeps the partition alive
      }));
}

void Flow::take_turn(const model::Partition& partition) {
  client_.connections().throttle().try_start(lane_) ? route(partition) : wait_for_turn(partition);
}

void Flow::wait_for_turn(const model::Partition& partition) {
  client_.connections().throttle().wait(lane_, attempts_.deadline(), keep_alive([this, &partition](bool in_time) {
    if (in_time) return route(partition);  // map_ keeps it alive
    if (last_error_) return give_up(*last_error_);
    give_up({Code::overloaded, "the request to table " + table_ +
                                   " waited too long for earlier ones and was not sent; lower the concurrency"});
  }));
}

bool Flow::may_retry() const {
  const auto check = retry_check_.lock();
  return !check || (*check)(client_.loop_.now() - begun_);
}

void Flow::route(const model::Partition& partition) {
  if (cancellation_.cancelled()) return give_up(Cancellation::error());  // while it waited for its turn
  if (last_error_ && !may_retry()) return give_up(*last_error_);
  gap_ = of_quorum_ && purpose_ == Purpose::read ? client_.tables_[table_].gaps.find(partition_) : 0;
  of_leader_ = of_quorum_ && needs_leader();
  // A first attempt at a known leader needs no ranking.
  if (of_leader_ && tried_.empty() && snapshot_server_.name.empty()) {
    const auto leader = client_.leaders_.find(partition_);
    const auto serves = [&](const auto& a) { return purpose_ == Purpose::write || model::answers_reads(a.state); };
    const auto* replica = leader == client_.leaders_.end() ? nullptr : model::find_assignment(partition, leader->second);
    if (replica && serves(*replica))
      return send(replica->server, map_, std::ranges::count_if(partition.assignments, serves) - 1);
  }
  const auto ranked = rank_servers(partition);
  if (!ranked) return;
  const auto& order = *ranked;
  const auto fresh = std::find_if(order.begin(), order.end(), [&](const auto& s) { return !tried_.contains(s); });
  if (order.empty())
    return attempt_failed({}, {Code::unavailable, "no replica of the partition is serving requests yet"}, 0);
  const auto& server = fresh == order.end() ? order.front() : *fresh;
  const auto others =
      std::count_if(fresh, order.end(), [&](const auto& s) { return s != server && !tried_.contains(s); });
  send(server, map_, static_cast<size_t>(others));
}

// Best first. Nothing if the attempt will start again once a replica's distance is known.
std::optional<std::vector<model::ServerId>> Flow::rank_servers(const model::Partition& partition) {
  const auto now = client_.loop_.now();
  auto& connections = client_.connections();
  auto order = candidates(partition, purpose_, spread(), client_.health_, now);
  const auto unfit = std::stable_partition(order.begin(), order.end(), [&](const auto& s) {
    const auto* entry = client_.servers_.find(s);
    return !entry || (entry->live && suits_clients(*entry));
  });
  if (unfit != order.end()) connections.review_servers();
  const auto avoided = std::find_if(order.begin(), unfit, [&](const auto& s) { return client_.health_.avoided(s, now); });
  const std::span<model::ServerId> good(order.begin(), avoided);
  if (!snapshot_server_.name.empty()) {
    move_to_front(order, snapshot_server_);
  } else if (const auto leader = client_.leaders_.find(partition_); of_leader_ && leader != client_.leaders_.end()) {
    move_to_front(order, leader->second);
  } else if (of_leader_) {
    if (const auto* entry = client_.servers_.find(likely_leader(partition)); entry && entry->live)
      move_to_front(good, entry->id);
  } else if (of_quorum_ && good.size() > 1 && prefers_near()) {
    connections.measure(good);
    if (connections.distances().awaited(good) && !std::exchange(awaited_distances_, true)) {
      const auto limit = std::clamp((attempts_.deadline() - now) / 2, base::Duration::zero(), kDistanceWaitMax);
      connections.await_distances({good.begin(), good.end()}, limit, keep_alive([this] { find_map(); }));
      return std::nullopt;
    }
    connections.distances().sort(good);
  } else if (!of_quorum_ && purpose_ == Purpose::write && order.size() > 1) {
    // After a change of verdict, a write must not overtake one to the same key that went to another server.
    const auto earlier = std::find_if(order.begin() + 1, order.end(), [&, key = spread()](const auto& s) {
      return connections.has_pending(s, key) && !client_.health_.avoided(s, now);
    });
    if (earlier != order.end()) std::rotate(order.begin(), earlier, earlier + 1);
  }
  return order;
}

void Flow::send(const model::ServerId& server, const MapPtr& map, size_t others) {
  ++client_.counts_.attempts;
  const auto left = std::max(attempts_.deadline() - client_.loop_.now(), base::Duration(std::chrono::milliseconds(1)));
  const auto limit = std::min(left, attempt_limit_);
  auto params = encode(map->txnseq, static_cast<uint32_t>(std::max<int64_t>(1, base::to_ms(limit))));
  // A transaction may name other tables.
  if (client_.connections().guards_redis_values() && (model::is_redis_table(*map) || is_transaction()) &&
      (!client_.connections().allows_stored_reads() || needs_redis_guard()))
    wire::decline_stored(params);
  const auto bytes = params.size();
  const auto sent = client_.loop_.now();
  const bool bulk = bytes >= kBulkRequestBytes || large_reply();
  rpc::CallOptions options{.timeout = limit + kAnswerGrace, .read_only = purpose_ == Purpose::read};
  if (bulk || method() == kRpc.scan) options.stall = std::exchange(options.timeout, left + kAnswerGrace);
  // A request that was sent is abandoned only once, and only if repeating it is cheap and safe: the silence may be
  // that of a slow link.
  const bool may_repeat = (of_quorum_ || options.read_only) && bytes < kBulkRequestBytes && !attempts_.maybe_happened();
  if (replicated_ && snapshot_server_.name.empty())
    options.abandon = may_repeat ? rpc::Abandon::always : rpc::Abandon::if_unsent;
  client_.connections().throttle().sent(lane_);
  client_.connections().call(
      server, {std::string(method()), std::move(params), options, bulk ? Channel::bulk : Channel::small, key_hashes()},
      keep_alive([this, server = server, others, bytes, sent, limit](base::Result<std::string_view> result) {
        const Cancellation::Scope scope(cancellation_);
        const bool refused =
            !result && result.error().code == Code::overloaded && !model::is_rate_limited(result.error());
        client_.connections().throttle().answered(lane_, refused && has_send_window());
        const auto took = client_.loop_.now() - sent;
        if (took >= kSlowReply) client_.connections().review_servers();
        if (!result) {
          if (result.error().code == Code::outcome_unknown && !has_effect()) result.error().code = Code::unavailable;
          if (took >= limit)
            attempt_timed_out(bytes);
          else if (is_transaction() && took >= limit * 3 / 4)  // a coordinator gives up before the limit
            extend_attempts(2 * limit);
          return attempt_failed(server, result.error(), others);
        }
        client_.health_.answered(server);
        last_error_.reset();
        begun_ = sent + took;
        if (of_leader_ && snapshot_server_.name.empty()) set_leader(server);
        if (const auto read = succeeded(*result); !read) give_up(read.error());
      }));
}

// With a fixed limit, a transfer that needs longer would never succeed, and each attempt would queue behind the last.
// Small requests keep the limit at first, because there a timeout usually means that the server has failed.
void Flow::attempt_timed_out(size_t request_bytes) {
  const bool large = request_bytes >= kLargeRequestBytes || method() == kRpc.scan;
  if (++timeouts_ < kQuickAttempts && !large) return;
  extend_attempts(2 * attempt_limit_);
}

void Flow::extend_attempts(base::Duration limit) {
  attempt_limit_ = std::max(attempt_limit_, std::min(limit, kAttemptLimitMax));
}

void Flow::attempt_failed(const model::ServerId& server, const base::Error& error, size_t others) {
  ++client_.counts_.errors[std::string(base::code_name(error.code))];
  const auto now = client_.loop_.now();
  const bool told = error.code == Code::outcome_unknown && !error.detail.empty();  // the server itself said so
  if ((error.code == Code::unavailable || error.code == Code::outcome_unknown) && !told && !server.name.empty())
    client_.health_.failed(server, now);
  if ((error.code == Code::no_quorum || error.code == Code::read_only) && !server.name.empty() &&
      !model::is_table_full(error)) {
    client_.health_.failed(server, now);
    client_.servers_.refresh([] {});
  }
  if (!server.name.empty()) tried_.insert(server);
  if (of_leader_ && !server.name.empty()) learn_leader(server, error);
  Next next = attempts_.failed(error, now, others, client_.random_);
  if (error.code == Code::outcome_unknown) attempt_ended_unknown();
  if (!next.retry) return give_up(error);
  if (cancellation_.cancelled()) return give_up(Cancellation::error());
  ++client_.counts_.retries;
  last_error_ = std::make_unique<base::Error>(error);
  if (error.code == Code::stale_route && next.at_least <= acted_on_) {
    // The server has no newer map. Its replica may just not be ready, so there may never be one to wait for.
    next.at_least = {};
    next.elsewhere = true;
  }
  if (next.at_least > at_least_) at_least_ = next.at_least;
  if (next.refresh && next.at_least.value == 0) {
    refresh_maps();
    client_.servers_.refresh([] {});
  }
  if (!next.elsewhere) tried_.erase(server);
  if (next.delay.count() == 0) return find_map();
  tried_.clear();
  client_.after(next.delay, keep_alive([this] { find_map(); }));
}

// This attempt's partition, or its successors if the client has a newer map by now.
std::vector<model::PartitionId> Flow::current_partitions() const {
  const auto current = client_.map_in_hand(table_);
  if (!current || !map_ || current->table != map_->table) return {};
  return Client::partitions_over(*current, map_->partitions.get(region_)->interval);
}

std::optional<uint64_t> Flow::session_token() const {
  if (const auto it = client_.seen_.find(partition_); it != client_.seen_.end()) return it->second;
  std::optional<uint64_t> token;
  for (const auto& id : current_partitions())
    if (const auto it = client_.seen_.find(id); it != client_.seen_.end())
      token = std::max(token.value_or(0), it->second);
  return token;
}

void Flow::saw_lsn(uint64_t lsn) {
  if (!of_quorum_ || lsn == 0) return;
  auto& seen = client_.seen_;
  if (const auto it = seen.find(partition_); it != seen.end()) {
    it->second = std::max(it->second, lsn);
    return;
  }
  for (const auto& id : current_partitions()) seen[id] = std::max(seen[id], lsn);
}

void Flow::set_leader(const model::ServerId& server) {
  if (const auto it = client_.leaders_.find(partition_); it != client_.leaders_.end())
    it->second = server;
  else if (std::ranges::count(current_partitions(), partition_) != 0)
    client_.leaders_.emplace(partition_, server);
}

void Flow::read_at(uint64_t lsn) {
  saw_lsn(lsn);
  if (gap_ != 0 && of_leader_ && lsn != 0) client_.tables_[table_].gaps.close(partition_, gap_);
}

// Who does not lead names who does, if he knows.
void Flow::learn_leader(const model::ServerId& server, const base::Error& error) {
  auto& leaders = client_.leaders_;
  if (error.code == Code::not_leader && !error.detail.empty()) {
    const model::ServerId leader{error.detail};
    set_leader(leader);
    tried_.erase(leader);
    return;
  }
  if (error.code != Code::not_leader && error.code != Code::unavailable && error.code != Code::outcome_unknown) return;
  if (const auto it = leaders.find(partition_); it != leaders.end() && it->second == server) leaders.erase(it);
}

// What a server says of itself is not enough to act on: where it is, and who is not there.
void Flow::give_up(const base::Error& last) {
  const Cancellation::Scope scope(cancellation_);
  auto error = attempts_.answer(last);
  if (model::is_table_full(error)) return failed(error);
  switch (error.code) {
    case Code::unavailable:
    case Code::no_quorum:
    case Code::not_leader:
    case Code::catching_up:
    case Code::read_only:
    case Code::outcome_unknown: error.text += place(); break;
    // The table may have been recreated as another kind. No other error would then replace the cached map.
    case Code::invalid: refresh_maps(); break;
    default: break;
  }
  failed(error);
}

std::string Flow::place() const {
  const auto* partition = map_ ? map_->partitions.get(region_) : nullptr;
  if (partition == nullptr) return "";
  std::vector<model::ServerId> servers;
  for (const auto& a : partition->assignments) servers.push_back(a.server);
  std::sort(servers.begin(), servers.end());
  std::string on, down;
  for (const auto& server : servers) {
    on += (on.empty() ? "" : ", ") + server.name;
    const auto* entry = client_.servers_.find(server);
    if (!entry || !entry->live) down += (down.empty() ? "" : ", ") + server.name;
  }
  return "; region " + to_string(region_) + " of table " + table_ + " is on " + on +
         (down.empty() ? "" : ", of which " + down + (down.find(',') == std::string::npos ? " is down" : " are down"));
}

}  // namespace cantle::client

#include "lib/client/txn/direct_reads.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <utility>

#include "lib/client/flow.h"
#include "lib/client/transport/connections.h"
#include "lib/client/txn/logic/direct_read.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/request_peek.h"
#include "lib/common/wire/txn_get.h"

namespace cantle::client {

namespace {

constexpr size_t kDirectKeysMax = 16384;  // in progress; further reads wait in the Throttle
constexpr size_t kMissesMax = 16384;
// A message may take this part of its reads' remaining time, and no more than kDirectWaitMax.
constexpr int kDirectWaitDivisor = 4;
constexpr base::Duration kDirectWaitMax = std::chrono::seconds(1);
// With less time left, a healthy server could appear to have failed.
constexpr base::Duration kDirectTimeMin = std::chrono::milliseconds(200);
constexpr base::Duration kOverloadPauseMin = std::chrono::milliseconds(100);

}  // namespace

struct DirectReads::Read {
  Read(std::vector<model::TxnOp> operations, TxnOptions given, Done<model::TxnReply> callback, base::Instant until)
      : ops(std::move(operations)), options(std::move(given)), done(std::move(callback)), deadline(until) {}

  std::vector<model::TxnOp> ops;
  TxnOptions options;
  Done<model::TxnReply> done;  // null once it has ended here
  base::Instant deadline;
  Cancellation cancellation = Cancellation::current();
  MapPtr map{};  // of the first round; stamps of absent keys from different partitions cannot be compared
  DirectRead machine{ops, options.partial};
  RetryScope::Check retry_check = RetryScope::current();
};

struct DirectReads::Message {
  struct Part {
    model::PartitionId partition;
    model::TxnPosition seen;
  };
  struct Key {
    uint32_t op = 0, part = 0;
  };
  struct Member {
    ReadPtr read;
    size_t end = 0;  // of its keys, which follow those of the previous member
  };

  model::ServerId server;
  MapPtr map;
  model::TxnGetRequest request{};  // valid until it is sent
  std::vector<Part> parts{};       // in the order of their first keys
  std::vector<Key> keys{};
  std::vector<Member> members{};
};

// Divides reads of one table among messages.
class DirectReads::Round {
 public:
  Round(DirectReads& owner, MapPtr map) : owner_(owner), map_(std::move(map)), mapping_(model::key_mapping(*map_)) {}

  // False, without effect, if a key has no server to ask.
  bool add(const ReadPtr& read) {
    if (keys_ + read->ops.size() > model::kTxnGetKeysMax) send();
    routes_of_read_.clear();
    for (const auto& op : read->ops) {
      routes_of_read_.push_back(find_route(map_->find(mapping_.routing_key(op.key))));
      if (routes_[routes_of_read_.back()].message == nullptr) return false;
    }
    size_t messages = 0;
    for (uint32_t op = 0; op < read->ops.size(); op++) {
      auto& route = routes_[routes_of_read_[op]];
      auto& members = route.message->members;
      if (members.empty() || members.back().read != read) {
        members.push_back({read});
        messages++;
      }
      add_key(route, *read, op);
    }
    keys_ += read->ops.size();
    read->machine.begin_round(messages);
    return true;
  }

  void send() {
    for (const auto& message : std::exchange(messages_, {}))
      if (!message->keys.empty()) owner_.send(message);
    routes_.clear();
    route_index_.clear();
    keys_ = 0;
  }

 private:
  struct Route {
    const model::Partition* partition = nullptr;
    Message* message = nullptr;
    std::optional<uint32_t> part{};
  };

  size_t find_route(const model::Partition* partition) {
    const auto [entry, is_new] = route_index_.try_emplace(partition, routes_.size());
    if (!is_new) return entry->second;
    const auto* server = partition != nullptr ? owner_.choose_server(*partition) : nullptr;
    routes_.push_back({partition, server != nullptr ? &message_to(*server) : nullptr});
    return entry->second;
  }

  Message& message_to(const model::ServerId& server) {
    for (const auto& message : messages_)
      if (message->server == server) return *message;
    return *messages_.emplace_back(std::make_shared<Message>(Message{server, map_}));
  }

  void add_key(Route& route, const Read& read, uint32_t op) const {
    auto& message = *route.message;
    if (!route.part) {
      route.part = static_cast<uint32_t>(message.parts.size());
      message.parts.push_back({route.partition->id, owner_.seen_.find(route.partition->id)});
    }
    if (const auto head = read.machine.head(op)) {
      message.request.heads.resize(message.keys.size());
      message.request.heads.push_back(head);
    }
    message.request.keys.emplace_back(read.ops[op].key);
    message.keys.push_back({op, *route.part});
    message.members.back().end = message.keys.size();
  }

  DirectReads& owner_;
  const MapPtr map_;
  const model::KeyMapping& mapping_;
  std::vector<std::shared_ptr<Message>> messages_;
  std::vector<Route> routes_;
  absl::flat_hash_map<const model::Partition*, size_t> route_index_;
  std::vector<size_t> routes_of_read_;
  size_t keys_ = 0;
};

bool DirectReads::accepts(const std::vector<model::TxnOp>& ops, const TxnOptions& options) const {
  return !options.reservation && can_read_directly(ops) && keys_ + ops.size() <= kDirectKeysMax &&
         client_.loop().now() >= paused_until_;
}

void DirectReads::read(std::vector<model::TxnOp> ops, const TxnOptions& options, Done<model::TxnReply> done) {
  const auto timeout = options.timeout.count() > 0 ? options.timeout : client_.default_timeout();
  keys_ += ops.size();
  enqueue(std::make_shared<Read>(std::move(ops), options, std::move(done), client_.loop().now() + timeout));
}

void DirectReads::enqueue(ReadPtr read) {
  if (queued_.empty()) client_.loop().defer(lifetime_.guard([this] { flush(); }));
  auto& queue = queued_[read->ops.front().table];
  queue.push_back(std::move(read));
}

void DirectReads::flush() {
  for (const auto& [table, reads] : std::exchange(queued_, {})) {
    const auto map = client_.map_in_hand(table);
    if (!map || map->replication != model::Replication::quorum ||
        model::number_option(*map, model::kMaxRateOption) != 0) {
      for (const auto& read : reads) coordinate(*read);
      continue;
    }
    Round round(*this, map);
    for (const auto& read : reads) {
      if (!read->map) read->map = map;
      const auto given = read->options.dimensions.find(table);
      const bool fits = given == read->options.dimensions.end() || given->second == model::dimensions(map->keyspace);
      if (!fits || read->cancellation.cancelled() || read->map != map ||
          read->deadline - client_.loop().now() < kDirectTimeMin || !round.add(read))
        coordinate(*read);
    }
    round.send();
  }
}

// The leader, or else a replica that can name it. Null if this client has lately failed to reach the leader.
const model::ServerId* DirectReads::choose_server(const model::Partition& partition) const {
  const auto usable = [&](const model::Assignment* replica) {
    return replica != nullptr && !client_.health_.avoided(replica->server, client_.loop().now());
  };
  if (const auto leader = client_.leaders_.find(partition.id); leader != client_.leaders_.end())
    if (const auto* replica = model::find_assignment(partition, leader->second))
      return usable(replica) ? &replica->server : nullptr;
  const auto live = [&](const model::Assignment* replica) {
    const auto* entry = usable(replica) ? client_.servers().find(replica->server) : nullptr;
    return entry != nullptr && entry->live && model::answers_reads(replica->state);
  };
  const auto missed = misses_.find(partition.id);
  if (const auto* likely = model::find_assignment(partition, likely_leader(partition));
      missed == misses_.end() && live(likely))
    return &likely->server;
  const auto& replicas = partition.assignments;
  const size_t first = missed != misses_.end() ? missed->second : 0;
  for (size_t i = 0; i < replicas.size(); i++)
    if (const auto& replica = replicas[(first + i) % replicas.size()]; live(&replica)) return &replica.server;
  return nullptr;
}

void DirectReads::send(const std::shared_ptr<Message>& message) {
  auto& connections = client_.connections();
  auto limit = kDirectWaitMax;
  for (const auto& member : message->members)
    limit = std::min(limit, (member.read->deadline - client_.loop().now()) / kDirectWaitDivisor);
  auto& request = message->request;
  request.table = message->map->name;
  request.table_uuid = message->map->table;
  request.txnseq = message->map->txnseq;
  request.deadline_ms = static_cast<uint32_t>(base::to_ms(limit));
  if (!request.heads.empty()) request.heads.resize(request.keys.size());
  auto params = wire::encode(request);
  if (connections.guards_redis_values() && !connections.allows_stored_reads()) wire::decline_stored(params);
  ++client_.counts_.attempts;
  const rpc::CallOptions options{.timeout = limit, .read_only = true, .abandon = rpc::Abandon::always};
  connections.call(message->server, {kRpc.txn_get, std::move(params), options},
                   [this, message](const base::Result<std::string_view>& result) { receive(*message, result); });
}

void DirectReads::receive(const Message& message, const base::Result<std::string_view>& result) {
  auto decoded = result ? wire::decode<model::TxnGetReply>(*result) : base::fail(result.error());
  if (decoded && decoded->records.size() != message.keys.size())
    decoded = base::fail(base::Code::malformed, "the reply does not have a record for each key");
  if (!decoded) note_failure(message, decoded.error());
  // What the client remembers of partitions must belong to its current map.
  if (!decoded || client_.map_in_hand(message.map->name) != message.map) {
    for (const auto& member : message.members) coordinate(*member.read);
    return;
  }
  const auto positions = note_partitions(message, *decoded);
  const auto alive = lifetime_.token();
  size_t next = 0;
  for (const auto& [read, end] : message.members) {
    for (size_t i = std::exchange(next, end); i < end && read->done; i++) {
      const auto [op, part] = message.keys[i];
      if (positions[part] != nullptr)
        read->machine.add(op, decoded->records[i], message.parts[part].seen, *positions[part],
                          decoded->expired_by.value_or(0));
      else
        coordinate(*read);
    }
    if (!read->done) continue;
    switch (read->machine.message_ended()) {
      case DirectRead::Next::wait: break;
      case DirectRead::Next::read_again: enqueue(read); break;
      case DirectRead::Next::reply: reply(*read); break;
      case DirectRead::Next::coordinate: coordinate(*read); break;
    }
    if (!alive) return;
  }
}

void DirectReads::note_failure(const Message& message, const base::Error& error) {
  const auto now = client_.loop().now();
  ++client_.counts_.errors[std::string(base::code_name(error.code))];
  if (error.code == base::Code::overloaded) {
    // Requests to a coordinator back off, and asking twice would only add to the load.
    paused_until_ = now + std::max<base::Duration>(kOverloadPauseMin, std::chrono::milliseconds(error.retry_after_ms));
    return;
  }
  client_.refresh_in_background(message.map->name);
  if (error.code != base::Code::unavailable && error.code != base::Code::outcome_unknown) return;
  client_.health_.failed(message.server, now);
  for (const auto& part : message.parts) note_miss(part.partition, message.server);
}

// Returns the position of each part, or null if the server has not read it.
std::vector<const model::TxnPosition*> DirectReads::note_partitions(const Message& message,
                                                                    const model::TxnGetReply& reply) {
  std::vector<const model::TxnPosition*> positions(message.parts.size());
  auto& gaps = client_.tables_[message.map->name].gaps;
  auto position = reply.positions.begin();
  auto leader = reply.leaders.begin();
  for (size_t i = 0; i < positions.size(); i++) {
    const auto& partition = message.parts[i].partition;
    if (position != reply.positions.end() && position->partition == partition) {
      positions[i] = &*position++;
      seen_.add(*positions[i]);
      gaps.open(partition);
      client_.leaders_[partition] = message.server;
    } else if (leader != reply.leaders.end() && leader->partition == partition) {
      client_.leaders_[partition] = (leader++)->server;
    } else {
      note_miss(partition, message.server);
    }
  }
  client_.health_.answered(message.server);
  if (reply.txnseq > message.map->txnseq) client_.refresh_in_background(message.map->name);
  return positions;
}

// The next read of the partition asks another replica.
void DirectReads::note_miss(const model::PartitionId& partition, const model::ServerId& server) {
  if (const auto known = client_.leaders_.find(partition); known != client_.leaders_.end() && known->second == server)
    client_.leaders_.erase(known);
  if (misses_.size() >= kMissesMax) misses_.clear();
  misses_[partition]++;
}

void DirectReads::reply(Read& read) {
  auto result = read.machine.take_reply();
  for (const auto& value : result.values) client_.saw(value.version);
  keys_ -= read.ops.size();
  ++client_.counts_.requests;
  ++client_.counts_.direct_reads;
  if (read.options.returned_ops) *read.options.returned_ops = std::move(read.ops);
  const Cancellation::Scope scope(read.cancellation);
  std::exchange(read.done, nullptr)(std::move(result));
}

void DirectReads::coordinate(Read& read) {
  if (!read.done) return;
  keys_ -= read.ops.size();
  ++client_.counts_.direct_read_fallbacks;
  read.options.timeout = std::max<base::Duration>(read.deadline - client_.loop().now(), std::chrono::milliseconds(1));
  const Cancellation::Scope scope(read.cancellation);
  const RetryScope retries(read.retry_check);
  coordinate_txn(client_, std::move(read.ops), read.options, std::exchange(read.done, nullptr));
}

}  // namespace cantle::client

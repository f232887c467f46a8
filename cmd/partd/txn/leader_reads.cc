#include "cmd/partd/txn/leader_reads.h"

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <memory>
#include <string>
#include <vector>

#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/txn/logic/key_read.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/limit_messages.h"
#include "lib/common/model/space/point.h"
#include "lib/common/wire/request_peek.h"
#include "lib/common/wire/txn_get.h"

namespace cantle::partd::txn {

using base::Code;

namespace {

base::Status check_txn_get(const model::TxnGetRequest& request, const model::Metadata* map) {
  const size_t count = request.keys.size();
  if (count == 0 || count > model::kTxnGetKeysMax || (!request.heads.empty() && request.heads.size() != count))
    return base::fail(Code::invalid, "txn.get takes 1 to " + std::to_string(model::kTxnGetKeysMax) +
                                         " keys, and either no heads or one for each key");
  if (map == nullptr || map->dropped)
    return base::fail(Code::no_such_table, "this server has no map of such a quorum table; use the method txn");
  if (request.table_uuid.value_or(map->table) != map->table)
    return base::fail(Code::stale_route, "table " + map->name + " was created again");
  // A message can hold many reads, and a read can take several messages.
  if (model::number_option(*map, model::kMaxRateOption) != 0)
    return base::fail(Code::invalid,
                      "table " + map->name + " has max_rate, which counts each read; use the method txn");
  const auto dimensions = model::dimensions(map->keyspace);
  for (const auto key : request.keys) {
    TRY(wire::check_key(key));
    if (dimensions != 0) TRY(model::check_point_key(dimensions, key));
  }
  return base::ok();
}

}  // namespace

struct LeaderReads::Part {
  const quorum::Replica* replica = nullptr;  // null unless this server may read the partition
  const proto::quorum::Judge* judge = nullptr;
  model::Epoch epoch{};
  absl::InlinedVector<std::string_view, 8> keys{};
};

struct LeaderReads::Plan {
  struct Key {
    std::string routing_key;
    size_t part = 0;
  };
  std::vector<Key> keys;
  std::vector<Part> parts;
  model::TxnGetReply reply;  // without the records
};

void LeaderReads::report(model::StatusReply& reply) const {
  reply.counts.push_back({"txn_get_keys", keys_});
  reply.counts.push_back({"txn_get_unanswered", unanswered_});
}

void LeaderReads::serve(std::string_view params, const rpc::Responder& responder, bool loaded) {
  const auto request = wire::decode<model::TxnGetRequest>(params);
  if (!request) return responder.fail(request.error());
  const auto* map = quorum_.tables.map_of(request->table);
  if (const auto valid = check_txn_get(*request, map); !valid) return responder.fail(valid.error());
  const auto plan = divide(*request, *map);
  if (!loaded && waits_for_disk(plan, params, responder)) return;
  answer(*request, plan, !wire::wants_stored(params, request->table_uuid.has_value()), responder);
}

LeaderReads::Plan LeaderReads::divide(const model::TxnGetRequest& request, const model::Metadata& map) const {
  const auto& mapping = model::key_mapping(map);
  const size_t parts_max = std::min(request.keys.size(), map.partitions.size());
  Plan plan;
  plan.reply.txnseq = map.txnseq;
  plan.keys.reserve(request.keys.size());  // the parts refer to them
  plan.parts.reserve(parts_max);
  absl::flat_hash_map<const model::Partition*, size_t> known(parts_max);
  for (const auto user_key : request.keys) {
    auto& key = plan.keys.emplace_back(Plan::Key{mapping.routing_key(user_key)});
    const auto [entry, is_new] = known.try_emplace(map.find(key.routing_key), plan.parts.size());
    if (is_new) plan.parts.push_back(find_part(request, key.routing_key, plan));
    key.part = entry->second;
    plan.parts[key.part].keys.emplace_back(key.routing_key);
  }
  return plan;
}

// Also lists the partition in the reply.
LeaderReads::Part LeaderReads::find_part(const model::TxnGetRequest& request, std::string_view key, Plan& plan) const {
  const auto where = quorum_.tables.where(request.table, key, request.txnseq);
  const auto* r =
      where.kind == proto::quorum_tables::Where::Kind::here ? quorum_.replicas.find(where.partition->id) : nullptr;
  if (r == nullptr) return {};
  auto may = r->machine->may_write();
  if (may) may = quorum_.reads.may_read(*r, loop_.now());
  if (may) may = quorum_.reads.require_instant(*r);
  const auto epoch = r->machine->election().leads();
  if (may && epoch) {
    const auto& judge = quorum_.writes.judge(*r);
    plan.reply.positions.push_back({r->partition, *epoch, judge.shown()});
    return {r, &judge, *epoch};
  }
  if (!may && may.error().code == Code::not_leader && !may.error().detail.empty())
    plan.reply.leaders.push_back({r->partition, {may.error().detail}});
  return {};
}

bool LeaderReads::waits_for_disk(const Plan& plan, std::string_view params, const rpc::Responder& responder) {
  struct Waiting {
    std::string params;
    size_t loads = 0;
  };
  std::shared_ptr<Waiting> waiting;
  for (const auto& part : plan.parts) {
    if (part.replica == nullptr) continue;
    const auto& partition = part.replica->partition;
    engine_.readers().prefetch(partition, part.keys);
    std::vector<std::string_view> cold;
    for (const auto key : part.keys)
      if (engine_.readers().needs_disk(partition, key)) cold.push_back(key);
    if (cold.empty()) continue;
    if (!waiting) waiting = std::make_shared<Waiting>(Waiting{std::string(params)});
    waiting->loads++;
    engine_.loader().load(partition, cold, lifetime_.guard([this, waiting, responder] {
      if (--waiting->loads == 0) serve(waiting->params, responder, true);
    }));
  }
  return waiting != nullptr;
}

void LeaderReads::answer(const model::TxnGetRequest& request, const Plan& plan, bool guarded,
                         const rpc::Responder& responder) {
  using State = model::TxnGetRecord::State;
  constexpr size_t kTypicalRecordBytes = 160;
  const auto now = quorum_.hooks.expiry_time();
  std::string encoded;
  encoded.reserve(plan.keys.size() * kTypicalRecordBytes);
  wire::BufferedWriter out(encoded);
  out.map(5);
  out.str("records");
  out.array(plan.keys.size());
  size_t bytes = 0, unanswered = 0;
  for (size_t i = 0; i < plan.keys.size(); i++) {
    const auto& part = plan.parts[plan.keys[i].part];
    model::TxnGetRecord record;
    if (part.judge != nullptr && bytes <= model::kTxnGetBytesMax)
      record = proto::txn::read_key(*part.judge, part.epoch, plan.keys[i].routing_key, now, guarded);
    if (!request.heads.empty()) record.value = record.value.substr(0, request.heads[i].value_or(UINT32_MAX));
    bytes += record.value.size();
    if (bytes > model::kTxnGetBytesMax) record = {};
    unanswered += record.state == State::unanswered || record.state == State::locked ? 1 : 0;
    put(out, record);
  }
  out.str("positions");
  wire::put(out, plan.reply.positions);
  out.str("leaders");
  wire::put(out, plan.reply.leaders);
  out.str("txnseq");
  wire::put(out, plan.reply.txnseq);
  out.str("expired_by");
  out.uint(now);
  out.flush();

  const auto read_at = loop_.refresh_now();
  for (const auto& part : plan.parts)
    if (part.replica != nullptr)
      if (const auto may = part.replica->machine->may_read(read_at); !may) return responder.fail(may.error());
  if (const auto room = quorum_.hooks.values->admit_reply(encoded.size()); !room) return responder.fail(room.error());
  keys_ += plan.keys.size();
  unanswered_ += unanswered;
  if (!plan.reply.positions.empty()) responder.set_partition(plan.reply.positions.front().partition);
  responder.ok(encoded);
}

}  // namespace cantle::partd::txn

#include "cmd/partd/txn/peer_calls.h"

#include <algorithm>
#include <map>

#include "cmd/partd/engine/log/txn_entries.h"
#include "lib/wire/codec.h"
#include "lib/wire/frame.h"

namespace cantle::partd::txn {

using base::Code;

namespace {

// A partition may confirm or deny only what is in its own range.
std::vector<std::string_view> keys_of(std::string_view method, const model::TxnPartRequest& request) {
  std::vector<std::string_view> keys;
  if (method == kStatus) {
    keys.emplace_back(request.home.key);
  } else if (method == kResolve) {
    for (const auto& lock : request.locks) keys.emplace_back(lock.key);
  } else {
    for (const auto& op : request.ops) keys.emplace_back(model::routed_key(op));
  }
  return keys;
}

bool checks_ranges(std::string_view method, const model::TxnPartRequest& request) {
  return method == kRead && std::ranges::all_of(request.ops, model::is_range_check);
}

// Whatever passes fits in a record and a block.
bool within_limits(std::string_view method, const model::TxnPartRequest& request) {
  const auto keys = keys_of(method, request);
  const auto bad_key = [](std::string_view key) { return key.empty() || key.size() > model::kRoutingKeyMax; };
  const auto bad_value = [](const model::TxnOp& op) { return op.value.size() > model::kValueMax; };
  return !keys.empty() && request.locks.size() <= model::kTxnKeysMax &&
         (checks_ranges(method, request) || std::ranges::none_of(keys, bad_key)) &&
         std::ranges::none_of(request.ops, bad_value) &&
         (method != kPrepare || (!bad_key(request.home.key) && model::validate_table_name(request.home.table)));
}

}  // namespace

void PeerCalls::call(std::string_view method, model::TxnPartRequest request, base::Duration timeout, PartDone done) {
  const auto map = quorum_.tables.installed(request.table);
  if (!map || map->dropped || map->table != request.table_uuid) return check_dropped(request, std::move(done));
  request.txnseq = map->txnseq;
  request.deadline_ms = static_cast<uint32_t>(std::max<int64_t>(1, base::to_ms(timeout)));
  const auto replied = lifetime_.guard(
      [this, table = request.table, done = std::move(done)](const base::Result<std::string_view>& bytes) {
        auto reply = bytes ? wire::decode<model::TxnPartReply>(*bytes) : base::fail(bytes.error());
        // Only check_dropped() can tell that a table is gone.
        if (!reply && reply.error().code == Code::no_such_table) reply.error().code = Code::unavailable;
        loop_.defer(lifetime_.guard([this, table = table, done = done, reply = std::move(reply)]() mutable {
          if (!reply && reply.error().code == Code::stale_route) maps_.hint(table, {reply.error().txnseq});
          done(std::move(reply));
        }));
      });
  const auto params = wire::encode(request);
  const auto responder = rpc::Responder::local_with_result(replied);
  const auto* partition = map->find(keys_of(method, request).front());
  const quorum::ClientCall relayed{method, params, map->txnseq, true, std::chrono::milliseconds(request.deadline_ms)};
  if (partition == nullptr || !quorum_.router.relay(*partition, relayed, responder)) serve(method, params, responder);
}

void PeerCalls::check_dropped(const model::TxnPartRequest& request, PartDone done) {
  quorum_.hooks.read_map(request.table, lifetime_.guard([this, table = request.table, uuid = request.table_uuid,
                                                         done = std::move(done)](const auto& map) {
    const bool dropped = map ? (*map)->dropped || (*map)->table != uuid : map.error().code == Code::no_such_table;
    loop_.defer(lifetime_.guard([table, done, dropped] {
      done(dropped ? base::fail(Code::no_such_table, "table " + table + " was dropped")
                   : base::fail(Code::unavailable, "the server has no partition map of table " + table + " yet"));
    }));
  }));
}

void PeerCalls::resolve(const model::AttemptId& attempt, const std::vector<model::TxnKey>& locks, bool commit,
                        std::function<void(std::vector<model::TxnKey>)> done) {
  std::map<std::pair<model::TableUuid, model::PartitionId>, std::vector<model::TxnKey>> parts;
  for (const auto& lock : locks) {
    const auto map = quorum_.tables.installed(lock.table);
    const auto* partition = map && !map->dropped ? map->find(lock.key) : nullptr;
    parts[{lock.table_uuid, partition != nullptr ? partition->id : model::PartitionId{}}].push_back(lock);
  }
  struct Round {
    size_t awaited = 0;
    std::function<void(std::vector<model::TxnKey>)> done;
    std::vector<model::TxnKey> left{};
  };
  const auto round = std::make_shared<Round>(Round{parts.size(), std::move(done)});
  for (const auto& [id, part] : parts) {
    model::TxnPartRequest request{part.front().table, id.first};
    request.attempt = attempt;
    request.locks = part;
    request.commit = commit;
    call(kResolve, std::move(request), kPeerCallMost, [round, sent = part](const auto& reply) {
      if (!reply && reply.error().code != Code::no_such_table)
        round->left.insert(round->left.end(), sent.begin(), sent.end());
      if (--round->awaited == 0 && round->done) round->done(std::move(round->left));
    });
  }
}

void PeerCalls::serve(std::string_view method, std::string_view params, const rpc::Responder& responder, bool parked) {
  auto request = wire::decode<model::TxnPartRequest>(params);
  if (!request) return responder.fail(request.error());
  if (!within_limits(method, *request))
    return responder.fail({Code::malformed, std::string(method) + " has no keys, or exceeds a limit"});
  const base::Duration timeout = std::chrono::milliseconds(std::min(request->deadline_ms, model::kDeadlineMaxMs));
  const auto map = quorum_.tables.installed(request->table);
  if (map && map->table != request->table_uuid)
    return responder.fail({Code::unavailable, "the servers have different tables named " + map->name});
  if ((!map || request->txnseq > map->txnseq) && !parked)
    return parked_.park(
        request->table, request->txnseq, loop_.now() + timeout, params.size(),
        [this, name = std::string(method), kept = std::string(params), responder] {
          serve(name, kept, responder, true);
        },
        [responder] {
          responder.fail({Code::unavailable, "timed out waiting for the partition map"});
        });
  const auto keys = keys_of(method, *request);
  const auto where = quorum_.tables.where(request->table, keys.front(), request->txnseq);
  const quorum::ClientCall routed{method, params, where.txnseq, request->hop, timeout};
  const auto* r = quorum_.router.route(where, routed, responder);
  if (r == nullptr) return;
  if (!std::ranges::all_of(keys, [&](std::string_view key) { return where.partition->interval.contains(key); })) {
    base::Error stale(Code::stale_route, "the keys are in different partitions");
    stale.txnseq = where.txnseq.value;
    return responder.fail(stale);
  }
  if (const auto may = r->machine->may_write(); !may)
    return quorum_.router.not_leader(r->partition, may.error(), routed, responder);
  responder.set_partition(r->partition);
  if (method == kStatus) return serve_status(*r, *request, responder);
  if (request->release == true && request->reservation) {
    const auto partition = r->partition;
    quorum_.waits.reservations().release(partition, request->reservation->id);
    quorum_.waits.wake(partition, loop_.now());
    return responder.ok(wire::encode(model::TxnPartReply{}));
  }
  Job job{method == kPrepare ? Action::prepare : method == kResolve ? Action::resolve : Action::read, r->assignment};
  job.request = std::move(*request);
  job.deadline = loop_.now() + timeout;
  job.done = [responder](const base::Result<model::TxnPartReply>& reply) {
    constexpr size_t kFrameHeaderRoom = 1024;
    if (!reply) return responder.fail(reply.error());
    const auto bytes = wire::encode(*reply);
    if (bytes.size() + kFrameHeaderRoom <= wire::kFrameMax) return responder.ok(bytes);
    responder.fail({Code::too_large, "the keys and values read exceed the message limit; divide the transaction"});
  };
  if (checks_ranges(method, job.request)) return ranges_.run(*map, std::move(job));
  participant_.run(std::move(job));
}

void PeerCalls::serve_status(const quorum::Replica& r, const model::TxnPartRequest& request,
                             const rpc::Responder& responder) {
  if (const auto may = quorum_.reads.may_read(r, loop_.refresh_now()); !may) return responder.fail(may.error());
  const auto* decision = engine_.txn_entries().decision(r.partition, request.home.key, request.attempt);
  responder.ok(wire::encode(
      proto::txn::status(quorum_.writes.judge(r), request, attempts_.contains(request.attempt), decision)));
}

}  // namespace cantle::partd::txn

#include "cmd/partd/txn/part_server.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "cmd/partd/engine/log/txn_entries.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/frame.h"

namespace cantle::partd::txn {

using base::Code;

namespace {

// False without keys.
template <class Test>
bool all_keys(std::string_view method, const model::TxnPartRequest& request, const Test& test) {
  if (method == kStatus) return test(request.home.key);
  if (method == kResolve)
    return !request.locks.empty() && std::ranges::all_of(request.locks, test, &model::TxnKey::key);
  return !request.ops.empty() && std::ranges::all_of(request.ops, test, model::routed_key);
}

// A partition may confirm or deny only what is in its own range.
bool has_all_keys(const model::Partition& partition, std::string_view method, const model::TxnPartRequest& request) {
  for (const auto& lock : request.locks)
    if (model::is_span(lock) && !partition.interval.contains(model::Interval{lock.key, lock.end})) return false;
  return all_keys(method, request, [&](std::string_view key) { return partition.interval.contains(key); });
}

bool checks_ranges(std::string_view method, const model::TxnPartRequest& request) {
  return method == kRead && !request.ops.empty() && std::ranges::all_of(request.ops, model::is_range_check);
}

// Whatever passes fits in a record and a block.
base::Status check_part(std::string_view method, const model::TxnPartRequest& request) {
  const auto good_key = [](std::string_view key) { return !key.empty() && key.size() <= model::kRoutingKeyMax; };
  const auto bad_value = [](const model::TxnOp& op) { return op.value.size() > model::kValueMax; };
  if (request.locks.size() <= model::kTxnKeysMax &&
      (checks_ranges(method, request) || all_keys(method, request, good_key)) &&
      std::ranges::none_of(request.ops, bad_value) &&
      (method != kPrepare || (good_key(request.home.key) && model::validate_table_name(request.home.table))))
    return base::ok();
  return base::fail(Code::malformed, std::string(method) + " has no keys, or exceeds a limit");
}

base::Duration part_timeout(const model::TxnPartRequest& request) {
  return std::chrono::milliseconds(std::min(request.deadline_ms, model::kDeadlineMaxMs));
}

void answer_within_frame(const rpc::Responder& responder, std::string_view bytes) {
  constexpr size_t kFrameHeaderRoom = 1024;
  if (bytes.size() + kFrameHeaderRoom <= wire::kFrameMax) return responder.ok(bytes);
  responder.fail({Code::too_large, "the keys and values read exceed the message limit; divide the transaction"});
}

// Answers a batch once each part has been added or skipped.
class BatchAnswer {
 public:
  BatchAnswer(rpc::Responder responder, size_t parts) : responder_(std::move(responder)), awaited_(parts) {
    reply_.parts.resize(parts);
  }

  void add(size_t index, base::Result<model::TxnPartReply> part) {
    if (part)
      keep(index, std::move(*part));
    else
      reply_.parts[index].error = wire::encode_error(part.error());
    skip();
  }
  void skip() {
    if (--awaited_ == 0) answer_within_frame(responder_, wire::encode(reply_));
  }
  ValueBudget::Hold* values() { return &values_; }

 private:
  void keep(size_t index, model::TxnPartReply part) {
    value_bytes_ += value_bytes(part);
    if (value_bytes_ > model::kTxnReadBytesMax && part.locks.empty()) return;
    for (auto& lock : part.locks) {
      lock.table.clear();
      lock.table_uuid = {};
    }
    reply_.parts[index].reply = std::move(part);
  }

  rpc::Responder responder_;
  size_t awaited_, value_bytes_ = 0;
  model::TxnBatchReply reply_;
  ValueBudget::Hold values_;
};

}  // namespace

std::string_view first_key(std::string_view method, const model::TxnPartRequest& request) {
  if (method == kStatus) return request.home.key;
  if (method == kResolve) return request.locks.front().key;
  return model::routed_key(request.ops.front());
}

void swap_part(model::TxnPartRequest& request, model::TxnPart& part) {
  request.ops.swap(part.ops);
  request.locks.swap(part.locks);
  request.since.swap(part.since);
}

void PartServer::serve(std::string_view method, std::string_view params, const rpc::Responder& responder, bool parked) {
  auto request = wire::decode<model::TxnPartRequest>(params);
  if (!request) return responder.fail(request.error());
  if (request->parts) return serve_batch(method, std::move(*request), responder);
  if (const auto valid = check_part(method, *request); !valid) return responder.fail(valid.error());
  const auto timeout = part_timeout(*request);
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
  const auto where = quorum_.tables.where(request->table, first_key(method, *request), request->txnseq);
  const quorum::ClientCall routed{method, params, where.txnseq, request->hop, timeout};
  const auto* r = quorum_.router.route(where, routed, responder);
  if (r == nullptr) return;
  if (!has_all_keys(*where.partition, method, *request)) {
    base::Error stale(Code::stale_route, "the keys are in different partitions");
    stale.txnseq = where.txnseq.value;
    return responder.fail(stale);
  }
  if (const auto may = r->machine->may_write(); !may)
    return quorum_.router.not_leader(r->partition, may.error(), routed, responder);
  responder.set_partition(r->partition);
  run(method, *r, std::move(*request), [responder](const base::Result<model::TxnPartReply>& reply) {
    reply ? answer_within_frame(responder, wire::encode(*reply)) : responder.fail(reply.error());
  });
}

void PartServer::serve_batch(std::string_view method, model::TxnPartRequest shared, const rpc::Responder& responder) {
  auto parts = *std::exchange(shared.parts, std::nullopt);
  if (parts.empty() || !shared.ops.empty() || !shared.locks.empty())
    return responder.fail({Code::malformed, std::string(method) + " has no parts, or keys outside its parts"});
  const auto answer = std::make_shared<BatchAnswer>(responder, parts.size());
  for (size_t index = 0; index < parts.size(); index++) {
    auto request = shared;
    swap_part(request, parts[index]);
    if (const auto valid = check_part(method, request); !valid)
      answer->add(index, base::fail(valid.error()));
    else if (const auto* r = find_led(method, request))
      run(method, *r, std::move(request), std::bind_front(&BatchAnswer::add, answer, index), answer->values());
    else
      answer->skip();
  }
}

const quorum::Replica* PartServer::find_led(std::string_view method, const model::TxnPartRequest& request) const {
  const auto where = quorum_.tables.where(request.table, first_key(method, request), request.txnseq);
  if (where.kind != proto::quorum_tables::Where::Kind::here || !has_all_keys(*where.partition, method, request))
    return nullptr;
  const auto* r = quorum_.replicas.find(where.partition->id);
  return r != nullptr && r->table == request.table_uuid && r->machine->may_write() ? r : nullptr;
}

void PartServer::run(std::string_view method, const quorum::Replica& led, model::TxnPartRequest request, PartDone done,
                     ValueBudget::Hold* values) {
  const auto partition = led.partition;
  if (request.yield) {
    yield(method, partition, request.attempt);
    return done(model::TxnPartReply{.pending = true});
  }
  if (method == kStatus) return done(status(led, request));
  if (const auto& held = request.reservation; held && request.renew)
    quorum_.waits.reservations().extend(
        partition, held->id, loop_.now() + proto::quorum::hold_time(*held, led.machine->commit_allowance(loop_.now())));
  if (request.release == true && request.reservation) {
    if (!request.renew) quorum_.waits.reservations().release(partition, request.reservation->id);
    quorum_.waits.wake(partition, loop_.now());
    return done(model::TxnPartReply{});
  }
  if (request.expired_by != 0) quorum_.hooks.raise_expiry_floor(request.expired_by);
  const auto action = method == kPrepare ? Action::prepare : method == kResolve ? Action::resolve : Action::read;
  Job job{action, led.assignment, std::nullopt, std::move(request)};
  job.deadline = loop_.now() + part_timeout(job.request);
  job.done = std::move(done);
  job.values = values;
  if (checks_ranges(method, job.request)) return ranges_.run(*quorum_.tables.installed(led.name), std::move(job));
  participant_.run(std::move(job));
}

base::Result<model::TxnPartReply> PartServer::status(const quorum::Replica& r, const model::TxnPartRequest& request) {
  TRY(quorum_.reads.may_read(r, loop_.refresh_now()));
  const auto* decision = engine_.txn_entries().decision(r.partition, request.home.key, request.attempt);
  return proto::txn::status(quorum_.writes.judge(r), request, attempts_.contains(request.attempt), decision);
}

// A waiter tells the attempt's coordinator with txn.status, which tells its participants with txn.read.
void PartServer::yield(std::string_view method, const model::PartitionId& partition, const model::AttemptId& attempt) {
  if (method != kStatus) return participant_.stop_queueing(partition, attempt);
  if (const auto found = attempts_.find(attempt); found != attempts_.end() && found->second) found->second();
}

}  // namespace cantle::partd::txn

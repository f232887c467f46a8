#include "cmd/partd/txn/coordinators.h"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include "cmd/partd/requests/principal.h"
#include "cmd/partd/requests/redis_checks.h"
#include "cmd/partd/txn/chunk_sender.h"
#include "lib/common/base/backoff.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/reserved_keys.h"
#include "lib/common/model/space/point.h"
#include "lib/common/model/txn_failure.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"
#include "lib/common/wire/series_check.h"

namespace cantle::partd::txn {

using base::Code;
using proto::txn::Step;

namespace {

constexpr uint32_t kTxnRetryMs = 20, kReserveRetryMs = 100;
constexpr base::Duration kResolvePoll = std::chrono::milliseconds(5);
constexpr size_t kWaitedForAll = SIZE_MAX;  // for the tables, and for the map version of the client

bool takes_reservation(const model::TxnRequest& request) {
  return request.reservation && request.reservation->hold_ms != 0;
}

// A read that may have to wait for older reservations. Renewals and checks come from runs that already hold theirs.
bool joins_queue(const model::TxnRequest& request) {
  return takes_reservation(request) && request.renew != true &&
         std::ranges::none_of(request.ops, model::is_check, &model::TxnOp::op);
}

base::Status check_txn_request(const model::TxnRequest& request) {
  TRY(model::check_txn(request.ops));
  TRY(wire::check_series(request.client.value_or(0), request.series.value_or(0), request.series_low.value_or(0)));
  if (request.reservation) TRY(proto::quorum::check_reservation(*request.reservation));
  if (takes_reservation(request) && std::ranges::any_of(request.ops, model::is_write, &model::TxnOp::op))
    return base::fail(Code::invalid, "a transaction with writes ends its reservation; set hold_ms to 0");
  const auto is_get = [](const model::TxnOp& op) { return op.op == model::TxnOpKind::get; };
  if (request.partial == true && (request.reservation || !std::ranges::all_of(request.ops, is_get)))
    return base::fail(Code::invalid, "a partial read takes only gets, and no reservation");
  return base::ok();
}

base::Status check_piece(const model::TxnRequest& request) {
  if (request.piece->upload.none() || request.piece->index >= request.piece->count)
    return base::fail(Code::invalid, "a piece needs an upload ID, and an index below its count");
  if (takes_reservation(request) || request.partial == true)
    return base::fail(Code::invalid, "a large transaction takes neither partial nor a reservation's hold_ms");
  return check_txn_request(request);
}

base::Status bind_table(const model::Metadata& map, std::span<model::TxnOp> ops) {
  const auto& mapping = model::key_mapping(map);
  const auto dimensions = model::dimensions(map.keyspace);
  const auto default_ttl_ms = model::default_ttl_ms(map);
  wire::WriteRequest named;
  const bool may_write_reserved = ops.front().table_uuid.has_value();  // as for other writes
  for (auto& op : ops) {
    if (!may_write_reserved && model::is_write(op.op) && op.op != model::TxnOpKind::del)
      TRY(model::check_not_reserved(op.key));
    named.table_uuid = op.table_uuid.value_or(model::TableUuid{});
    if (op.table_uuid || &op == ops.data()) TRY(wire::check_table(named, map));
    if (map.replication != model::Replication::quorum)
      return base::fail(Code::invalid, "transactions are for quorum tables, and " + op.table + " is a push table");
    op.table_uuid = map.table;
    if (model::is_range_check(op)) continue;
    if (dimensions != 0) TRY(model::check_point_key(dimensions, op.key));
    if (!mapping.is_identity()) op.key = mapping.routing_key(op.key);
    if (!op.ttl_ms && model::is_write(op.op)) op.ttl_ms = default_ttl_ms;
  }
  return base::ok();
}

// The time from which all TTLs of an attempt count.
base::Result<base::WallMs> ttl_base(const std::vector<model::TxnOp>& ops, const QuorumHooks& hooks) {
  const auto op = std::ranges::find_if(ops, has_relative_ttl);
  if (op == ops.end()) return 0;
  wire::WriteRequest write;
  write.ops.push_back({model::Op::put, op->key, {}});
  write.ttl_ms = op->ttl_ms;
  TRY(hooks.check_ttl(write));
  return hooks.expiry_time();
}

base::Duration timeout_of(const model::TxnRequest& request) {
  wire::RequestCommon common;
  common.deadline_ms = request.deadline_ms;
  return common.deadline();
}

// Under a fixed limit, every attempt could time out on slow servers or links. The home knows only its own speed, but a
// client raises its timeout after each attempt that was too short.
base::Duration part_time_limit(const model::TxnRequest& request, size_t request_bytes, base::Duration allowance) {
  constexpr size_t kBytesPerMs = 100;
  const auto transfer = std::chrono::milliseconds(request_bytes / kBytesPerMs);
  return std::max(kPeerCallMost + transfer + (proto::quorum::kCommitsPerLock + 1) * allowance, timeout_of(request) / 2);
}

bool may_last_long(const base::Error& error) {
  return (error.code == Code::unavailable && error.detail != kPausedForMark) || error.code == Code::no_quorum ||
         (error.code == Code::not_leader && error.detail.empty());
}

}  // namespace

struct Coordinators::Request {
  Request(std::shared_ptr<Load> counted, std::string_view encoded) : load(std::move(counted)), params(encoded) {
    load->requests++;
    load->bytes += params.size();
  }
  ~Request() {
    load->requests--;
    if (reserving) load->reserving--;
    load->bytes -= params.size();
  }
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  std::shared_ptr<Load> load;
  std::string params;
  model::TxnRequest txn;  // with routing keys, table UUIDs and default TTLs
  rpc::Responder responder;
  base::Instant deadline{};
  base::WallMs started_ms = 0;
  uint32_t conflicts = 0;
  bool reserving = false;  // counted in Load::reserving
  bool guarded = false;    // see TxnPartRequest
  proto::quorum::Claim claim;
  std::shared_ptr<Upload> upload;  // of a large transaction; `txn` then has only the operations on its home key
  size_t releases = 0;             // of a large transaction's locks, in progress
};

struct Coordinators::Attempt {
  RequestPtr request;
  model::AttemptId id;
  model::AssignmentId home;
  model::Epoch epoch;
  base::WallMs ttl_from;
  base::Duration part_limit;
  proto::txn::Coordinator machine;
  ValueBudget::Hold values{};  // in the replies of its parts

  const model::TxnOp& first_op(size_t index) const { return request->txn.ops[machine.part(index).front()]; }
  void recall_positions(size_t parts, const proto::txn::SeenPositions& seen, const QuorumRequests& quorum) {
    std::vector<model::TxnPosition> positions(parts);
    for (size_t index = 0; index < parts; index++) {
      const auto map = quorum.tables.installed(first_op(index).table);
      if (const auto* partition = map ? map->find(first_op(index).key) : nullptr)
        positions[index] = seen.find(partition->id);
    }
    machine.set_seen(std::move(positions));
  }
  // A request with just enough to reach the part's leader.
  model::TxnPartRequest address(size_t index) const {
    const auto& op = first_op(index);
    model::TxnPartRequest part{.table = op.table, .table_uuid = *op.table_uuid, .attempt = id};
    part.ops.push_back({.op = op.op, .key = op.key, .stamp = op.stamp});
    return part;
  }
  // Without a table and operations.
  model::TxnPartRequest common_for(const proto::txn::Send& step) const {
    const auto& ops = request->txn.ops;
    model::TxnPartRequest part;
    part.large = request->upload != nullptr;
    part.renew = request->txn.renew == true && takes_reservation(request->txn);
    part.guarded = request->guarded;
    part.attempt = id;
    part.started_ms = request->started_ms;
    part.holds_locks = step.holds_locks;
    part.stamps_only = step.step == Step::read_again;
    part.reservation = request->txn.reservation;
    part.partial = request->txn.partial == true;
    part.since = step.since;
    part.expired_by = step.expired_by;
    part.queues = machine.queues();
    if (const auto& op = model::txn_home(ops); step.step == Step::prepare || step.step == Step::prepare_home)
      part.home = {op.table, *op.table_uuid, op.key};
    return part;
  }
  model::TxnPartRequest request_for(const proto::txn::Send& step) const {
    auto part = common_for(step);
    part.table = first_op(step.part).table;
    part.table_uuid = *first_op(step.part).table_uuid;
    std::span<const uint32_t> indexes = machine.part(step.part);
    if (step.since) indexes = indexes.first(1);
    part.ops.reserve(indexes.size());
    for (const auto index : indexes) adapt_to_part(part.ops.emplace_back(request->txn.ops[index]), ttl_from);
    return part;
  }
};

void Coordinators::report(model::StatusReply& reply) const {
  reply.counts.push_back({"txn_committed", committed_});
  reply.counts.push_back({"txn_failed_checks", failed_checks_});
  reply.counts.push_back({"txn_conflicts", conflicts_});
}

bool Coordinators::waits_for_map(const model::TxnRequest& request, std::string_view params,
                                 const rpc::Responder& responder, size_t waited) {
  const auto deadline = parts_.loop.now() + timeout_of(request);
  const auto again = [&](size_t next) {
    return [this, kept = std::string(params), responder, next, is_piece = request.piece.has_value()] {
      receive(kept, responder, next, is_piece);
    };
  };
  for (size_t i = waited; i < request.ops.size(); i++) {
    const auto& op = request.ops[i];
    if (i > waited && op.table == request.ops[i - 1].table) continue;
    if (const auto map = parts_.tables.installed(op.table); map && !map->dropped) continue;
    parts_.parked.park_unknown(
        op.table, deadline, params.size(), again(i + 1),
        parts_.parked.fail_unknown(op.table, responder, {Code::no_such_table, "no table '" + op.table + "'"}));
    return true;
  }
  if (request.piece && request.piece->index != 0) return false;
  const auto& first = model::txn_home(request.ops);
  const auto map = parts_.tables.installed(first.table);
  if (!map || request.txnseq <= map->txnseq || first.table_uuid.value_or(map->table) != map->table) return false;
  parts_.parked.park(first.table, request.txnseq, deadline, params.size(), again(kWaitedForAll),
                     ParkedRequests::fail_late(responder));
  return true;
}

base::Status Coordinators::bind_tables(model::TxnRequest& request) const {
  for (auto op = request.ops.begin(); op != request.ops.end();) {
    const auto& table = op->table;
    const auto map = parts_.tables.installed(table);
    if (!map || map->dropped)
      return base::fail(parts_.parked.unknown_table(table, {Code::no_such_table, "no table '" + table + "'"}));
    const auto end = std::find_if(op, request.ops.end(), [&](const model::TxnOp& next) { return next.table != table; });
    TRY(bind_table(*map, {op, end}));
    op = end;
  }
  return base::ok();
}

void Coordinators::receive(std::string_view params, const rpc::Responder& responder, size_t waited, bool is_piece) {
  auto txn = wire::decode<model::TxnRequest>(params);
  if (!txn) return responder.fail(txn.error());
  if (txn->piece.has_value() != is_piece)
    return responder.fail(
        {Code::invalid, "the field 'piece' is required by the method txn.add, and not allowed in txn"});
  if (const auto valid = (is_piece ? check_piece : check_txn_request)(*txn); !valid)
    return responder.fail(valid.error());
  if (waited != kWaitedForAll && waits_for_map(*txn, params, responder, waited)) return;
  const auto guarded = check_redis_txn(*txn, params, parts_.tables);
  if (!guarded) return responder.fail(guarded.error());
  if (const auto bound = bind_tables(*txn); !bound) return responder.fail(bound.error());
  if (load_->requests >= kTxnsMax || load_->bytes + params.size() > kTxnsBytesMax) {
    base::Error full(Code::overloaded, "too many transactions in progress (limit " + std::to_string(kTxnsMax) + " or " +
                                           std::to_string(kTxnsBytesMax >> 20) + " MiB); retry later");
    full.retry_after_ms = kTxnRetryMs;
    return responder.fail(full);
  }
  const bool reserving = joins_queue(*txn);
  if (reserving && load_->reserving >= kReservingReadsMax) {
    base::Error full(Code::overloaded, "too many transactions are waiting to reserve keys (limit " +
                                           std::to_string(kReservingReadsMax) + "); lower the concurrency");
    full.retry_after_ms = kReserveRetryMs + static_cast<uint32_t>(parts_.loop.random().below(kReserveRetryMs));
    return responder.fail(full);
  }
  auto upload = is_piece ? add_piece(*txn, params, responder) : nullptr;
  if (is_piece && !upload) return;
  // Without its parameters, a request is neither forwarded nor held for a leader.
  const auto request = std::make_shared<Request>(load_, is_piece ? std::string_view() : params);
  request->upload = std::move(upload);
  request->guarded = *guarded;
  if (const auto digest = txn->client ? wire::peek_uint(params, "digest") : 0;
      proto::quorum::is_chosen_id(txn->client.value_or(0), digest))
    request->claim = proto::quorum::make_claim(principal_field(params), digest);
  request->reserving = reserving;
  if (reserving) load_->reserving++;
  request->responder = responder;
  // A little early, so that a server that forwarded the request still gets the answer.
  request->deadline = parts_.loop.now() + timeout_of(*txn) * 9 / 10;
  const auto now_ms = parts_.quorum.hooks.expiry_time();
  request->started_ms = now_ms - std::min<uint64_t>({now_ms, txn->age_ms.value_or(0), model::kSeriesAgeMaxMs});
  if (txn->reservation) request->started_ms = proto::quorum::priority_of(*txn->reservation, now_ms).started_ms;
  request->txn = std::move(*txn);
  begin_attempt(request);
}

std::shared_ptr<Upload> Coordinators::add_piece(model::TxnRequest& txn, std::string_view params,
                                                const rpc::Responder& responder) {
  if (!responder.alive()) return nullptr;  // the caller left while the piece was parked
  txn.hop = false;
  if (txn.piece->index == 0 && route_to_home(txn, params, responder) == nullptr) return nullptr;
  const auto added =
      uploads_.add(responder.caller().principal, *txn.piece, std::exchange(txn.ops, {}), parts_.loop.now());
  if (added && added->upload) {
    if (added->next == txn.piece->count) added->upload->renew_at = {};  // only now are all its tables known
    renew_reservation(txn, *added->upload);
  }
  if (!added || added->next != txn.piece->count) {
    added ? responder.ok(wire::encode(model::TxnReply{.next_piece = added->next})) : responder.fail(added.error());
    return nullptr;
  }
  if (const auto fits = check_growth(*added->upload, txn.drain == true); !fits) {
    responder.fail(fits.error());
    return nullptr;
  }
  txn.ops = std::move(added->upload->home);
  txn.txnseq = {};
  return added->upload;
}

base::Status Coordinators::check_growth(const Upload& upload, bool drains) const {
  for (const auto& [table, growth] : upload.growth)
    if (parts_.check_growth && growth.may_grow()) TRY(parts_.check_growth(table, drains));
  return base::ok();
}

const quorum::Replica* Coordinators::route_to_home(model::TxnRequest& txn, std::string_view params,
                                                   const rpc::Responder& responder) {
  const auto& quorum = parts_.quorum;
  const auto& home = model::txn_home(txn.ops);
  // Only the first attempt needs the client's map to be current.
  const auto where = quorum.tables.where(home.table, model::routed_key(home), std::exchange(txn.txnseq, {}));
  const quorum::ClientCall call{txn.piece ? model::kTxnAdd : kRpc.txn.name(), params, where.txnseq, txn.hop,
                                timeout_of(txn)};
  const auto* r = quorum.router.route(where, call, responder);
  if (r == nullptr) return nullptr;
  if (quorum.router.draining())
    responder.fail({Code::unavailable, "the server is shutting down"});
  else if (const auto may = r->machine->may_write(); !may)
    quorum.router.not_leader(r->partition, may.error(), call, responder);
  else
    return r;
  return nullptr;
}

base::Result<std::vector<std::vector<uint32_t>>> Coordinators::divide(const model::TxnRequest& request) const {
  std::vector<std::vector<uint32_t>> parts;
  std::map<model::PartitionId, size_t> index;
  std::map<model::PartitionId, std::vector<uint32_t>> ranges;
  std::shared_ptr<const model::Metadata> map;
  for (uint32_t i = 0; i < request.ops.size(); i++) {
    const auto& op = request.ops[i];
    if (!map || map->table != op.table_uuid) map = parts_.quorum.tables.installed(op.table);
    if (!map || map->dropped || map->table != op.table_uuid)
      return base::fail(Code::no_such_table, "table " + op.table + " was dropped");
    const auto* partition = map->find(model::routed_key(op));
    if (partition == nullptr) return base::fail(Code::faulted, "no partition covers the key");
    if (model::is_range_check(op)) {
      ranges[partition->id].push_back(i);
      continue;
    }
    const auto [it, is_new] = index.try_emplace(partition->id, parts.size());
    if (is_new) parts.emplace_back();
    parts[it->second].push_back(i);
  }
  for (auto& [id, checks] : ranges) parts.push_back(std::move(checks));
  return parts;
}

void Coordinators::begin_attempt(const RequestPtr& request) {
  auto& txn = request->txn;
  const auto& responder = request->responder;
  auto parts = divide(txn);
  if (!parts) return responder.fail(parts.error());
  const auto* r = route_to_home(txn, request->params, responder);
  if (r == nullptr) return;
  const auto& upload = request->upload;
  responder.set_partition(r->partition);
  const auto ttl_from = ttl_base(upload ? upload->with_ttl : txn.ops, parts_.quorum.hooks);
  if (!ttl_from) return retry(request, ttl_from.error());
  // A reserving read needs no locks to get through.
  const proto::txn::Coordinator::Options options{txn.client.value_or(0) != 0 && txn.age_ms.value_or(0) > 0,
                                                 takes_reservation(txn) ? 0 : request->conflicts, !txn.reservation,
                                                 txn.partial == true, upload && proto::txn::is_guard(txn.ops)};
  const auto part_limit = part_time_limit(txn, request->params.size(), r->machine->commit_allowance(parts_.loop.now()));
  auto machine = upload ? proto::txn::Coordinator(upload->kinds, txn.ops.size(), upload->range_checks, options)
                        : proto::txn::Coordinator(txn.ops, std::move(*parts), options);
  const auto attempt = std::make_shared<Attempt>(Attempt{request, next_attempt(request->started_ms), r->assignment,
                                                         r->machine->election().leads().value_or(model::Epoch{}),
                                                         *ttl_from, part_limit, std::move(machine)});
  if (attempt->machine.part_count() > 1) {
    auto& on_yield = parts_.attempts[attempt->id];
    if (attempt->machine.queues()) on_yield = [this, attempt] { stop_queueing(*attempt); };
  }
  perform(attempt, attempt->machine.start());
}

// The ID orders transactions that started in the same millisecond, and should do so by arrival.
model::AttemptId Coordinators::next_attempt(base::WallMs started_ms) {
  auto& bytes = last_attempt_.bytes;
  if (std::exchange(last_started_ms_, started_ms) != started_ms || last_attempt_.none() ||
      (++bytes[15] == 0 && ++bytes[14] == 0))
    last_attempt_ = model::AttemptId::draw(parts_.loop.random());
  return last_attempt_;
}

void Coordinators::perform(const AttemptPtr& attempt, proto::txn::Next next) {
  if (!next.resolve.empty()) parts_.resolver.begin(attempt->id, std::move(next.resolve));
  release_locks(*attempt, std::move(next.release));
  if (!next.sends.empty()) send(attempt, next.sends);
  if (!next.answer) return;
  parts_.attempts.erase(attempt->id);
  release_reservation(*attempt, next);
  if (auto& reply = *next.answer; reply && reply->committed && !reply->repeat && attempt->ttl_from != 0)
    reply->ttl_from_ms = attempt->ttl_from;
  if (*next.answer && std::exchange(attempt->request->upload, nullptr))
    return answer_when_resolved(attempt->request, attempt->id, std::move(**next.answer));
  next.retry ? retry(attempt->request, next.answer->error()) : answer(*attempt->request, *next.answer);
}

// One try is enough: the holder of a lock that stays asks for the attempt's status.
void Coordinators::release_locks(const Attempt& attempt, std::vector<model::TxnKey> locks) {
  if (locks.empty()) return;
  if (!attempt.request->upload) return parts_.calls.resolve(attempt.id, std::move(locks), false, nullptr);
  attempt.request->releases++;
  parts_.calls.resolve(attempt.id, std::move(locks), false,
                       [request = attempt.request](const auto&) { request->releases--; });
}

// Resolving a large transaction takes seconds, in which the client's next request could time out on its locks.
void Coordinators::answer_when_resolved(const RequestPtr& request, const model::AttemptId& attempt,
                                        model::TxnReply reply) {
  if ((request->releases == 0 && !parts_.resolver.is_busy(attempt)) ||
      parts_.loop.now() + kResolvePoll >= request->deadline)
    return answer(*request, std::move(reply));
  timers_.after(kResolvePoll, [this, request, attempt, kept = std::move(reply)]() mutable {
    answer_when_resolved(request, attempt, std::move(kept));
  });
}

// A large transaction reaches its last keys long after it has read them.
void Coordinators::renew_reservation(const model::TxnRequest& txn, Upload& upload) {
  constexpr base::Duration kEvery = std::chrono::milliseconds(500);
  if (!txn.reservation || parts_.loop.now() < upload.renew_at) return;
  upload.renew_at = parts_.loop.now() + kEvery;
  model::TxnPartRequest renewal{.reservation = txn.reservation, .release = true, .renew = true};
  renewal.reservation->hold_ms = model::kReservationMaxMs;
  tell_all_partitions(upload, renewal);
}

void Coordinators::tell_all_partitions(const Upload& upload, const model::TxnPartRequest& common) {
  std::vector<PartCall> calls;
  for (const auto& [table, uuid] : upload.tables) {
    const auto map = parts_.quorum.tables.installed(table);
    if (!map) continue;
    for (const auto& partition : map->partitions) {
      auto& part = calls.emplace_back(PartCall{common}).request;
      part.table = table;
      part.table_uuid = uuid;
      part.ops.push_back({.key = std::max(partition.interval.begin, std::string(1, '\0'))});
    }
  }
  parts_.calls.call_all(kRead, std::move(calls), kPeerCallMost);
}

// One try is enough, because a reservation lapses.
void Coordinators::release_reservation(const Attempt& attempt, const proto::txn::Next& ended) {
  const auto& txn = attempt.request->txn;
  if (!txn.reservation) return;
  const auto& outcome = *ended.answer;
  const bool goes_on = outcome ? takes_reservation(txn) : ended.retry && outcome.error().detail != model::kStuckLock;
  if (goes_on) return;
  if (const auto& upload = attempt.request->upload)
    return tell_all_partitions(*upload, {.reservation = txn.reservation, .release = true});
  std::vector<PartCall> calls;
  for (size_t index = 0; index < attempt.machine.part_count(); index++) {
    auto& part = calls.emplace_back(PartCall{attempt.address(index)}).request;
    part.reservation = txn.reservation;
    part.release = true;
  }
  parts_.calls.call_all(kRead, std::move(calls), kPeerCallMost);
}

void Coordinators::stop_queueing(Attempt& attempt) {
  std::vector<PartCall> calls;
  for (const auto index : attempt.machine.stop_queueing())
    calls.emplace_back(PartCall{attempt.address(index)}).request.yield = true;
  parts_.calls.call_all(kRead, std::move(calls), kPeerCallMost);
}

void Coordinators::send(const AttemptPtr& attempt, const std::vector<proto::txn::Send>& sends) {
  if (attempt->request->upload && sends.front().part != 0) return send_chunks(attempt, sends.front());
  if (sends.front().step == Step::read && sends.size() > 1)
    attempt->recall_positions(sends.size(), seen_, parts_.quorum);
  std::vector<PartCall> calls;
  for (const auto& each : sends) {
    if (proto::txn::at_home(each.step)) {
      run_at_home(attempt, each);
      continue;
    }
    const auto replied = [this, attempt, index = each.part](base::Result<model::TxnPartReply> reply) {
      if (!reply) locate_error(reply.error(), attempt->first_op(index), parts_.quorum);
      if (reply && reply->position) seen_.add(*reply->position);
      perform(attempt, attempt->machine.replied(index, std::move(reply)));
    };
    calls.reserve(sends.size());
    calls.push_back({attempt->request_for(each), replied, &attempt->values});
  }
  const auto timeout = std::min(attempt->request->deadline - parts_.loop.now(), attempt->part_limit);
  parts_.calls.call_all(sends.back().step == Step::prepare ? kPrepare : kRead, std::move(calls), timeout);
}

void Coordinators::send_chunks(const AttemptPtr& attempt, const proto::txn::Send& step) {
  const auto& request = attempt->request;
  ChunkSender::Task task{request->upload, step.step == Step::prepare, attempt->common_for(step), attempt->ttl_from};
  task.deadline = request->deadline - timeout_of(request->txn) / 20;  // leaves time for the decision
  task.call_limit = attempt->part_limit;
  task.progressed = [this, request] { renew_reservation(request->txn, *request->upload); };
  task.done = [this, attempt, index = step.part](base::Result<model::TxnPartReply> reply,
                                                 std::vector<model::TxnKey> locks) {
    release_locks(*attempt, std::move(locks));
    perform(attempt, attempt->machine.replied(index, std::move(reply)));
  };
  std::make_shared<ChunkSender>(parts_.loop, timers_, parts_.quorum, parts_.calls, std::move(task))->start();
}

void Coordinators::run_at_home(const AttemptPtr& attempt, const proto::txn::Send& step) {
  const auto& request = *attempt->request;
  auto part = attempt->request_for(step);
  part.locks = attempt->machine.locks();
  part.commit = step.step == Step::commit;
  part.read_bytes = attempt->machine.read_bytes();
  Job job{step.step == Step::prepare_home  ? Action::prepare
          : step.step == Step::look_up     ? Action::look_up
          : step.step == Step::read_locked ? Action::read
                                           : Action::decide,
          attempt->home, attempt->epoch, std::move(part)};
  job.sequence = {request.txn.client.value_or(0), request.txn.series.value_or(0), request.txn.age_ms.value_or(0)};
  job.claim = request.claim;
  job.home_locks = attempt->machine.home_locks();
  job.cause = step.cause;
  job.values = &attempt->values;
  job.deadline = request.deadline;
  // A reply in a single partition leads to no other step, so it may be handled inside the write path.
  const bool is_last = attempt->machine.part_count() == 1 && !request.txn.reservation;
  job.done = lifetime_.guard([this, attempt = attempt, is_last](base::Result<model::TxnPartReply> reply) {
    if (reply && is_last) return perform(attempt, attempt->machine.replied(0, std::move(reply)));
    parts_.loop.defer(lifetime_.guard([this, attempt = attempt, kept = std::move(reply)]() mutable {
      perform(attempt, attempt->machine.replied(0, std::move(kept)));
    }));
  });
  parts_.participant.run(std::move(job));
}

void Coordinators::tick() {
  uploads_.expire(parts_.loop.now());
  constexpr base::Duration kUntilMeasured = std::chrono::milliseconds(500);
  if (uploads_.count() > 1) competing_until_ = parts_.loop.now() + kUntilMeasured;
  parts_.participant.set_competing_uploads(parts_.loop.now() < competing_until_);
  // No piece is admitted, so uploads that wait for each other's memory would never finish.
  if (parts_.quorum.hooks.memory_stuck()) uploads_.discard_all_but_largest();
  if (upload_exhausts_memory()) uploads_.reject_unfinished();
}

// Such an upload would keep the server refusing all requests, its own included, until it expires.
bool Coordinators::upload_exhausts_memory() const {
  const auto cause_bytes = parts_.quorum.hooks.memory_stuck();
  return cause_bytes && parts_.loop.now() >= competing_until_ && uploads_.count() == 1 &&
         uploads_.largest()->bytes > *cause_bytes && !parts_.participant.large_locks_exceed(*cause_bytes);
}

void Coordinators::retry(const RequestPtr& request, const base::Error& reason) {
  if (!request->responder.alive()) return;
  if (request->upload && upload_exhausts_memory()) return request->responder.fail(does_not_fit());
  if (request->txn.fail_fast == true && may_last_long(reason))
    return request->responder.fail(reason.code == Code::not_leader ? base::Error(Code::unavailable, reason.text)
                                                                   : reason);
  if (request->upload) renew_reservation(request->txn, *request->upload);
  // The next attempt would conflict with the locks of the last one.
  if (request->releases != 0 && parts_.loop.now() + kResolvePoll < request->deadline)
    return timers_.after(kResolvePoll, [this, request, reason] { retry(request, reason); });
  uint64_t most_ms = std::max(reason.retry_after_ms, kTxnRetryMs);
  if (reason.code == Code::conflict) {
    conflicts_++;
    constexpr base::Backoff kBackoff{std::chrono::milliseconds(1), std::chrono::milliseconds(32)};
    most_ms = static_cast<uint64_t>(kBackoff.after(request->conflicts++) / std::chrono::milliseconds(1));
    // A slow read must turn to locks while it has time for them: the client's retry would start without locks again.
    if (request->deadline - parts_.loop.now() < timeout_of(request->txn) * 3 / 4)
      request->conflicts = std::max(request->conflicts, proto::txn::kOptimisticReads);
  }
  const auto delay = std::chrono::milliseconds(1 + parts_.loop.random().below(most_ms));
  // An attempt that has no time left for its commit would end with an unknown outcome.
  if (parts_.loop.now() + delay + timeout_of(request->txn) / 10 < request->deadline)
    return timers_.after(delay, [this, request] { begin_attempt(request); });
  base::Error late(reason.code == Code::overloaded || reason.code == Code::no_quorum ? reason.code : Code::unavailable,
                   "the transaction timed out and applied nothing: " + reason.text);
  if (reason.detail == model::kStuckLock) late.detail = reason.detail;
  late.retry_after_ms = kTxnRetryMs;
  request->responder.fail(late);
}

void Coordinators::answer(const Request& request, const base::Result<model::TxnReply>& reply) {
  if (!reply) return request.responder.fail(reply.error());
  if (!reply->repeat) (reply->committed ? committed_ : failed_checks_)++;
  request.responder.ok(wire::encode(*reply));
}

}  // namespace cantle::partd::txn

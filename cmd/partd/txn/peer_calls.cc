#include "cmd/partd/txn/peer_calls.h"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "cmd/partd/txn/logic/slice_queue.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/frame.h"

namespace cantle::partd::txn {

using base::Code;

namespace {

constexpr size_t kPartBatchBytesMax = size_t{256} << 10;

// The request's size in a batch, or nothing if it must be sent alone. A prepare cannot be repeated if the values of
// its gets do not fit in the batch's reply.
std::optional<size_t> batched_bytes(std::string_view method, const model::TxnPartRequest& request) {
  constexpr size_t kItemBytes = 64;
  size_t bytes = 0;
  for (const auto& op : request.ops) {
    if (op.op == model::TxnOpKind::get && method == kPrepare) return std::nullopt;
    bytes += kItemBytes + model::txn_op_bytes(op);
  }
  for (const auto& lock : request.locks) bytes += kItemBytes + lock.key.size();
  return bytes;
}

}  // namespace

struct PeerCalls::Call {
  Call(std::string_view name, PartCall&& part, base::Instant until)
      : method(name),
        table(part.request.table),
        request(std::move(part.request)),
        done(std::move(part.done)),
        values(part.values),
        deadline(until) {}
  base::Duration timeout() const { return std::chrono::milliseconds(request.deadline_ms); }

  std::string_view method;
  std::string table;
  model::TxnPartRequest request;  // moved out if it runs on this server
  PartDone done;
  ValueBudget::Hold* values;
  base::Instant deadline;
  base::Result<model::TxnPartReply> reply;
};

struct PeerCalls::Batch {
  model::ServerId leader;
  model::TableUuid table;
  std::vector<CallPtr> calls{};
  size_t bytes = 0;
};

struct PeerCalls::SpanRound {
  model::AttemptId attempt;
  bool commit;
  std::deque<model::TxnKey> unsent;
  std::function<void(std::vector<model::TxnKey>)> done;
  size_t awaited = 0;
  std::vector<model::TxnKey> left{};
  std::set<model::PartitionId> failed{};  // skipped, so that they do not delay the others
  bool retrying = false;
};

void PeerCalls::call(std::string_view method, model::TxnPartRequest request, base::Duration timeout, PartDone done) {
  route(std::make_shared<Call>(method, PartCall{std::move(request), std::move(done)}, loop_.now() + timeout), nullptr);
}

void PeerCalls::call_all(std::string_view method, std::vector<PartCall> parts, base::Duration timeout) {
  const auto deadline = loop_.now() + timeout;
  std::vector<Batch> batches;
  for (auto& part : parts) route(std::make_shared<Call>(method, std::move(part), deadline), &batches);
  for (auto& batch : batches)
    batch.calls.size() == 1 ? route(batch.calls.front(), nullptr) : send_batch(std::move(batch));
}

void PeerCalls::route(const CallPtr& pending, std::vector<Batch>* batches) {
  const auto method = pending->method;
  auto& request = pending->request;
  const auto map = quorum_.tables.installed(request.table);
  if (!map || map->dropped || map->table != request.table_uuid) {
    if (pending->done) check_dropped(request, std::move(pending->done));
    return;
  }
  request.txnseq = map->txnseq;
  request.deadline_ms = static_cast<uint32_t>(std::max<int64_t>(1, base::to_ms(pending->deadline - loop_.now())));
  const auto* partition = map->find(first_key(method, request));
  const auto leader = partition != nullptr ? quorum_.router.remote_leader(partition->id) : std::nullopt;
  if (const auto* r = !leader ? server_.find_led(method, request) : nullptr)
    return server_.run(method, *r, std::move(request),
                       lifetime_.guard(std::bind_front(&PeerCalls::finish, this, pending)), pending->values);
  if (const auto bytes = batched_bytes(method, request); bytes && leader && batches != nullptr) {
    auto batch = std::ranges::find_if(*batches, [&](const Batch& b) {
      return b.leader == *leader && b.table == map->table && b.bytes + *bytes <= kPartBatchBytesMax &&
             b.calls.size() < model::TxnPart::kListMax;
    });
    if (batch == batches->end()) batch = batches->insert(batch, Batch{*leader, map->table});
    batch->bytes += *bytes;
    return batch->calls.push_back(pending);
  }
  const auto params = wire::encode(request);
  const quorum::ClientCall encoded{method, params, map->txnseq, true, pending->timeout()};
  if (leader) return quorum_.router.send(*leader, encoded, decoder_for(pending));
  const auto responder = rpc::Responder::local_with_result(decoder_for(pending));
  if (partition == nullptr || !quorum_.router.relay(*partition, encoded, responder))
    server_.serve(method, params, responder);
}

void PeerCalls::send_batch(Batch batch) {
  const auto first = batch.calls.front();
  const auto timeout = first->timeout();
  auto& request = first->request;
  // The parts time out before the call does, so that a slow partition does not hide the replies of the others.
  request.deadline_ms -= request.deadline_ms / 10;
  auto& parts = request.parts.emplace(batch.calls.size());
  for (size_t i = 0; i < parts.size(); i++) swap_part(batch.calls[i]->request, parts[i]);
  const auto params = wire::encode(request);
  for (size_t i = 0; i < parts.size(); i++) swap_part(batch.calls[i]->request, parts[i]);
  request.parts.reset();
  quorum_.router.send(batch.leader, {first->method, params, request.txnseq, true, timeout},
                      lifetime_.guard(std::bind_front(&PeerCalls::batch_replied, this, std::move(batch.calls))));
}

void PeerCalls::batch_replied(const std::vector<CallPtr>& calls, const base::Result<std::string_view>& bytes) {
  auto batch = bytes ? wire::decode<model::TxnBatchReply>(*bytes) : base::fail(bytes.error());
  if (batch && batch->parts.size() != calls.size())
    batch = base::fail(Code::malformed, "a server returned the wrong number of parts");
  for (size_t i = 0; i < calls.size(); i++) {
    const auto& pending = calls[i];
    if (!batch) {
      finish(pending, base::fail(batch.error()));
    } else if (auto& part = batch->parts[i]; part.reply) {
      for (auto& lock : part.reply->locks) {
        lock.table = pending->table;
        lock.table_uuid = pending->request.table_uuid;
      }
      received(pending, std::move(*part.reply));
    } else if (part.error) {
      finish(pending, base::fail(wire::decode_error(*part.error)));
    } else {
      loop_.defer(lifetime_.guard([this, pending] { route(pending, nullptr); }));
    }
  }
}

std::function<void(base::Result<std::string_view>)> PeerCalls::decoder_for(const CallPtr& pending) {
  return lifetime_.guard([this, pending = pending](const base::Result<std::string_view>& bytes) {
    received(pending, bytes ? wire::decode<model::TxnPartReply>(*bytes) : base::fail(bytes.error()));
  });
}

// The values in an encoded reply have not been charged to this server's memory budget yet.
void PeerCalls::received(const CallPtr& pending, base::Result<model::TxnPartReply> reply) {
  if (reply && pending->values != nullptr)
    if (const auto room = quorum_.hooks.values->take(*pending->values, value_bytes(*reply)); !room) {
      // The attempt cannot commit without this reply, and will not learn of these locks.
      loop_.defer(lifetime_.guard([this, attempt = pending->request.attempt, locks = std::move(reply->locks)] {
        resolve(attempt, locks, false, nullptr);
      }));
      reply = base::fail(room.error());
    }
  finish(pending, std::move(reply));
}

void PeerCalls::finish(const CallPtr& pending, base::Result<model::TxnPartReply> reply) {
  // Only check_dropped() can tell that a table is gone.
  if (!reply && reply.error().code == Code::no_such_table) reply.error().code = Code::unavailable;
  pending->reply = std::move(reply);
  loop_.defer(lifetime_.guard([this, pending = pending] {
    auto& result = pending->reply;
    if (!result && result.error().code == Code::stale_route) maps_.hint(pending->table, {result.error().txnseq});
    if (pending->done) pending->done(std::move(result));
  }));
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

void PeerCalls::resolve(const model::AttemptId& attempt, std::vector<model::TxnKey> locks, bool commit,
                        std::function<void(std::vector<model::TxnKey>)> done) {
  if (!locks.empty() && model::is_span(locks.front()))
    return resolve_spans(
        std::make_shared<SpanRound>(SpanRound{attempt, commit, {locks.begin(), locks.end()}, std::move(done)}));
  struct Round {
    std::function<void(std::vector<model::TxnKey>)> done;
    std::map<std::pair<model::TableUuid, model::PartitionId>, std::vector<model::TxnKey>> parts{};
    size_t replies = 0;
    std::vector<model::TxnKey> left{};
  };
  const auto round = std::make_shared<Round>(Round{std::move(done)});
  // The locks of one partition are usually adjacent.
  for (auto first = locks.begin(); first != locks.end();) {
    const auto map = quorum_.tables.installed(first->table);
    const auto* partition = map && !map->dropped ? map->find(first->key) : nullptr;
    const auto end = std::find_if(first + 1, locks.end(), [&](const model::TxnKey& lock) {
      return partition == nullptr || lock.table_uuid != first->table_uuid || !partition->interval.contains(lock.key);
    });
    auto& part = round->parts[{first->table_uuid, partition != nullptr ? partition->id : model::PartitionId{}}];
    part.insert(part.end(), std::make_move_iterator(first), std::make_move_iterator(end));
    first = end;
  }
  std::vector<PartCall> calls;
  calls.reserve(round->parts.size());
  for (const auto& [id, part] : round->parts) {
    auto& request = calls.emplace_back(PartCall{{part.front().table, id.first}}).request;
    request.attempt = attempt;
    request.commit = commit;
    request.locks.reserve(part.size());
    for (const auto& lock : part) request.locks.push_back({.key = lock.key, .version = lock.version});
    calls.back().done = [round, &sent = part](const base::Result<model::TxnPartReply>& reply) {
      if (!reply && reply.error().code != Code::no_such_table)
        round->left.insert(round->left.end(), sent.begin(), sent.end());
      if (++round->replies == round->parts.size() && round->done) round->done(std::move(round->left));
    };
  }
  call_all(kResolve, std::move(calls), kPeerCallMost);
}

void PeerCalls::resolve_spans(const std::shared_ptr<SpanRound>& round) {
  while (round->awaited < proto::txn::kSlicesAtOnce && !round->unsent.empty()) {
    auto span = round->unsent.front();
    const auto map = quorum_.tables.installed(span.table);
    const auto* partition = map && !map->dropped ? map->find(span.key) : nullptr;
    if (partition != nullptr && !partition->interval.contains(model::Interval{span.key, span.end}))
      round->unsent.front().key = span.end = partition->interval.end;
    else
      round->unsent.pop_front();
    const auto id = partition != nullptr ? partition->id : model::PartitionId{};
    if (round->failed.contains(id)) {
      round->left.push_back(std::move(span));
      continue;
    }
    resolve_span(round, std::move(span), id, false);
  }
  if (round->awaited == 0 && round->done) round->done(std::move(round->left));
}

void PeerCalls::resolve_span(const std::shared_ptr<SpanRound>& round, model::TxnKey span,
                             const model::PartitionId& partition, bool is_retry) {
  round->awaited++;
  const auto replied = [this, round, span, partition, is_retry](const base::Result<model::TxnPartReply>& reply) {
    round->awaited--;
    if (is_retry) round->retrying = false;
    if (!reply && reply.error().code != Code::no_such_table) {
      round->left.push_back(span);
      if (reply.error().code != Code::overloaded && !is_retry) round->failed.insert(partition);
    }
    if (reply) retry_guard(round);
    resolve_spans(round);
  };
  model::TxnPartRequest request{.table = span.table, .table_uuid = span.table_uuid, .attempt = round->attempt};
  request.locks.push_back(std::move(span));
  request.commit = round->commit;
  call(kResolve, std::move(request), kPeerCallMost, replied);
}

// A span of one key may be a guard, which must not stay locked for a whole round. Only one is retried at a time, so
// that a silent partition cannot occupy every slot.
void PeerCalls::retry_guard(const std::shared_ptr<SpanRound>& round) {
  if (round->retrying || round->unsent.empty()) return;
  const auto found = std::ranges::find_if(round->left, [](const auto& span) { return span.end == span.key + '\0'; });
  if (found == round->left.end()) return;
  auto span = std::move(*found);
  round->left.erase(found);
  round->retrying = true;
  resolve_span(round, std::move(span), {}, true);
}

// One try is enough, because every wait for a lock has a deadline.
void PeerCalls::ask_to_yield(const model::TxnEntry& lock) {
  loop_.defer(lifetime_.guard([this, attempt = lock.attempt, home = lock.home] {
    call(kStatus, {.table = home.table, .table_uuid = home.table_uuid, .attempt = attempt, .home = home, .yield = true},
         kPeerCallMost, nullptr);
  }));
}

}  // namespace cantle::partd::txn

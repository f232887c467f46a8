#include "cmd/partd/txn/chunk_sender.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "lib/common/model/expiry.h"
#include "lib/common/model/txn_failure.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd::txn {

using base::Code;

void adapt_to_part(model::TxnOp& op, base::WallMs ttl_from) {
  op.table.clear();
  op.table_uuid.reset();
  if (has_relative_ttl(op)) op.expires_ms = model::expiry_after(*op.ttl_ms, ttl_from);
  op.ttl_ms.reset();
}

void locate_error(base::Error& error, const model::TxnOp& op, const QuorumRequests& quorum) {
  constexpr Code kLocated[] = {Code::not_leader, Code::unavailable, Code::outcome_unknown, Code::no_quorum,
                               Code::read_only};
  const auto map = quorum.tables.installed(op.table);
  const auto* partition = map ? map->find(model::routed_key(op)) : nullptr;
  if (partition == nullptr || std::ranges::count(kLocated, error.code) == 0) return;
  size_t voters = 0, live = 0;
  std::string down;
  for (const auto& a : partition->assignments) {
    if (!model::answers_reads(a.state)) continue;
    voters++;
    if (quorum.hooks.live(a.server))
      live++;
    else
      down += (down.empty() ? "" : ", ") + a.server.name;
  }
  const auto region = "region " + to_string(partition->region) + " of table " + op.table;
  if (down.empty() || live > voters / 2)
    error.text = region + ": " + error.text;
  else
    error = {Code::no_quorum, region + " has no majority (down: " + down + ")"};
}

void ChunkSender::start() {
  for (const auto& chunk : chunks()) queue_.add_chunk(chunk.count, chunk.guard);
  advance();
}

void ChunkSender::advance() {
  if (const auto slice = queue_.next()) {
    if (const auto sent = send(*slice); !sent) queue_.fail(sent.error());
    timers_.after(std::chrono::milliseconds(1), [self = shared_from_this()] {
      self->queue_.resume();
      self->advance();
    });
  }
  if (!queue_.done()) return task_.progressed();
  auto reply = queue_.take_reply();
  task_.done(std::move(reply), queue_.take_locks());
}

base::Status ChunkSender::send(const proto::txn::Slice& slice) {
  if (loop_.now() >= task_.deadline)
    return base::fail(Code::unavailable, "locking its keys took too long; raise the timeout or divide it");
  const auto& chunk = chunks()[slice.chunk];
  const auto map = quorum_.tables.installed(chunk.table);
  if (!map || map->dropped || map->table != task_.upload->tables.at(chunk.table))
    return base::fail(Code::no_such_table, "table " + chunk.table + " was dropped");
  TRY_ASSIGN(auto ops, wire::decode<std::vector<model::TxnOp>>(chunk.ops));
  std::vector<PartCall> calls;
  for (auto part = slice; part.begin < slice.end; part.begin = part.end) {
    const auto* partition = map->find(model::routed_key(ops[part.begin]));
    if (partition == nullptr) return base::fail(Code::faulted, "no partition covers the key");
    part.end = part.begin + 1;
    while (part.end < slice.end && partition->interval.contains(model::routed_key(ops[part.end]))) part.end++;
    calls.push_back(call_for(part, std::span(ops).subspan(part.begin, part.end - part.begin)));
  }
  queue_.sent(calls.size());
  calls_.call_all(task_.prepares ? kPrepare : kRead, std::move(calls),
                  std::min(task_.deadline - loop_.now(), task_.call_limit));
  return base::ok();
}

PartCall ChunkSender::call_for(proto::txn::Slice slice, std::span<model::TxnOp> ops) {
  static constexpr base::Duration kRefusalPause = std::chrono::milliseconds(20);
  slice.middle = 0;
  for (uint32_t i = 1; i < ops.size() && (slice.middle == 0 || i <= ops.size() / 2); i++)
    if (ops[i].key != ops[i - 1].key) slice.middle = slice.begin + i;
  PartCall call{task_.common};
  const auto& table = call.request.table = chunks()[slice.chunk].table;
  call.request.table_uuid = task_.upload->tables.at(table);
  const model::TxnOp first{.op = ops.front().op, .table = table, .key = ops.front().key, .stamp = ops.front().stamp};
  for (auto& op : ops) adapt_to_part(op, task_.ttl_from);
  call.request.ops.assign(std::make_move_iterator(ops.begin()), std::make_move_iterator(ops.end()));
  call.done = [self = shared_from_this(), slice, first](base::Result<model::TxnPartReply> reply) {
    if (reply || reply.error().code == Code::conflict || model::is_operation_error(reply.error()))
      return self->replied(slice, std::move(reply));
    locate_error(reply.error(), first, self->quorum_);
    self->timers_.after(kRefusalPause, [self, slice, reply] { self->replied(slice, reply); });
  };
  return call;
}

void ChunkSender::replied(const proto::txn::Slice& slice, base::Result<model::TxnPartReply> reply) {
  queue_.replied(slice, std::move(reply), loop_.now());
  advance();
}

}  // namespace cantle::partd::txn

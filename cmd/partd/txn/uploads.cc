#include "cmd/partd/txn/uploads.h"

#include <algorithm>
#include <tuple>

#include "cmd/partd/txn/logic/coordinator.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd::txn {

using base::Code;

namespace {

// The earlier pieces were authorized with the earlier roles.
bool has_lost_roles(const model::access::PrincipalPtr& before, const model::access::PrincipalPtr& now) {
  return before != now && !now->permissive && (before->permissive || !now->has_roles_of(*before));
}

struct UploadUsage {
  void add(const Upload& upload) {
    count++;
    bytes += upload.bytes;
  }
  bool exceeds(const UploadUsage& limit) const { return count > limit.count || bytes > limit.bytes; }

  size_t count = 0, bytes = 0;
};

base::Status too_many_uploads(const std::string& scope, const UploadUsage& limit) {
  constexpr uint32_t kRetryMs = 500;
  base::Error full(Code::overloaded, "too many large transactions in progress" + scope + " (limit " +
                                         std::to_string(limit.count) + " or " + std::to_string(limit.bytes >> 20) +
                                         " MiB); retry later");
  full.retry_after_ms = kRetryMs;
  return base::fail(std::move(full));
}

}  // namespace

base::Result<Uploads::Added> Uploads::add(const model::access::PrincipalPtr& sender, const model::TxnPiece& piece,
                                          std::vector<model::TxnOp> ops, base::Instant now) {
  const std::string owner = sender ? sender->name : "";
  if (piece.index == 0) {
    const auto& begun = partial_[{owner, piece.upload}] = {
        .upload = std::make_shared<Upload>(Upload{owner}), .count = piece.count, .sender = sender};
    all_.push_back(begun.upload);
  }
  const auto found = partial_.find({owner, piece.upload});
  if (found == partial_.end() || found->second.count != piece.count) return Added{};
  if (has_lost_roles(std::exchange(found->second.sender, sender), sender)) {
    partial_.erase(found);
    return Added{};
  }
  auto& partial = found->second;
  if (partial.rejected) return base::fail(does_not_fit());
  if (piece.index != partial.next) return Added{partial.upload, partial.next};
  auto status = partial.add(std::move(ops));
  partial.used = now;
  partial.next = piece.index + 1;
  Added added{partial.upload, partial.next};
  const bool complete = partial.next == piece.count;
  if (const size_t most = owner.empty() ? bytes_max_ : bytes_max_ / 4 * 3; status && partial.upload->bytes > most)
    status = base::fail(Code::too_large, "the transaction needs more than " + std::to_string(most >> 20) +
                                             " MiB on the server; split it, or raise partd's --memory-mib");
  if (status && partial.size.lock_bytes > lock_bytes_max_)
    status =
        base::fail(Code::too_large, "the transaction's locks need more than " + std::to_string(lock_bytes_max_ >> 20) +
                                        " MiB; split it, or raise partd's --memory-mib");
  if (status) status = make_room(owner);
  if (status && complete && !partial.size.writes)
    status = base::fail(Code::invalid, "a large transaction needs a write; read with the method txn");
  if (!status || complete) partial_.erase(found);
  TRY(status);
  return added;
}

void Uploads::expire(base::Instant now) {
  std::erase_if(partial_, [&](const auto& entry) { return now - entry.second.used > kUploadIdleMax; });
}

size_t Uploads::count() const {
  return static_cast<size_t>(std::ranges::count_if(all_, [](const auto& weak) { return !weak.expired(); }));
}

std::shared_ptr<const Upload> Uploads::largest() const {
  std::shared_ptr<const Upload> found;
  for (const auto& weak : all_)
    if (const auto upload = weak.lock(); upload && (!found || upload->bytes > found->bytes)) found = upload;
  return found;
}

void Uploads::discard_all_but_largest() {
  const auto kept = largest();
  std::erase_if(partial_, [&](const auto& entry) { return !entry.second.rejected && entry.second.upload != kept; });
}

void Uploads::reject_unfinished() {
  for (auto& [id, partial] : partial_) {
    partial.rejected = true;
    partial.upload = std::make_shared<Upload>();  // not in all_, so it does not count
  }
}

// Discards only the uploads of other principals.
base::Status Uploads::make_room(const std::string& owner) {
  const UploadUsage budget{kUploadsMax, bytes_max_}, share{kUploadsMax / 4 * 3, bytes_max_ / 4 * 3};
  while (true) {
    std::erase_if(all_, [](const auto& ended) { return ended.expired(); });
    UploadUsage total;
    std::map<std::string, UploadUsage> by_owner;
    for (const auto& weak : all_) {
      const auto upload = weak.lock();
      total.add(*upload);
      by_owner[upload->owner].add(*upload);
    }
    if (!owner.empty() && by_owner[owner].exceeds(share)) return too_many_uploads(" for " + owner, share);
    if (!total.exceeds(budget)) return base::ok();
    const auto scarce = total.count > budget.count ? &UploadUsage::count : &UploadUsage::bytes;
    const auto victim = std::ranges::max_element(partial_, {}, [&](const auto& entry) {
      return std::pair(by_owner[entry.first.first].*scarce, entry.second.upload->bytes);
    });
    if (by_owner[victim->first.first].*scarce <= by_owner[owner].*scarce) return too_many_uploads("", budget);
    partial_.erase(victim);
  }
}

base::Status Uploads::Partial::add(std::vector<model::TxnOp> ops) {
  if (next == 0) {
    upload->home = ops;
    for (const auto& op : ops) upload->bytes += sizeof op + model::txn_op_bytes(op);
  }
  for (const auto& op : ops) TRY(note(op, &op == ops.data()));
  if (next == 0)
    upload->growth[ops.front().table].add(ops, ops.front().table);
  else
    for (std::span<model::TxnOp> rest = ops; !rest.empty();) rest = take_chunk(rest);
  return size.check();
}

// Returns the operations after the chunk.
std::span<model::TxnOp> Uploads::Partial::take_chunk(std::span<model::TxnOp> ops) {
  constexpr size_t kChunkBytes = size_t{512} << 10;
  const auto& first = ops.front();
  const auto belongs = [&](const model::TxnOp& op) {
    return op.table == first.table && model::is_range_check(op) == model::is_range_check(first);
  };
  auto& guard_count = guards[first.table];
  auto end = ops.begin();
  for (size_t keys = 0, bytes = 0; end != ops.end() && belongs(*end) && keys < kChunkKeys && bytes < kChunkBytes;
       keys++) {
    const auto key_end =
        std::find_if(end + 1, ops.end(), [&](const auto& op) { return op.key != end->key || !belongs(op); });
    if (guard_count < kGuardsPerTable && proto::txn::is_guard({end, key_end})) {
      if (keys != 0) break;
      guard_count++;
      add_chunk({end, key_end}, true);
      return {key_end, ops.end()};
    }
    while (end != key_end) bytes += model::txn_op_bytes(*end++);
  }
  add_chunk({ops.begin(), end}, false);
  return {end, ops.end()};
}

// A key in two prepares would conflict with itself, and a late prepare of the home key would replace the decision.
base::Status Uploads::Partial::note(const model::TxnOp& op, bool begins_piece) {
  if (upload->tables.try_emplace(op.table, *op.table_uuid).first->second != op.table_uuid)
    return base::fail(Code::no_such_table, "table " + op.table + " was dropped");
  const auto& home = upload->home.front();
  const bool is_range = model::is_range_check(op);
  const bool is_home = !is_range && op.table == home.table && op.key == home.key;
  if (is_home != (next == 0))
    return base::fail(Code::invalid, "the first piece must have all operations on one key, and no others");
  const auto place = std::tie(op.table, op.key);
  const auto previous = std::tie(last.first, last.second);
  if (is_range) {
    upload->range_checks++;
    size.add_key({}, {});
  } else if (!is_home && (begins_piece || place != previous || upload->range_checks != 0)) {
    if (place <= previous || upload->range_checks != 0)
      return base::fail(Code::invalid, "piece " + std::to_string(next) +
                                           " is out of order; sort by table and routing key, keep each key in one "
                                           "piece, and put range checks last");
    last = {op.table, op.key};
    size.add_key(op.key, home.key);
  }
  size.add(op);
  upload->kinds.push_back(op.op);
  if (upload->with_ttl.empty() && has_relative_ttl(op))
    upload->with_ttl.push_back({.op = op.op, .key = op.key, .ttl_ms = op.ttl_ms});
  return base::ok();
}

void Uploads::Partial::add_chunk(std::span<model::TxnOp> ops, bool guard) const {
  auto& chunk = (model::is_range_check(ops.front()) ? upload->ranges : upload->keys)
                    .emplace_back(Chunk{ops.front().table, static_cast<uint32_t>(ops.size())});
  chunk.guard = guard;
  upload->growth[chunk.table].add(ops, chunk.table);
  wire::Writer(chunk.ops).array(chunk.count);
  for (auto& op : ops) {
    op.table.clear();
    op.table_uuid.reset();
    wire::encode_to(chunk.ops, op);
  }
  chunk.ops.shrink_to_fit();
  upload->bytes += sizeof chunk + chunk.ops.size();
}

}  // namespace cantle::partd::txn

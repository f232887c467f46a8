#include "cmd/partd/txn/uploads.h"

#include <tuple>

#include "lib/wire/codec.h"

namespace cantle::partd::txn {

using base::Code;

base::Result<Uploads::Added> Uploads::add(const model::TxnPiece& piece, std::vector<model::TxnOp> ops,
                                          base::Instant now) {
  if (piece.index == 0) {
    const auto& begun = partial_[piece.upload] = {std::make_shared<Upload>(), piece.count};
    all_.push_back(begun.upload);
  }
  const auto found = partial_.find(piece.upload);
  if (found == partial_.end() || found->second.count != piece.count) return Added{};
  auto& partial = found->second;
  if (piece.index != partial.next) return Added{partial.upload, partial.next};
  auto status = partial.add(std::move(ops));
  partial.used = now;
  partial.next = piece.index + 1;
  Added added{partial.upload, partial.next};
  const bool complete = partial.next == piece.count;
  if (status) status = check_budget();
  if (status && complete && !partial.size.writes)
    status = base::fail(Code::invalid, "a large transaction needs a write; read with the method txn");
  if (!status || complete) partial_.erase(found);
  TRY(status);
  return added;
}

void Uploads::expire(base::Instant now) {
  std::erase_if(partial_, [&](const auto& entry) { return now - entry.second.used > kUploadIdleMax; });
}

base::Status Uploads::check_budget() {
  constexpr uint32_t kRetryMs = 500;
  std::erase_if(all_, [](const auto& ended) { return ended.expired(); });
  size_t bytes = 0;
  for (const auto& upload : all_) bytes += upload.lock()->bytes;
  if (all_.size() <= kUploadsMax && bytes <= kUploadsBytesMax) return base::ok();
  base::Error full(Code::overloaded, "too many large transactions in progress (limit " + std::to_string(kUploadsMax) +
                                         " or " + std::to_string(kUploadsBytesMax >> 20) + " MiB); retry later");
  full.retry_after_ms = kRetryMs;
  return base::fail(std::move(full));
}

base::Status Uploads::Partial::add(std::vector<model::TxnOp> ops) {
  constexpr size_t kChunkBytes = size_t{512} << 10;
  if (next == 0) {
    upload->home = ops;
    for (const auto& op : ops) upload->bytes += sizeof op + model::txn_op_bytes(op);
  }
  for (const auto& op : ops) TRY(note(op, &op == ops.data()));
  for (auto first = ops.begin(); next != 0 && first != ops.end();) {
    auto end = first;
    for (size_t keys = 0, bytes = 0; end != ops.end(); bytes += model::txn_op_bytes(*end++)) {
      if (end->table != first->table || model::is_range_check(*end) != model::is_range_check(*first)) break;
      const bool begins_key = end == first || end->key != (end - 1)->key;
      if (begins_key && (keys++ == kChunkKeys || bytes >= kChunkBytes)) break;
    }
    add_chunk({first, end});
    first = end;
  }
  return size.check();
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

void Uploads::Partial::add_chunk(std::span<model::TxnOp> ops) const {
  auto& chunk = (model::is_range_check(ops.front()) ? upload->ranges : upload->keys)
                    .emplace_back(Chunk{ops.front().table, static_cast<uint32_t>(ops.size())});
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

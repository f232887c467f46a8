#include "lib/client/txn/logic/txn_batch.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "lib/common/base/compare.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::client {

std::optional<uint64_t> TxnBatch::expires_ms(const model::TxnOp& op) const {
  if (op.op != model::TxnOpKind::put || op.expires_ms || op.ttl_ms == ttl_ms) return op.expires_ms;
  return 0;
}

std::optional<TxnBatch> as_batch(std::span<const model::TxnOp> ops, const model::Metadata& map,
                                 const model::Partition& partition) {
  const auto& mapping = model::key_mapping(map);
  TxnBatch batch{0};
  for (const auto& op : ops) {
    if (!model::is_blind_write(op) || op.table != ops.front().table ||
        !partition.interval.contains(mapping.routing_key(op.key)))
      return std::nullopt;
    if (op.op != model::TxnOpKind::put || op.expires_ms || op.ttl_ms == 0U) continue;
    if (batch.ttl_ms != 0U && batch.ttl_ms != op.ttl_ms) return std::nullopt;
    batch.ttl_ms = op.ttl_ms;
  }
  std::vector<std::string_view> keys;
  keys.reserve(ops.size());
  for (const auto& op : ops) keys.emplace_back(op.key);
  std::ranges::sort(keys, base::BytesLess());
  return std::ranges::adjacent_find(keys) == keys.end() ? std::optional(batch) : std::nullopt;
}

}  // namespace cantle::client

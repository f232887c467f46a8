#include "cmd/respgate/txn/name_records.h"

#include "cmd/respgate/txn/workspace.h"
#include "lib/common/model/expiry.h"

namespace cantle::respgate {

namespace {
constexpr uint64_t kNameRecordGraceMs = 600'000;  // for the servers to delete the key, and for a gateway to notice
}

std::string name_record_key(std::string_view digest_key) {
  return internal_key("name:").append(digest_key.substr(kReservedPrefix.size()));
}

void write_name_records(Workspace& run, std::vector<model::TxnOp>& ops) {
  for (const auto& [key, slot] : run.slots) {
    if (!slot.written || !is_digest_key(key)) continue;
    const auto& expiry = slot.entry.expiry;
    model::TxnOp op{.op = model::TxnOpKind::del, .table = run.store.table(), .key = name_record_key(key)};
    if (is_present(slot.entry.value) && expiry.at_ms != 0) {
      if (!expiry.relative && std::cmp_equal(expiry.at_ms, slot.expires_ms)) continue;
      const auto left_ms = std::max<int64_t>(expiry.at_ms - (expiry.relative ? run.now_ms : run.field_time(key)), 0);
      op.op = model::TxnOpKind::put;
      op.value = slot.name;
      op.ttl_ms = std::min(static_cast<uint64_t>(left_ms) + kNameRecordGraceMs, model::kTtlMaxMs);
    }
    ops.push_back(std::move(op));
  }
}

}  // namespace cantle::respgate

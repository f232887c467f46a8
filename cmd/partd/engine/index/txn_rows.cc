#include "cmd/partd/engine/index/txn_rows.h"

#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/wire/block.h"

namespace cantle::store {

namespace {

constexpr std::string_view kTxnRowPrefix = "l:";  // sorts before the state rows

uint32_t txn_row_checksum(std::string_view row_key, std::string_view record) {
  return base::crc32c(row_key) ^ base::crc32c(record);
}

}  // namespace

std::string txn_row_key(model::ExtentId extent, std::string_view key, const model::AttemptId& attempt) {
  return std::string(kTxnRowPrefix).append(extent_key(extent)).append(key).append(attempt.view());
}

base::Status write_txn_row(WriteTxn& txn, std::string_view row_key, std::string_view record) {
  std::string value;
  base::put_u32_be(value, txn_row_checksum(row_key, record));
  return txn.put(Db::meta, row_key, value.append(record));
}

base::Status each_txn_row(Source& source, std::string_view after, const EachTxnRow& each) {
  TRY_ASSIGN(const auto cursor, source.cursor(Db::meta));
  TRY_ASSIGN(auto at, cursor->seek(after));
  // Rows of the state have short keys. Any other row is checked, so that a damaged prefix cannot hide a lock.
  constexpr size_t kKeyLeast = kTxnRowPrefix.size() + 4 + 1 + 16;
  while (at) {
    if (at->key.size() >= kKeyLeast && at->key != after) {
      const auto bytes = at->value.substr(std::min<size_t>(4, at->value.size()));
      model::RecordView record;
      if (bytes.empty() || base::get_u32_be(at->value.data()) != txn_row_checksum(at->key, bytes) ||
          !wire::RecordReader(bytes).next(record) || !model::check_txn_entry(record))
        return base::fail(base::Code::corrupt, "index: transaction row: wrong checksum");
      if (!each(at->key, {base::get_u32_be(at->key.data() + kTxnRowPrefix.size())}, record)) break;
    }
    TRY_ASSIGN(at, cursor->next());
  }
  return base::ok();
}

base::Status free_txn_rows(WriteTxn& txn, const Part& part) {
  std::vector<std::string> row_keys;
  TRY(each_txn_row(txn, "", [&](std::string_view row_key, model::ExtentId extent, const model::RecordView& record) {
    if (extent == part.extent && part.interval.contains(record.key)) row_keys.emplace_back(row_key);
    return true;
  }));
  for (const auto& row_key : row_keys) TRY(txn.del(Db::meta, row_key));
  return base::ok();
}

base::Status apply_txn_rows(WriteTxn& txn, const TxnRowChanges& changes) {
  model::ExtentId extent{};  // extents are numbered from 1
  ExtentRow pieces;
  for (const auto& [row_key, change] : changes) {
    if (change.record.empty()) {
      TRY(txn.del(Db::meta, row_key));
      continue;
    }
    if (extent != change.extent) {
      extent = change.extent;
      TRY_ASSIGN(pieces, read_extent(txn, extent));
    }
    if (const auto* piece = pieces.find(change.key); piece != nullptr && !piece->freeing())
      TRY(write_txn_row(txn, row_key, change.record));
  }
  return base::ok();
}

}  // namespace cantle::store

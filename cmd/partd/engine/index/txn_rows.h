// The locks and decisions of transactions (lib/common/model/txn_state.h) in Db::meta. See lib/design/store.md.
//
// A row's key is a prefix, the extent, the routing key and the attempt. Its value is a checksum of key and record, then
// the txn_put record as the log has it.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "lib/common/model/txn_state.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

std::string txn_row_key(model::ExtentId extent, std::string_view key, const model::AttemptId& attempt);
// `record` is encoded (wire::append_record).
base::Status write_txn_row(WriteTxn& txn, std::string_view row_key, std::string_view record);

// Visits the rows after `after` (empty: all), until `each` returns false.
using EachTxnRow =
    std::function<bool(std::string_view row_key, model::ExtentId extent, const model::RecordView& record)>;
base::Status each_txn_row(Source& source, std::string_view after, const EachTxnRow& each);
base::Status free_txn_rows(WriteTxn& txn, const Part& part);

// Changes that are not in the index yet, by row key.
struct TxnRowChange {
  model::ExtentId extent{};
  std::string key{};
  std::string record{};  // empty: delete the row
};
using TxnRowChanges = std::map<std::string, TxnRowChange>;
base::Status apply_txn_rows(WriteTxn& txn, const TxnRowChanges& changes);

}  // namespace cantle::store

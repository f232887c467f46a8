// TxnBuilder: collects the operations of a transaction from keys that may have points. Pure.
//
// It needs no partition maps. Pass `dimensions` to Client::txn, which compares them with the tables' keyspaces.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/txn/logic/read_stamp.h"
#include "lib/common/base/result.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

struct TxnBuilder {
  // `op.key` is the name alone. `point` is empty unless the table is spatial.
  base::Status add(model::TxnOp op, const model::Point& point) {
    TRY(model::validate_table_name(op.table));
    if (point.size() > model::kDimensionsMax)
      return base::fail(base::Code::invalid,
                        "a point has at most " + std::to_string(model::kDimensionsMax) + " coordinates");
    TRY(use_table(op.table, point.size()));
    TRY_ASSIGN(op.key, model::join_point_key(point.size(), point, op.key));
    ops.push_back(std::move(op));
    origins.push_back(items++);
    return base::ok();
  }

  // Checks that the reads behind a stamp are unchanged.
  base::Status add_unchanged(std::string_view bytes) {
    TRY_ASSIGN(const auto stamp, decode_read_stamp(bytes));
    for (const auto& [table, count] : stamp.dimensions) TRY(use_table(table, count));
    ops.insert(ops.end(), stamp.checks.begin(), stamp.checks.end());
    stamps.insert(items);
    origins.resize(ops.size(), items++);
    continue_run(stamp.contention);
    return base::ok();
  }

  base::Status add_scan(model::ScanRequest request) {
    TRY(model::validate_table_name(request.table));
    scans.push_back(std::move(request));
    ++items;
    return base::ok();
  }

  base::Status request_stamp(std::string_view retry_token) {
    TRY_ASSIGN(const auto run, decode_retry_token(retry_token));
    continue_run(run);
    wants_stamp = true;
    ++items;
    return base::ok();
  }

  std::vector<model::TxnOp> ops{};
  std::map<std::string, size_t> dimensions{};
  size_t items = 0;               // calls of the methods above
  std::vector<size_t> origins{};  // for each operation, the call that added it, from 0
  // These need execute_txn() of lib/client/txn/execute.h.
  std::vector<model::ScanRequest> scans{};
  bool wants_stamp = false;
  std::optional<Contention> contention{};
  std::set<size_t> stamps{};  // the calls of add_unchanged()

 private:
  base::Status use_table(const std::string& table, size_t count) {
    if (dimensions.try_emplace(table, count).first->second == count) return base::ok();
    return base::fail(base::Code::invalid,
                      "the keys of table " + table + " must all have a point of the same dimension, or all have none");
  }
  void continue_run(const Contention& run) {
    if (!contention || run.conflicts > contention->conflicts) contention = run;
  }
};

struct TxnScanResult {
  model::ScanReply page{};  // all records up to the limit; it has a cursor only if it reached the limit
  size_t dimensions = 0;
  std::shared_ptr<const model::Metadata> map{};
};

struct TxnOutcome {
  model::TxnReply reply{};
  std::vector<TxnScanResult> scans{};
  std::string stamp{}, retry{};  // lib/client/txn/logic/read_stamp.h; empty: none
};

}  // namespace cantle::client

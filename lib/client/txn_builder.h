// TxnBuilder: collects the operations of a transaction from keys that may have points. Pure.
//
// It needs no partition maps. Pass `dimensions` to Client::txn, which compares them with the tables' keyspaces.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/result.h"
#include "lib/model/ids.h"
#include "lib/model/messages/txn_messages.h"
#include "lib/model/space/point.h"

namespace cantle::client {

struct TxnBuilder {
  // `op.key` is the name alone. `point` is empty unless the table is spatial.
  base::Status add(model::TxnOp op, const model::Point& point) {
    TRY(model::validate_table_name(op.table));
    if (point.size() > model::kDimensionsMax)
      return base::fail(base::Code::invalid,
                        "a point has at most " + std::to_string(model::kDimensionsMax) + " coordinates");
    if (dimensions.try_emplace(op.table, point.size()).first->second != point.size())
      return base::fail(base::Code::invalid, "the keys of table " + op.table +
                                                 " must all have a point of the same dimension, or all have none");
    TRY_ASSIGN(op.key, model::join_point_key(point.size(), point, op.key));
    ops.push_back(std::move(op));
    return base::ok();
  }

  std::vector<model::TxnOp> ops{};
  std::map<std::string, size_t> dimensions{};
};

}  // namespace cantle::client

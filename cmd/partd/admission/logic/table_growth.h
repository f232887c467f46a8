// TableGrowth: whether a transaction may make a table larger, for the option max_bytes.
#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string_view>
#include <utility>

#include "lib/common/model/messages/txn_messages.h"

namespace cantle::proto::admission {

class TableGrowth {
 public:
  // All operations on a key must be in one call. Only a check of a value proves the size of what a write replaces.
  void add(std::span<const model::TxnOp> ops, std::string_view table) {
    std::map<std::string_view, size_t> checked;
    for (const auto& op : ops)
      if (op.op == model::TxnOpKind::check && op.expect && op.expect->value && op.table == table)
        checked[op.key] = op.key.size() + op.expect->value->size();
    for (const auto& op : ops) {
      if (op.table != table || !model::is_write(op.op)) continue;
      unknown_ = unknown_ || op.op == model::TxnOpKind::incr || op.op == model::TxnOpKind::append;
      if (op.op == model::TxnOpKind::put) added_ += op.key.size() + op.value.size();
      if (const auto old = checked.find(op.key); old != checked.end()) freed_ += std::exchange(old->second, 0);
    }
  }
  bool may_grow() const { return unknown_ || (added_ != 0 && added_ >= freed_); }

 private:
  size_t added_ = 0, freed_ = 0;
  bool unknown_ = false;
};

}  // namespace cantle::proto::admission

#include "lib/api/own_writes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "lib/api/convert.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/series.h"

namespace cantle::api {
namespace {

std::string describe_txn_key(const model::TxnOp& op, size_t dimensions) {
  if (op.key.empty()) return "table " + op.table;
  return "table " + op.table + ", key " + std::string(model::split_point_key(dimensions, op.key).name);
}

base::Result<int64_t> own_number(const BufferedOp& at, const model::TxnValue& state) {
  if (!state.found) return 0;
  if (const auto number = model::parse_number(state.value)) return *number;
  return base::fail(base::Code::invalid,
                    describe_txn_key(at.op, at.dimensions) + ": the value is not a signed 64-bit decimal integer");
}

base::Status add_increments(const Increments& added, model::TxnValue& state) {
  const auto& write = *added.first;
  TRY_ASSIGN(const auto number, own_number(write, state));
  if (number + added.lowest_sum < INT64_MIN || number + added.highest_sum > INT64_MAX)
    return base::fail(base::Code::invalid, describe_txn_key(write.op, write.dimensions) +
                                               ": the sum does not fit in a signed 64-bit integer");
  state.value = std::to_string(static_cast<int64_t>(number + added.sum));
  return base::ok();
}

base::Status write_own_value(const BufferedOp& write, model::TxnValue& state) {
  const auto& op = write.op;
  if (op.op == model::TxnOpKind::append) {
    if (state.value.size() + op.value.size() > model::kValueMax)
      return base::fail(base::Code::too_large, describe_txn_key(op, write.dimensions) +
                                                   ": appending would grow the value past the limit of " +
                                                   std::to_string(model::kValueMax) + " bytes");
    state.value += op.value;
  } else if (op.op == model::TxnOpKind::incr) {
    return add_increments({&write, op.by, op.by, op.by}, state);
  } else {
    state.value = op.value;
  }
  return base::ok();
}

void write_own_header(const BufferedOp& write, uint64_t default_ttl_ms, model::TxnValue& state) {
  if (!state.found || model::is_blind_write(write.op))
    state.expires_ms = model::expiry_after(write.op.ttl_ms.value_or(default_ttl_ms), write.added_ms);
  state.found = !write.deleted;
}

base::Result<bool> own_check_holds(const BufferedOp& check, const model::TxnValue& state) {
  const auto& op = check.op;
  if (op.expect) return state.found && op.expect->value == state.value;
  TRY_ASSIGN(const auto number, own_number(check, state));
  return number >= op.min.value_or(INT64_MIN) && number <= op.max.value_or(INT64_MAX);
}

}  // namespace

// A loop instead of recursion, because a list can have millions of operations.
BufferedOp::~BufferedOp() {
  for (auto next = std::move(earlier); next.use_count() == 1;) next = BufferedOpPtr(next->earlier);
}

std::vector<const BufferedOp*> writes_to_send(const BufferedOp& last) {
  std::vector<const BufferedOp*> writes;
  for (const auto* at = &last; writes.size() < last.sent_ops; at = at->earlier.get())
    if (model::is_write(at->op.op)) writes.push_back(at);
  std::ranges::reverse(writes);
  return writes;
}

base::Status apply_own_writes(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state) {
  const auto* first = last.increments.first;
  for (const auto* write : writes_to_send(first != nullptr ? *first : last)) {
    TRY(write_own_value(*write, state));
    write_own_header(*write, default_ttl_ms, state);
  }
  return first != nullptr ? add_increments(last.increments, state) : base::ok();
}

void apply_own_headers(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state) {
  const auto* first = last.increments.first;
  for (const auto* write : writes_to_send(first != nullptr ? *first : last))
    write_own_header(*write, default_ttl_ms, state);
}

Status evaluate_own_checks(const BufferedOp& last, model::TxnValue state) {
  std::vector<const BufferedOp*> pending;
  for (const auto* at = &last; at != nullptr; at = at->earlier.get())
    if (!pending.empty() || model::is_check(at->op.op)) pending.push_back(at);
  std::ranges::reverse(pending);
  for (const auto* at : pending) {
    if (model::is_write(at->op.op)) {
      if (const auto written = write_own_value(*at, state); !written) return to_public(written.error());
      state.found = !at->deleted;
      continue;
    }
    const auto holds = own_check_holds(*at, state);
    if (!holds) return to_public(holds.error());
    if (!*holds) return failed_check(at->op, at->dimensions, at->check_index);
  }
  return std::monostate();
}

Error failed_check(const model::TxnOp& check, size_t dimensions, size_t index) {
  auto error = to_public({base::Code::condition_failed,
                          "the check of " + describe_txn_key(check, dimensions) + " failed; nothing was applied"});
  error.check = index;
  return error;
}

}  // namespace cantle::api

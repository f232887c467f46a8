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

base::Status add_increments(const WriteRun& added, model::TxnValue& state) {
  const auto& write = *added.first;
  TRY_ASSIGN(const auto number, own_number(write, state));
  if (number + added.lowest_sum < INT64_MIN || number + added.highest_sum > INT64_MAX)
    return base::fail(base::Code::invalid, describe_txn_key(write.op, write.dimensions) +
                                               ": the sum does not fit in a signed 64-bit integer");
  state.value = std::to_string(static_cast<int64_t>(number + added.sum));
  return base::ok();
}

base::Status check_append(const BufferedOp& write, size_t length) {
  if (length <= model::kValueMax) return base::ok();
  return base::fail(base::Code::too_large, describe_txn_key(write.op, write.dimensions) +
                                               ": appending would grow the value past the limit of " +
                                               std::to_string(model::kValueMax) + " bytes");
}

// Applies as many of the appends in the run that ends with `end` as the first `head` bytes need.
base::Status add_appends(const BufferedOp& end, size_t head, model::TxnValue& state) {
  const auto* first = end.run.first;
  const size_t start = state.value.size();
  TRY(check_append(*first, start + end.run.appended));
  const auto suffices = [&](const BufferedOp& at) { return start + at.run.appended >= head; };
  const auto* at = &end;
  while (at != first && suffices(*at->earlier)) at = suffices(*at->run.jump) ? at->run.jump : at->earlier.get();
  if (at != &end) state.length = start + end.run.appended;
  state.value.resize(start + at->run.appended);
  for (; at != first->earlier.get(); at = at->earlier.get())
    if (const auto& bytes = at->op.value; at->op.op == model::TxnOpKind::append)
      bytes.copy(state.value.data() + start + at->run.appended - bytes.size(), bytes.size());
  return base::ok();
}

// The last operation of each run of writes_to_send(), oldest first.
std::vector<const BufferedOp*> run_ends(const BufferedOp& last) {
  std::vector<const BufferedOp*> ends{&last};
  while (ends.back()->run.first->sent_ops > 1) ends.push_back(ends.back()->run.first->earlier.get());
  std::ranges::reverse(ends);
  return ends;
}

base::Status write_own_value(const BufferedOp& write, model::TxnValue& state) {
  const auto& op = write.op;
  if (op.op == model::TxnOpKind::append) {
    TRY(check_append(write, state.value.size() + op.value.size()));
    state.value += op.value;
  } else if (op.op == model::TxnOpKind::incr) {
    return add_increments({.first = &write, .sum = op.by, .lowest_sum = op.by, .highest_sum = op.by}, state);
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

// The jump pointers are those of a skew-binary random-access list.
void extend_run(BufferedOp& last, const BufferedOp& earlier) {
  const auto& op = last.op;
  const auto& before = earlier.run;
  const bool check = model::is_check(op.op);
  auto& run = last.run;
  if (check || (before.first != nullptr && before.first->op.op == op.op && !model::is_blind_write(op))) {
    const auto& middle = before.jump->run;
    run = before;
    run.depth++;
    run.jump = before.depth - middle.depth == middle.depth - middle.jump->run.depth ? middle.jump : &earlier;
  } else {
    run.first = run.jump = &last;
  }
  if (!check) run.last = &last;
  if (op.op == model::TxnOpKind::append) run.appended += op.value.size();
  if (op.op == model::TxnOpKind::incr) run.sum += op.by;
  run.lowest_sum = std::min(run.lowest_sum, run.sum);
  run.highest_sum = std::max(run.highest_sum, run.sum);
}

base::Status apply_own_writes(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state, size_t head) {
  for (const auto* end : run_ends(last)) {
    const auto& run = end->run;
    switch (run.first->op.op) {
      case model::TxnOpKind::append: TRY(add_appends(*end, end == &last ? head : SIZE_MAX, state)); break;
      case model::TxnOpKind::incr: TRY(add_increments(run, state)); break;
      default: state.value = run.last->op.value;
    }
    write_own_header(*run.first, default_ttl_ms, state);
  }
  return base::ok();
}

void apply_own_headers(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state) {
  for (const auto* end : run_ends(last)) write_own_header(*end->run.first, default_ttl_ms, state);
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

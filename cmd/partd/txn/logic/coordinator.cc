#include "cmd/partd/txn/logic/coordinator.h"

#include <algorithm>
#include <utility>

#include "lib/base/retryable.h"
#include "lib/model/txn_failure.h"

namespace cantle::proto::txn {

using base::Code;
using model::is_operation_error;

namespace {

// A conflict ends with the other transaction. After an unknown outcome, a new attempt could commit a second time.
bool allows_new_attempt(Code code) {
  return base::is_retryable_except(code, {Code::outcome_unknown}) || code == Code::conflict;
}

base::Result<model::TxnReply> repeated_refusal(const base::Error& refusal) {
  if (const auto cause = model::parse_number(refusal.detail)) return base::fail(model::decode_operation_error(*cause));
  return model::TxnReply{.repeat = true};
}

}  // namespace

Coordinator::Coordinator(const std::vector<model::TxnOp>& ops, std::vector<std::vector<uint32_t>> parts,
                         Options options)
    : parts_(std::move(parts)), options_(options), replies_(parts_.size()) {
  for (const auto& op : ops) kinds_.push_back(op.op);
  writes_ = std::ranges::any_of(kinds_, model::is_write);
}

Next Coordinator::send(Step step, size_t first, size_t end, bool holds_locks) {
  step_ = step;
  awaited_ = end - first;
  Next next;
  for (size_t index = first; index < end; index++) next.sends.push_back({step, index, holds_locks});
  return next;
}

Next Coordinator::start() {
  if (!writes_ && (parts_.size() == 1 || options_.conflicts < kOptimisticReads))
    return send(Step::read, 0, parts_.size(), false);
  if (writes_ && options_.resent && parts_.size() > 1) return send(Step::look_up, 0, 1, false);
  return prepare_or_commit();
}

Next Coordinator::prepare_or_commit() {
  if (parts_.size() == 1) return send(Step::commit, 0, 1, false);
  return send(Step::prepare, 1, parts_.size(), parts_.size() > 2);
}

void Coordinator::note_failure(size_t part, const base::Result<model::TxnPartReply>& reply) {
  const auto& indexes = parts_[part];
  if (reply) {
    if (reply->result.committed) return;
    auto result = reply->result;
    result.failed = indexes[std::min<size_t>(result.failed.value_or(0), indexes.size() - 1)];
    if (!failure_ || !*failure_ || result.failed < (*failure_)->failed) failure_ = std::move(result);
    return;
  }
  auto error = reply.error();
  if (!is_operation_error(error)) {
    if (error.code == Code::outcome_unknown) error.code = Code::unavailable;  // no decision exists
    if (!error_ || allows_new_attempt(error_->code)) error_ = std::move(error);
    return;
  }
  if (const auto at = model::parse_number(error.detail); at && static_cast<size_t>(*at) < indexes.size()) {
    error.detail = std::to_string(indexes[*at]);
    error.text = "operation " + std::to_string(indexes[*at] + 1) + ": " + error.text;
  }
  if (!failure_) failure_ = base::fail(std::move(error));
}

Next Coordinator::replied(size_t part, base::Result<model::TxnPartReply> reply) {
  if (at_home(step_) && step_ != Step::read_locked) return home_replied(reply);
  if (step_ == Step::read_again && reply) {
    if (reply->stamps != replies_[part].stamps && !error_)
      error_ = base::Error(Code::conflict, "a key changed while the transaction was reading");
  } else {
    note_failure(part, reply);
    if (reply) std::ranges::move(reply->locks, std::back_inserter(locks_));
    if (reply) replies_[part] = std::move(*reply);
  }
  return --awaited_ == 0 ? round_ended() : Next{};
}

Next Coordinator::round_ended() {
  // A failed check stands on its own. Any other failure counts only if all checks hold.
  if (error_ && (!failure_ || !*failure_)) return end(base::fail(*error_));
  if (failure_ && !writes_) return end(*failure_);
  if (failure_) {
    // The data may be that of an earlier attempt of the same request, which only the home knows.
    auto next = send(Step::refuse, 0, 1, false);
    if (!*failure_) next.sends.front().cause = model::encode_operation_error(failure_->error());
    next.release = std::exchange(locks_, {});
    return next;
  }
  if (step_ == Step::prepare) return send(writes_ ? Step::commit : Step::read_locked, 0, 1, true);
  if (step_ == Step::read && parts_.size() > 1) return send(Step::read_again, 0, parts_.size(), false);
  return end(values());
}

Next Coordinator::home_replied(const base::Result<model::TxnPartReply>& reply) {
  if (!reply && reply.error().code == Code::outcome_unknown) {
    locks_.clear();
    return end(base::fail(reply.error()));
  }
  if (reply && reply->result.repeat) return end(reply->result);
  if (!reply && reply.error().code == Code::condition_failed) return end(repeated_refusal(reply.error()));
  if (reply && step_ == Step::look_up) return prepare_or_commit();
  note_failure(0, reply);
  if (!reply && !is_operation_error(reply.error())) return end(base::fail(reply.error()));
  // The home has not recorded this error: it does not know the operation's index in the whole request.
  if (!reply && step_ == Step::commit && options_.resent) return round_ended();
  if (failure_) return end(*failure_);
  auto decided = std::exchange(locks_, {});
  auto next = end(reply->result);
  next.resolve = std::move(decided);
  return next;
}

Next Coordinator::end(base::Result<model::TxnReply> answer) {
  Next next;
  next.release = std::exchange(locks_, {});
  next.retry = !answer && allows_new_attempt(answer.error().code);
  next.answer = std::move(answer);
  return next;
}

base::Result<model::TxnReply> Coordinator::values() {
  std::vector<model::TxnValue> by_op(kinds_.size());
  for (size_t index = 0; index < parts_.size(); index++) {
    auto& got = replies_[index].result.values;
    size_t next = 0;
    for (const auto op : parts_[index]) {
      if (kinds_[op] != model::TxnOpKind::get) continue;
      if (next == got.size()) return base::fail(Code::malformed, "a server returned too few values");
      by_op[op] = std::move(got[next++]);
    }
  }
  model::TxnReply reply{true};
  size_t bytes = 0;
  for (size_t op = 0; op < kinds_.size(); op++) {
    bytes += by_op[op].value.size();
    if (kinds_[op] == model::TxnOpKind::get) reply.values.push_back(std::move(by_op[op]));
  }
  if (bytes > model::kTxnReadBytesMax) return base::fail(model::txn_reply_too_large());
  return reply;
}

}  // namespace cantle::proto::txn

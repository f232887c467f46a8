#include "cmd/partd/txn/logic/coordinator.h"

#include <algorithm>
#include <numeric>
#include <span>
#include <utility>

#include "lib/client/txn/logic/seen_positions.h"
#include "lib/common/base/check.h"
#include "lib/common/base/retryable.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::proto::txn {

using base::Code;
using model::is_operation_error;

namespace {

// A conflict ends with the other transaction. After an unknown outcome, a new attempt could commit a second time.
bool allows_new_attempt(Code code) {
  return base::is_retryable_except(code, {Code::outcome_unknown}) || code == Code::conflict;
}

// Before the decision, only a lock can have an unknown outcome.
void report_as_not_applied(base::Error& error) {
  constexpr std::string_view kOfWrite = model::kMayStillCommit;
  error.code = Code::unavailable;
  if (error.text.starts_with(kOfWrite)) error.text.replace(0, kOfWrite.size(), "a lock was not confirmed");
}

bool has_result(model::TxnOpKind kind) { return kind == model::TxnOpKind::get || kind == model::TxnOpKind::incr; }

base::Result<model::TxnReply> repeated_refusal(const base::Error& refusal) {
  if (const auto cause = model::parse_number(refusal.detail)) return base::fail(model::decode_operation_error(*cause));
  return model::TxnReply{.repeat = true};
}

bool part_is_unchanged(const model::TxnPosition& seen, const model::TxnPartReply& read) {
  return read.position && is_unchanged_since(seen, *read.position, read.stamps);
}

}  // namespace

bool is_guard(std::span<const model::TxnOp> ops) {
  return std::ranges::all_of(ops, [](const model::TxnOp& op) {
    return op.op == model::TxnOpKind::check && op.expect && op.expect->value && !op.expires_ms;
  });
}

Coordinator::Coordinator(const std::vector<model::TxnOp>& ops, std::vector<std::vector<uint32_t>> parts,
                         Options options)
    : parts_(std::move(parts)), options_(options), replies_(parts_.size()) {
  kinds_.reserve(ops.size());
  for (const auto& op : ops) kinds_.push_back(op.op);
  writes_ = std::ranges::any_of(kinds_, model::is_write);
  queues_ = options.may_queue && parts_.size() > 1 && std::ranges::all_of(kinds_, model::is_write);
  for (const auto& indexes : parts_) key_parts_ += !model::is_range_check(ops[indexes.front()]);
}

Coordinator::Coordinator(std::vector<model::TxnOpKind> kinds, size_t home_ops, size_t range_checks, Options options)
    : kinds_(std::move(kinds)), options_(options), writes_(true), large_(true) {
  uint32_t first = 0;
  for (const size_t count : {home_ops, kinds_.size() - home_ops - range_checks, range_checks}) {
    if (count == 0) continue;
    auto& indexes = parts_.emplace_back(count);
    std::iota(indexes.begin(), indexes.end(), first);
    first = indexes.back() + 1;
  }
  key_parts_ = parts_.size() - (range_checks != 0 ? 1 : 0);
  replies_.resize(parts_.size());
}

Next Coordinator::send(Step step, size_t first, size_t end, bool holds_locks) {
  CHECK(awaited_ == 0 && first < end && end <= parts_.size());
  CHECK(!at_home(step) || end == 1);
  CHECK(step != Step::commit || (writes_ && !failure_ && !error_));
  step_ = step;
  awaited_ = end - first;
  Next next;
  next.sends.reserve(awaited_);
  for (size_t index = first; index < end; index++) {
    // With a write in progress, comparing positions would only add a round.
    if (replies_[index].pending) replies_[index].position.reset();
    next.sends.push_back({step, index, holds_locks, 0, replies_[index].position});
  }
  return next;
}

Next Coordinator::start() {
  if (key_parts_ == 0) return send(Step::check_ranges, 0, parts_.size(), false);
  if (!writes_ && (key_parts_ == 1 || options_.partial || options_.conflicts < kOptimisticReads))
    return send(Step::read, 0, key_parts_, false);
  if (writes_ && options_.resent && parts_.size() > 1) return send(Step::look_up, 0, 1, false);
  return prepare_or_commit();
}

Next Coordinator::prepare_or_commit() {
  if (parts_.size() == 1) return send(Step::commit, 0, 1, false);
  if (options_.home_is_guard) {
    if (has_ranges()) prepares_next_ = 0;
    return prepare_large(1, true);
  }
  if (large_) {
    // Without other locks it may wait for any transaction, so those with the same home key take turns.
    if (key_parts_ > 1) prepares_next_ = 1;
    return prepare_large(0, false);
  }
  // Without locks at their homes, two transactions could each insert into the other's range.
  const size_t first = (writes_ && has_ranges()) || (queues_ && key_parts_ >= kPrepareHomeParts) ? 0 : 1;
  auto next = send(Step::prepare, first, key_parts_, key_parts_ - first > 1);
  if (first == 0) next.sends.front().step = Step::prepare_home;
  return next;
}

Next Coordinator::prepare_large(size_t part, bool holds_locks) {
  auto next = send(Step::prepare, part, part + 1, holds_locks);
  if (part == 0) next.sends.front().step = Step::prepare_home;
  return next;
}

std::vector<size_t> Coordinator::stop_queueing() {
  std::vector<size_t> waiting;
  if (!std::exchange(queues_, false)) return waiting;
  for (size_t index = 0; index < parts_.size(); index++)
    if (!replies_[index].result.committed) waiting.push_back(index);
  return waiting;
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
    if (error.code == Code::outcome_unknown) report_as_not_applied(error);
    if (!error_ || allows_new_attempt(error_->code)) error_ = std::move(error);
    return;
  }
  if (const auto at = model::parse_number(error.detail); at && static_cast<size_t>(*at) < indexes.size()) {
    error.detail = std::to_string(indexes[*at]);
    error.text = "operation " + std::to_string(indexes[*at] + 1) + ": " + error.text;
  }
  if (!failure_) failure_ = base::fail(std::move(error));
}

void Coordinator::keep(size_t part, model::TxnPartReply reply) {
  std::ranges::move(reply.locks, std::back_inserter(part == 0 ? home_locks_ : locks_));
  for (const auto& got : reply.result.values) read_bytes_ += got.value.size();
  if (read_bytes_ > model::kTxnReadBytesMax) {
    const auto& indexes = parts_[part];
    const auto get = std::ranges::find(indexes, model::TxnOpKind::get, [&](uint32_t op) { return kinds_[op]; });
    return note_failure(part, base::fail(model::txn_reply_too_large(static_cast<size_t>(get - indexes.begin()))));
  }
  expired_by_ = std::max(expired_by_, reply.expired_by.value_or(0));
  replies_[part] = std::move(reply);
}

void Coordinator::compare_stamps(size_t part, const std::vector<model::Version>& stamps) {
  auto& first = replies_[part];
  auto& got = first.result.values;
  if (options_.partial && stamps.size() == got.size() && first.stamps.size() == got.size()) {
    for (size_t i = 0; i < got.size(); i++)
      if (stamps[i] != first.stamps[i]) got[i] = {.skipped = true};
  } else if (stamps != first.stamps && !error_) {
    error_ = base::Error(Code::conflict, "a key changed while the transaction was reading");
  }
}

Next Coordinator::replied(size_t part, base::Result<model::TxnPartReply> reply) {
  CHECK(awaited_ > 0 && part < parts_.size());
  if (at_home(step_) && step_ != Step::read_locked) return home_replied(reply);
  if (step_ == Step::read_again && reply) {
    const bool by_position = std::exchange(replies_[part].position, std::nullopt).has_value();
    if (by_position && !reply->position) return {.sends = {Send{Step::read_again, part}}};
    if (!by_position) compare_stamps(part, reply->stamps);
  } else if (step_ == Step::expire) {
    note_failure(part, reply);
    if (reply && reply->result.committed) drop_expired(part, std::move(*reply));
  } else {
    note_failure(part, reply);
    if (reply) keep(part, std::move(*reply));
  }
  return --awaited_ == 0 ? round_ended() : Next{};
}

bool Coordinator::needs_second_round() const {
  return key_parts_ > 1 && !std::ranges::equal(seen_, std::span(replies_).first(key_parts_), part_is_unchanged);
}

bool Coordinator::is_expired(const std::optional<base::WallMs>& expires_ms) const {
  return model::has_expired(expires_ms.value_or(0), expired_by_);
}

Next Coordinator::expire_or_end() {
  const auto has_expired = [this](const model::TxnValue& value) { return is_expired(value.expires_ms); };
  Next next;
  for (size_t index = 0; index < parts_.size(); index++)
    if (is_expired(replies_[index].checked_until) || std::ranges::any_of(replies_[index].result.values, has_expired))
      next.sends.push_back({.step = Step::expire, .part = index, .expired_by = expired_by_});
  if (next.sends.empty()) return end(values());
  step_ = Step::expire;
  awaited_ = next.sends.size();
  next.release = take_locks();  // the deletes would wait for them
  return next;
}

// Only the expired values are taken from `again`, because the others may have changed since they were validated.
void Coordinator::drop_expired(size_t part, model::TxnPartReply again) {
  auto& got = replies_[part].result.values;
  bool replaced = is_expired(replies_[part].checked_until) || again.result.values.size() != got.size();
  for (size_t i = 0; i < got.size() && !replaced; i++) {
    if (!is_expired(got[i].expires_ms)) continue;
    got[i] = std::move(again.result.values[i]);
    replaced = got[i].found;
  }
  if (replaced && !error_) error_ = base::Error(Code::conflict, "a key was written while its record was expiring");
}

Next Coordinator::round_ended() {
  // A failed check stands on its own. Any other failure counts only if all checks hold.
  if (error_ && (!failure_ || !*failure_)) return end(base::fail(*error_));
  if (step_ == Step::expire) return end(failure_ ? *failure_ : values());
  if (const auto index = std::exchange(prepares_next_, std::nullopt); index && (!failure_ || !*failure_))
    return prepare_large(*index, true);
  if (!failure_ && step_ == Step::prepare && !writes_) return send(Step::read_locked, 0, 1, true);
  if (!failure_ && step_ == Step::read && needs_second_round()) return send(Step::read_again, 0, key_parts_, false);
  if (has_ranges() && step_ != Step::check_ranges && step_ != Step::commit && (!failure_ || !*failure_))
    return send(Step::check_ranges, key_parts_, parts_.size(), !locks_.empty() || !home_locks_.empty());
  if (failure_ && !writes_) return end(*failure_);
  if (failure_) {
    // The data may be that of an earlier attempt of the same request, which only the home knows.
    auto next = send(Step::refuse, 0, 1, false);
    if (!*failure_) next.sends.front().cause = model::encode_operation_error(failure_->error());
    next.release = take_locks();
    return next;
  }
  return writes_ ? send(Step::commit, 0, 1, true) : expire_or_end();
}

Next Coordinator::home_replied(const base::Result<model::TxnPartReply>& reply) {
  awaited_--;
  if (!reply && reply.error().code == Code::outcome_unknown) {
    locks_.clear();
    home_locks_.clear();
    return end(base::fail(reply.error()));
  }
  if (reply && reply->result.repeat) {
    auto repeat = reply->result;
    if (std::ranges::any_of(kinds_, has_result)) repeat.results_lost = true;
    return end(std::move(repeat));
  }
  if (!reply && reply.error().code == Code::condition_failed) return end(repeated_refusal(reply.error()));
  if (reply && step_ == Step::look_up) return prepare_or_commit();
  note_failure(0, reply);
  if (!reply && !is_operation_error(reply.error())) return end(base::fail(reply.error()));
  // The home has not recorded this error: it does not know the operation's index in the whole request.
  if (!reply && step_ == Step::commit && options_.resent) return round_ended();
  if (failure_) return end(*failure_);
  CHECK(step_ == Step::commit && reply && reply->result.committed);
  auto decided = std::exchange(locks_, {});
  if (home_locks_.empty()) replies_[0].result = reply->result;
  home_locks_.clear();
  auto next = end(values());
  next.resolve = std::move(decided);
  return next;
}

Next Coordinator::end(base::Result<model::TxnReply> answer) {
  CHECK(awaited_ == 0);  // a later reply could bring locks that are never released
  Next next;
  next.release = take_locks();
  next.retry = !answer && allows_new_attempt(answer.error().code);
  next.answer = std::move(answer);
  return next;
}

std::vector<model::TxnKey> Coordinator::take_locks() {
  if (large_) locks_.swap(home_locks_);  // the home goes first, because a refusal waits for its key
  std::ranges::move(home_locks_, std::back_inserter(locks_));
  home_locks_.clear();
  return std::exchange(locks_, {});
}

// Never fails for a transaction with writes, which has committed by now.
base::Result<model::TxnReply> Coordinator::values() {
  model::TxnReply reply{true};
  if (std::ranges::none_of(kinds_, has_result)) return reply;
  if (!writes_) reply.values.reserve(kinds_.size());
  std::vector<size_t> part_of(kinds_.size());
  for (size_t index = 0; index < parts_.size(); index++)
    for (const auto op : parts_[index]) part_of[op] = index;
  std::vector<std::pair<size_t, size_t>> taken(parts_.size());
  for (size_t op = 0; op < kinds_.size(); op++) {
    auto& got = replies_[part_of[op]].result;
    auto& [gets, sums] = taken[part_of[op]];
    if (kinds_[op] == model::TxnOpKind::get && gets < got.values.size()) {
      reply.values.push_back(std::move(got.values[gets++]));
    } else if (kinds_[op] == model::TxnOpKind::incr && got.results && sums < got.results->size()) {
      (reply.results ? *reply.results : reply.results.emplace()).push_back((*got.results)[sums++]);
    } else if (has_result(kinds_[op])) {
      if (!writes_) return base::fail(Code::malformed, "a server returned too few values");
      return model::TxnReply{.committed = true, .results_lost = true};
    }
  }
  return reply;
}

}  // namespace cantle::proto::txn

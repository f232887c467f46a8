#include "lib/client/txn/logic/direct_read.h"

#include <algorithm>
#include <utility>

#include "lib/client/txn/logic/seen_positions.h"

namespace cantle::client {

namespace {

bool check_passes(const model::TxnOp& op, const model::Expect& expect, const model::TxnGetRecord& record) {
  if (record.state == model::TxnGetRecord::State::absent) return expect.absent;
  if (expect.value && (record.value != *expect.value || record.length != expect.value->size())) return false;
  return !expect.absent && expect.version.value_or(record.stamp) == record.stamp &&
         op.expires_ms.value_or(record.expires_ms) == record.expires_ms;
}

}  // namespace

bool can_read_directly(std::span<const model::TxnOp> ops) {
  return ops.size() <= model::kTxnGetKeysMax && std::ranges::all_of(ops, [&](const model::TxnOp& op) {
           const bool plain_get = op.op == model::TxnOpKind::get && op.with_stamp != true;
           return (plain_get || op.op == model::TxnOpKind::check) && op.table == ops.front().table;
         });
}

DirectRead::DirectRead(std::span<const model::TxnOp> ops, bool partial)
    : ops_(ops), values_(ops.size()), partial_(partial) {
  // A coordinator reports this mistake.
  failed_ = partial && std::ranges::any_of(ops, model::is_check, &model::TxnOp::op);
}

std::optional<uint32_t> DirectRead::head(size_t op) const {
  const auto& expect = ops_[op].expect;
  if (second_round_) return 0;
  if (!expect) return ops_[op].head;
  return expect->value ? static_cast<uint32_t>(std::min(expect->value->size(), model::kValueMax)) : 0;
}

void DirectRead::add(size_t op, const model::TxnGetRecord& record, const model::TxnPosition& seen,
                     const model::TxnPosition& position, base::WallMs expired_by) {
  using State = model::TxnGetRecord::State;
  if (record.state == State::unanswered) {
    failed_ = true;
  } else if (record.state == State::locked || (second_round_ && record.stamp != values_[op].version)) {
    changed(op);
  } else if (!second_round_) {
    unchanged_ = unchanged_ && proto::txn::is_unchanged_since(seen, position, {&record.stamp, 1});
    keep(op, record);
    if (record.state == State::absent) expired_by_ = std::max(expired_by_, expired_by);
    if (record.expires_ms != 0) first_expiry_ = std::min(first_expiry_, record.expires_ms);
    failed_ = failed_ || first_expiry_ <= expired_by_;
  }
}

void DirectRead::keep(size_t op, const model::TxnGetRecord& record) {
  auto& state = values_[op];
  state.found = record.state == model::TxnGetRecord::State::found;
  state.version = record.stamp;
  const auto& expect = ops_[op].expect;
  failed_ = failed_ || (expect && !check_passes(ops_[op], *expect, record));
  if (expect || !state.found) return;
  bytes_ += record.value.size();
  failed_ = failed_ || bytes_ > model::kTxnReadBytesMax;
  state.value = record.value;
  if (record.expires_ms != 0) state.expires_ms = record.expires_ms;
  if (ops_[op].head) state.length = record.length;
}

void DirectRead::changed(size_t op) {
  values_[op] = {.skipped = true};
  failed_ = failed_ || !partial_;
}

DirectRead::Next DirectRead::message_ended() {
  if (failed_) return Next::coordinate;
  if (--awaited_ > 0) return Next::wait;
  if (messages_ == 1 || unchanged_ || second_round_) return Next::reply;
  second_round_ = true;
  return Next::read_again;
}

model::TxnReply DirectRead::take_reply() {
  size_t gets = 0;
  for (size_t op = 0; op < ops_.size(); op++) {
    if (ops_[op].op != model::TxnOpKind::get) continue;
    if (!values_[op].found) values_[op].version = {};
    if (gets != op) values_[gets] = std::move(values_[op]);
    gets++;
  }
  values_.resize(gets);
  return {.committed = true, .values = std::move(values_)};
}

}  // namespace cantle::client

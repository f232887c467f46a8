#include "cmd/partd/txn/logic/evaluate.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "cmd/partd/txn/logic/key_read.h"
#include "lib/common/base/check.h"
#include "lib/common/base/compare.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/read_stamp.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::proto::txn {

using base::Code;
using model::Op;
using model::TxnEntryKind;
using model::TxnOpKind;
using quorum::HeldValue;

namespace {

// A batch is closed at 1 MiB, so it has room for this.
constexpr size_t kResolveBytesMax = size_t{3} << 19;
constexpr size_t kResolveOverhead = 160;

using Held = std::optional<HeldValue>;

struct PartKey {
  std::string_view key;
  bool exclusive = false;
  uint32_t write = UINT32_MAX;  // the index of its resulting record
};

// Sorted and distinct.
std::vector<PartKey> part_keys(const std::vector<model::TxnOp>& ops) {
  std::vector<PartKey> keys;
  keys.reserve(ops.size());
  for (const auto& op : ops) keys.push_back({op.key, model::is_write(op.op)});
  std::ranges::sort(keys, [](const PartKey& a, const PartKey& b) {
    const int order = base::compare_bytes(a.key, b.key);
    return order != 0 ? order < 0 : a.exclusive && !b.exclusive;
  });
  const auto same_key = [](const PartKey& a, const PartKey& b) { return base::equal_bytes(a.key, b.key); };
  keys.erase(std::unique(keys.begin(), keys.end(), same_key), keys.end());
  return keys;
}

bool is_younger(const model::TxnEntry& lock, const model::TxnPartRequest& request) {
  return std::tie(lock.started_ms, lock.attempt) > std::tie(request.started_ms, request.attempt);
}

model::TxnValue value_of(const Held& held, std::optional<uint32_t> head = std::nullopt) {
  if (!held) return {};
  model::TxnValue out{true, std::string(held->value.substr(0, head.value_or(UINT32_MAX))), held->version,
                      model::expiry_field(held->expires_ms)};
  if (head) out.length = held->value.size();
  return out;
}

base::Result<int64_t> stored_number(bool exists, std::string_view value) {
  if (!exists) return 0;
  if (const auto number = model::parse_number(value)) return *number;
  return base::fail(Code::invalid, "the value is not a signed 64-bit decimal integer");
}

base::Result<bool> is_unchanged_in_store(const quorum::Judge& judge, model::Epoch epoch, const model::TxnOp& op) {
  TRY_ASSIGN(const auto stamp, model::decode_stamp(op.stamp.value_or("")));
  TRY_ASSIGN(const auto written, judge.store().last_write(op.key));
  return stamp.issued_by(judge.store().partition, epoch) && written <= stamp.lsn;
}

void add_stamps(const quorum::CommittedState& store, const model::TxnPartRequest& request,
                const model::ReadStamp& stamp, model::TxnReply& reply) {
  bool absent = false;
  auto value = reply.values.begin();
  for (const auto& op : request.ops) {
    if (op.op != TxnOpKind::get || value == reply.values.end()) continue;
    if (op.with_stamp == true) value->stamp = model::encode_stamp(stamp);
    absent = absent || (value->stamp && !value->found);
    ++value;
  }
  if (absent && store.stamp_issued) store.stamp_issued(stamp.partition);
}

// check_txn() cannot know the size of appended values, or which records have expired.
base::Status check_block_size(const std::vector<model::Record>& records, const model::TxnPartRequest& request) {
  constexpr size_t kEncodingBytes = 35, kExpiryBytes = 9;
  size_t bytes = 0;
  for (const auto& r : records)
    bytes += kEncodingBytes + r.key.size() + r.value.size() + (r.expires_ms != 0 ? kExpiryBytes : 0);
  if (bytes <= model::kBatchBytesMax) return base::ok();
  base::Error error(Code::too_large, "the locks and resulting values exceed " + std::to_string(model::kBatchBytesMax) +
                                         " bytes; divide the transaction");
  error.detail = std::to_string(request.ops.size() - 1);
  return base::fail(std::move(error));
}

bool check_holds(const model::TxnOp& op, const Held& held) {
  if (!op.expect) return held.has_value();
  const auto& e = *op.expect;
  if (!held) return e.absent;
  if (op.expires_ms && *op.expires_ms != held->expires_ms) return false;
  return !e.absent && (!e.version || *e.version == held->version) && (!e.value || *e.value == held->value);
}

// The first failed check, or else the first error that a value causes, or else the values of the gets.
// `checked_until` gets the first expiry time of the records that the checks found.
template <class Lookup, class Unchanged>
base::Result<model::TxnReply> checks_and_gets(const quorum::Judge& judge, const model::TxnPartRequest& request,
                                              const Lookup& lookup, const Unchanged& unchanged,
                                              std::optional<base::WallMs>& checked_until) {
  model::TxnReply reply;
  std::optional<base::Error> error;
  size_t bytes = request.read_bytes.value_or(0);
  for (uint32_t i = 0; i < request.ops.size(); i++) {
    const auto& op = request.ops[i];
    if (model::is_write(op.op) || (op.op == TxnOpKind::get && (request.stamps_only || error))) continue;
    TRY_ASSIGN(const auto held, lookup(op));
    const bool hidden = request.guarded && held && judge.is_redis_encoded(held->value);
    if (op.op != TxnOpKind::get && held && held->expires_ms != 0)
      checked_until = std::min(checked_until.value_or(UINT64_MAX), held->expires_ms);
    bool holds = true;
    if (op.op == TxnOpKind::get) {
      if (reply.values.empty()) reply.values.reserve(request.ops.size() - i);
      reply.values.push_back(value_of(held, op.head));
      bytes += reply.values.back().value.size();
      if (bytes > model::kTxnReadBytesMax) error = model::txn_reply_too_large(i);
    } else if (op.op == TxnOpKind::check) {
      holds = check_holds(op, held);
    } else if (op.op == TxnOpKind::unchanged) {
      TRY_ASSIGN(holds, unchanged(op));
    } else if (const auto number = stored_number(held.has_value(), held ? held->value : "")) {
      holds = *number >= op.min.value_or(INT64_MIN) && *number <= op.max.value_or(INT64_MAX);
    } else if (!error) {
      error = number.error();
      error->detail = std::to_string(i);
    }
    // A failed check would return the value too.
    if (hidden && !error && (!holds || op.op == TxnOpKind::get || (op.expect && op.expect->value))) {
      error = model::redis_encoded_error();
      error->detail = std::to_string(i);
    }
    if (holds || hidden) continue;
    TRY_ASSIGN(const auto current, lookup(op));  // `unchanged` has called the store, which ends a view
    return model::TxnReply{false, i, value_of(current)};
  }
  if (error) return base::fail(std::move(*error));
  reply.committed = true;
  return reply;
}

// `record` has the key's state before the operation, if that is needed, and gets the state after it.
base::Status apply_op(const model::TxnOp& op, model::Record& record, base::WallMs now, model::TxnReply& reply) {
  const bool exists = record.op == Op::put;
  if (op.op == TxnOpKind::del) {
    record.op = Op::del;
    record.value.clear();
    record.expires_ms = 0;
    return base::ok();
  }
  record.op = Op::put;
  if (!exists || (op.op == TxnOpKind::put && !op.keep_ttl))
    record.expires_ms = op.expires_ms.value_or(model::expiry_after(op.ttl_ms.value_or(0), now));
  if (op.op == TxnOpKind::put) {
    record.value = op.value;
  } else if (op.op == TxnOpKind::append) {
    if (record.value.size() + op.value.size() > model::kValueMax)
      return base::fail(Code::too_large, "appending would grow the value past the limit of " +
                                             std::to_string(model::kValueMax) + " bytes");
    record.value += op.value;
  } else {
    TRY_ASSIGN(const auto number, stored_number(exists, record.value));
    int64_t sum = 0;
    if (__builtin_add_overflow(number, op.by, &sum))
      return base::fail(Code::invalid, "the sum does not fit in a signed 64-bit integer");
    record.value = std::to_string(sum);
    (reply.results ? *reply.results : reply.results.emplace()).push_back(sum);
  }
  return base::ok();
}

// Notes a conflicting lock in `out`. False if the request has to give way.
bool may_wait(const model::TxnPartRequest& request, std::string_view key, const model::TxnEntry& lock,
              Evaluation& out) {
  out.after = {};
  out.reply = base::fail(Code::conflict, "a key is locked by another transaction");
  if (must_give_way(request, lock)) {
    out.blocker.reset();
    out.conflict = {std::string(key), lock.attempt};
    return false;
  }
  if (!out.blocker) out.blocker = {std::string(key), lock.attempt};
  return true;
}

// One partition's operations against the end of its log.
class PartEvaluator {
 public:
  PartEvaluator(const Slot& slot, const model::TxnPartRequest& request)
      : slot_(slot), request_(request), keys_(part_keys(request.ops)) {}

  // False if it must wait or cannot go on; out() says which. Otherwise `out().reply` is the outcome.
  bool run(bool with_writes) {
    if (with_writes && is_fenced()) return false;
    if (is_hidden() || meets_lock()) return false;
    std::optional<base::WallMs> checked_until;
    auto result = checks_and_gets(
        slot_.judge, request_, [this](const model::TxnOp& op) { return look(op.key); },
        std::bind_front(&PartEvaluator::is_unchanged, this), checked_until);
    // The transaction has failed already, and only a failed check takes precedence.
    if (!with_writes && !result && model::is_operation_error(result.error())) result = model::TxnReply{true};
    if (result && result->committed && with_writes)
      if (const auto applied = apply_writes(*result); !applied) result = base::fail(applied.error());
    out_.reply = result ? base::Result<model::TxnPartReply>(
                              model::TxnPartReply{.result = std::move(*result), .checked_until = checked_until})
                        : base::fail(result.error());
    // Deleting an expired record is a write, even if the key is only checked.
    return out_.damaged.empty() && (expired_.empty() || !meets_lock());
  }
  bool passed() const { return out_.reply && out_.reply->result.committed; }
  Evaluation& out() { return out_; }
  const std::vector<PartKey>& keys() const { return keys_; }
  model::Record& write_of(const PartKey& key) {
    CHECK(key.write < writes_.size());
    return writes_[key.write];
  }

  // Appends records, after the deletes of the expired records that were read or are replaced. A leader with a slower
  // clock must not find them again, and a watch must see each expiry.
  Evaluation finish(std::vector<model::Record> all) {
    CHECK(!out_.blocker && !out_.conflict);
    auto next = all.insert(all.begin(), expired_.size(), model::Record());
    for (const auto& [key, expires_ms] : expired_) *next++ = {Op::del, std::string(key), {}, {}, 0, 0, 0, expires_ms};
    if (const auto fits = check_block_size(all, request_); !fits) {
      all.resize(expired_.size());
      out_.reply = all.empty() ? base::fail(fits.error())
                               : base::fail(Code::conflict, "expired records had to be deleted first");
    }
    if (all.empty()) return std::move(out_);
    auto appended = slot_.judge.append(std::move(all), slot_.epoch, slot_.first);
    if (!appended) return {base::fail(appended.error())};
    out_.records = std::move(*appended);
    return std::move(out_);
  }

 private:
  bool is_fenced() {
    const auto refusal = slot_.judge.check_fence(0);
    if (!refusal || std::ranges::none_of(keys_, &PartKey::exclusive)) return false;
    out_.reply = base::fail(refusal->error);
    out_.after = refusal->after;
    return true;
  }

  // A transaction that writes to an open table can also read a standby's.
  bool is_hidden() {
    if (!model::is_between_instants(slot_.judge.fence())) return false;
    out_.reply = base::fail(model::between_instants_error(Code::overloaded));
    return true;
  }

  bool meets_lock() {
    for (const auto& [key, exclusive, write] : keys_) {
      const auto locks = slot_.judge.locks(key);
      if (!out_.blocker) out_.after = std::max(out_.after, locks.after);
      for (const auto* lock : locks.held)
        if (exclusive || expired_.contains(key) || lock->kind == TxnEntryKind::write_lock)
          if (!may_wait(request_, key, *lock, out_)) return true;
    }
    return out_.blocker.has_value();
  }

  base::Result<Held> look(const std::string& key) {
    auto found = slot_.judge.look(key);
    if (!found) {
      out_.damaged = key;
      return base::fail(found.error());
    }
    out_.after = std::max(out_.after, found->after);
    if (!found->held || !model::has_expired(found->held->expires_ms, now_)) return found->held;
    expired_[key] = found->held->expires_ms;
    return Held();
  }

  // For a write that does not depend on the old record, and may therefore replace a damaged one.
  void note_expiry(const std::string& key) {
    if (!slot_.judge.may_have_expired(key)) return;
    const auto found = slot_.judge.look(key);
    if (found && found->held && model::has_expired(found->held->expires_ms, now_))
      expired_[key] = found->held->expires_ms;
  }

  base::Result<bool> is_unchanged(const model::TxnOp& op) const {
    TRY_ASSIGN(const auto found, slot_.judge.look(op.key));
    if (found.after != model::Lsn{} || expired_.contains(op.key)) return false;
    return is_unchanged_in_store(slot_.judge, slot_.epoch, op);
  }

  base::Status apply_writes(model::TxnReply& reply) {
    size_t bytes = 0;
    writes_.reserve(keys_.size());
    for (const auto& op : request_.ops) {
      if (!model::is_write(op.op)) continue;
      const auto key = std::ranges::lower_bound(keys_, std::string_view(op.key), base::BytesLess(), &PartKey::key);
      CHECK(key != keys_.end() && key->exclusive);
      auto& index = key->write;
      const bool first = index == UINT32_MAX;
      if (first) {
        index = static_cast<uint32_t>(writes_.size());
        writes_.push_back({Op::del, op.key, {}, {}});
      }
      auto& record = writes_[index];
      bytes -= record.value.size();
      if (first && !model::is_blind_write(op)) {
        TRY_ASSIGN(const auto held, look(op.key));
        if (held) record = {Op::put, op.key, std::string(held->value), {}, 0, 0, 0, held->expires_ms};
      } else if (first) {
        note_expiry(op.key);
      }
      const size_t old_size = record.value.size();
      auto applied = apply_op(op, record, now_, reply);
      if (op.op == TxnOpKind::append && slot_.judge.refuses_append(record.value))
        applied = base::fail(model::redis_append_error(std::string_view(record.value).substr(0, old_size)));
      bytes += record.value.size();
      if (applied && bytes > model::kTxnBytesMax)
        applied = base::fail(Code::too_large, "the resulting values exceed " + std::to_string(model::kTxnBytesMax) +
                                                  " bytes; divide the transaction");
      if (applied) continue;
      applied.error().detail = std::to_string(&op - request_.ops.data());
      return applied;
    }
    return base::ok();
  }

  const Slot& slot_;
  const model::TxnPartRequest& request_;
  const base::WallMs now_ = slot_.judge.wall_time();
  std::vector<PartKey> keys_;
  std::map<std::string_view, base::WallMs> expired_;
  std::vector<model::Record> writes_;
  Evaluation out_;
};

// One partition's checks and gets against what is committed.
class PartReader {
 public:
  PartReader(const quorum::Judge& judge, model::Epoch epoch, const model::TxnPartRequest& request, base::WallMs now)
      : judge_(judge),
        request_(request),
        now_(now),
        position_{judge.store().partition, epoch, judge.shown()},
        stamps_(request.ops.size()) {}

  Evaluation run() {
    if (!meets_lock()) out_.reply = evaluate();
    return std::move(out_);
  }

 private:
  bool meets_lock() {
    for (size_t i = 0; i < request_.ops.size(); i++)
      for (const auto& lock : judge_.store().locks(request_.ops[i].key)) {
        if (lock.kind != TxnEntryKind::write_lock) continue;
        if (request_.partial)
          skipped_.insert(i);
        else if (!may_wait(request_, request_.ops[i].key, lock, out_))
          return true;
      }
    return out_.blocker.has_value();
  }

  base::Result<model::TxnPartReply> evaluate() {
    model::TxnPartReply reply;
    TRY_ASSIGN(reply.result, checks_and_gets(
                                 judge_, request_, [this](const model::TxnOp& op) { return look(op); },
                                 std::bind_front(&PartReader::is_unchanged, this), reply.checked_until));
    add_stamps(judge_.store(), request_, {position_.partition, position_.epoch, position_.lsn}, reply.result);
    for (const auto i : skipped_)
      if (i < reply.result.values.size()) reply.result.values[i] = {.skipped = true};
    for (size_t i = 0; i < stamps_.size(); i++)
      if (stamps_[i].none()) TRY(look(request_.ops[i]));
    reply.stamps = std::move(stamps_);
    reply.pending = judge_.last_uncommitted() != model::Lsn{};
    if (expired_.empty()) reply.position = position_;
    return reply;
  }

  // Also sets the operation's stamp. That of a skipped key stays zero, which differs from every other.
  base::Result<Held> look(const model::TxnOp& op) {
    const auto i = static_cast<size_t>(&op - request_.ops.data());
    if (skipped_.contains(i)) return Held();
    auto found = judge_.store().value(op.key);
    if (!found) {
      out_.damaged = op.key;
      return found;
    }
    auto& held = *found;
    if (held && model::has_expired(held->expires_ms, now_)) {
      if (expired_.insert(op.key).second) out_.expired.push_back({op.key, held->version, false, held->expires_ms});
      held.reset();
    }
    if (held && held->expires_ms != 0 && (position_.expires_ms == 0 || held->expires_ms < position_.expires_ms))
      position_.expires_ms = held->expires_ms;
    stamps_[i] = read_stamp(judge_, position_.epoch, op.key, held);
    return found;
  }

  base::Result<bool> is_unchanged(const model::TxnOp& op) const {
    if (expired_.contains(op.key)) return false;
    return is_unchanged_in_store(judge_, position_.epoch, op);
  }

  const quorum::Judge& judge_;
  const model::TxnPartRequest& request_;
  const base::WallMs now_;
  model::TxnPosition position_;
  std::vector<model::Version> stamps_;
  std::set<size_t> skipped_;
  std::set<std::string_view> expired_;
  Evaluation out_;
};

// The answer if the sequence number has been used, or if the judge cannot evaluate anything now.
std::optional<Evaluation> settled(const Slot& slot, const Sequence& sequence) {
  quorum::Write write;
  write.client = sequence.client;
  write.series = sequence.series;
  write.age_ms = sequence.age_ms;
  const auto known = slot.judge.begin(write, slot.epoch, slot.first);
  if (!known) return std::nullopt;
  if (const auto* repeat = std::get_if<quorum::Repeat>(&*known))
    return Evaluation{model::TxnPartReply{{.committed = true, .repeat = true}}, {}, repeat->after, true};
  const auto& refusal = std::get<quorum::Refusal>(*known);
  return Evaluation{base::fail(refusal.error), {}, refusal.after};
}

Evaluation append_only(const Slot& slot, std::vector<model::Record> records, Evaluation out) {
  if (records.empty()) return out;
  auto appended = slot.judge.append(std::move(records), slot.epoch, slot.first);
  if (!appended) return {base::fail(appended.error())};
  out.records = std::move(*appended);
  return out;
}

void add_decision(const model::TxnPartRequest& request, std::vector<model::Record>& records) {
  if (request.locks.empty()) return;
  model::TxnEntry decision{TxnEntryKind::decision, request.attempt};
  decision.locks = request.locks;
  records.push_back(model::txn_put_record(request.ops.front().key, decision));
}

void set_sequence(const Sequence& sequence, std::vector<model::Record>& records) {
  if (records.empty()) return;
  records.back().client = sequence.client;
  records.back().series = sequence.series;
}

}  // namespace

bool must_give_way(const model::TxnPartRequest& request, const model::TxnEntry& lock) {
  return request.holds_locks && (request.queues ? lock.attempt == request.attempt : !is_younger(lock, request));
}

bool must_ask_to_yield(const model::TxnPartRequest& request, const model::TxnEntry& lock) {
  return request.holds_locks && lock.kind == TxnEntryKind::write_lock && is_younger(lock, request);
}

std::optional<quorum::Blocker> until_unlocked(const quorum::Judge& judge, const std::string& key) {
  const auto locks = judge.locks(key);
  if (!locks.held.empty()) return quorum::Blocker{key, locks.held.front()->attempt};
  if (locks.after == model::Lsn{}) return std::nullopt;
  return quorum::Blocker{key, {}, std::nullopt, locks.after};
}

std::pair<std::vector<model::TxnKey>, std::vector<model::TxnKey>> split_locks(
    const std::vector<model::TxnKey>& locks, const std::vector<model::TxnKey>& listed) {
  std::set<std::tuple<model::Version, model::TableUuid, std::string_view>> known;
  for (const auto& lock : listed) known.emplace(lock.version, lock.table_uuid, lock.key);
  std::pair<std::vector<model::TxnKey>, std::vector<model::TxnKey>> out;
  for (const auto& lock : locks)
    (known.contains({lock.version, lock.table_uuid, lock.key}) ? out.first : out.second).push_back(lock);
  return out;
}

Evaluation look_up(const Slot& slot, const Sequence& sequence) {
  return settled(slot, sequence).value_or(Evaluation{});
}

Evaluation prepare(const Slot& slot, const model::TxnPartRequest& request,
                   const std::function<bool(std::string_view key, bool exclusive)>& is_wanted) {
  if (auto refused = settled(slot, {})) return std::move(*refused);
  PartEvaluator part(slot, request);
  if (!part.run(true)) return std::move(part.out());
  if (!part.passed()) return part.finish({});
  for (const auto& wanted : part.keys())
    if (is_wanted(wanted.key, wanted.exclusive))
      return {base::fail(Code::conflict, "an earlier request is waiting for a key")};
  std::vector<model::Record> records;
  records.reserve(part.keys().size());
  model::TxnEntry lock{TxnEntryKind::shared_lock, request.attempt, {}, request.started_ms, request.home};
  lock.large = request.large;
  for (const auto& wanted : part.keys()) {
    lock.kind = wanted.exclusive ? TxnEntryKind::write_lock : TxnEntryKind::shared_lock;
    if (wanted.exclusive) {
      auto& write = part.write_of(wanted);
      lock.op = write.op;
      lock.value = std::move(write.value);
      lock.expires_ms = write.expires_ms;
    }
    records.push_back(model::txn_put_record(wanted.key, lock));
  }
  auto out = part.finish(std::move(records));
  if (!out.reply) return out;
  add_stamps(slot.judge.store(), request, {slot.judge.store().partition, slot.epoch, slot.judge.last_uncommitted()},
             out.reply->result);
  if (request.large) {
    out.reply->locks.push_back({request.table, request.table_uuid, std::string(part.keys().front().key),
                                out.records.back().version, std::string(part.keys().back().key) + '\0'});
    return out;
  }
  out.reply->locks.reserve(out.records.size());
  for (const auto& record : out.records)
    if (record.op == Op::txn_put)
      out.reply->locks.push_back({request.table, request.table_uuid, std::string(record.key), record.version});
  return out;
}

Evaluation decide(const Slot& slot, const model::TxnPartRequest& request, const Sequence& sequence, int64_t cause) {
  if (auto known = settled(slot, sequence)) return std::move(*known);
  PartEvaluator part(slot, request);
  if (!part.run(request.commit)) return std::move(part.out());
  const auto& home = request.ops.front().key;
  std::vector<model::Record> records;
  if (request.commit && part.passed()) {
    records.reserve(part.keys().size() + 1);
    for (const auto& key : part.keys())
      if (key.exclusive) records.push_back(std::move(part.write_of(key)));
    add_decision(request, records);
  } else if (sequence.client != 0 && sequence.age_ms > 0 && part.out().reply) {
    // An earlier copy of the request may still arrive, and must not commit after this one has failed.
    const auto value = part.passed() && cause != 0 ? std::to_string(cause) : "";
    records.push_back({Op::none, home, value, {}, 0, 0, model::result_flags(model::ResultKind::refused)});
  }
  set_sequence(sequence, records);
  return part.finish(std::move(records));
}

Evaluation decide_prepared(const Slot& slot, const model::TxnPartRequest& request, const Sequence& sequence,
                           const std::vector<model::TxnKey>& own) {
  if (auto earlier = settled(slot, sequence)) return std::move(*earlier);
  // The unlocks come first, because the home key's lock and the decision share an index row.
  std::vector<model::Record> records, writes;
  for (const auto& wanted : own) {
    const auto held = slot.judge.locks(wanted.key).held;
    const auto found = std::ranges::find(held, wanted.version, &model::TxnEntry::version);
    if (found == held.end()) return {base::fail(Code::conflict, "the transaction has lost a lock")};
    const auto& lock = **found;
    records.push_back(model::txn_del_record(wanted.key, lock.kind, lock.attempt));
    if (lock.kind == TxnEntryKind::write_lock)
      writes.push_back({lock.op, wanted.key, lock.value, {}, 0, 0, 0, lock.expires_ms});
  }
  std::ranges::move(writes, std::back_inserter(records));
  add_decision(request, records);
  set_sequence(sequence, records);
  if (const auto fits = check_block_size(records, request); !fits) return {base::fail(fits.error())};
  return append_only(slot, std::move(records), {model::TxnPartReply{{true}}});
}

Evaluation resolve(const Slot& slot, const model::TxnPartRequest& request) {
  if (auto refused = settled(slot, {})) return std::move(*refused);
  Evaluation out;
  std::vector<model::Record> records;
  records.reserve(2 * request.locks.size());
  size_t bytes = 0;
  for (const auto& wanted : request.locks) {
    const auto locks = slot.judge.locks(wanted.key);
    out.after = std::max(out.after, locks.after);
    for (const auto* lock : locks.held) {
      if (lock->attempt != request.attempt || lock->version != wanted.version) continue;
      if (bytes > kResolveBytesMax) {
        out.reply = base::fail(Code::overloaded, "more locks are left than fit in one block; retry");
        break;
      }
      records.push_back(model::txn_del_record(wanted.key, lock->kind, lock->attempt));
      if (request.commit && lock->kind == TxnEntryKind::write_lock)
        records.push_back({lock->op, wanted.key, lock->value, {}, 0, 0, 0, lock->expires_ms});
      bytes += 2 * wanted.key.size() + records.back().value.size() + kResolveOverhead;
    }
  }
  return append_only(slot, std::move(records), std::move(out));
}

Evaluation forget(const Slot& slot, const std::vector<DecisionId>& decisions) {
  if (auto refused = settled(slot, {})) return std::move(*refused);
  std::vector<model::Record> records;
  records.reserve(decisions.size());
  for (const auto& id : decisions) records.push_back(model::txn_del_record(id.key, TxnEntryKind::decision, id.attempt));
  return append_only(slot, std::move(records), {});
}

Evaluation read(const quorum::Judge& judge, model::Epoch epoch, const model::TxnPartRequest& request,
                base::WallMs now) {
  if (!request.since) return PartReader(judge, epoch, request, now).run();
  // Locks are in the log too, so the same position means that no write lock has been added.
  const auto& since = *request.since;
  const bool same = since.partition == judge.store().partition && since.epoch == epoch && since.lsn == judge.shown();
  if (!same || model::has_expired(since.expires_ms, now)) return {};
  return {model::TxnPartReply{.position = since}};
}

model::TxnPartReply status(const quorum::Judge& judge, const model::TxnPartRequest& request, bool running,
                           const model::TxnEntry* decision) {
  model::TxnPartReply reply;
  // Only the home's resolver commits spans, and it deletes the decision afterwards.
  if (decision != nullptr && std::ranges::any_of(decision->locks, model::is_span)) return {.pending = true};
  if (decision != nullptr) {
    reply.locks = split_locks(request.locks, decision->locks).first;
    return reply;
  }
  reply.pending = running || judge.uncommitted_txns().has_decision(request.attempt);
  return reply;
}

}  // namespace cantle::proto::txn

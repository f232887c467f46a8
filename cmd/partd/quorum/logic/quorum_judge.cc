#include "cmd/partd/quorum/logic/quorum_judge.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_guard.h"

namespace cantle::proto::quorum {

using base::Code;
using model::Lsn;
using model::WriteKind;

namespace {

constexpr size_t kIdleBucketsMax = 1024;

size_t cost(std::string_view key, size_t value) { return kPendingCost + 2 * key.size() + value; }

// `detail` says what is there, for who wants to try again.
base::Error condition_failed(std::string text, const std::optional<HeldValue>& held) {
  base::Error e(Code::condition_failed, std::move(text));
  if (held) e.detail = model::to_string(held->version);
  return e;
}

// append and incr do not change when an existing record expires.
std::optional<uint64_t> kept_expiry(const std::optional<HeldValue>& held) {
  return held ? std::optional(held->expires_ms) : std::nullopt;
}

model::WriteOp expiry_op(std::string_view key, const HeldValue& held) {
  return {model::Op::del, key, {}, held.expires_ms, held.version};
}

size_t encoded_bytes(std::span<const model::WriteOp> ops) {
  constexpr size_t kEncodingBytesMax = 44;
  size_t bytes = 0;
  for (const auto& op : ops) bytes += kEncodingBytesMax + op.key.size() + op.value.size();
  return bytes;
}

bool needs_record(const model::ExpectView& e) { return e.version || e.value || e.present; }

// `detail` has the value that a transaction recorded with its refusal.
base::Error refused_before(const model::WriteOutcome& outcome) {
  base::Error e(Code::condition_failed, "the condition failed when this request was first evaluated");
  if (outcome.value != 0) e.detail = std::to_string(outcome.value);
  return e;
}

}  // namespace

std::optional<Verdict> Judge::begin(const Write& write, model::Epoch epoch, Lsn first) {
  CHECK(pending_.empty() || first > pending_.back().lsn);
  if (epoch != epoch_) {
    CHECK(pending_.empty());
    epoch_ = epoch;
    from_ = Lsn{first.value - 1};
  }
  if (shown_ < from_) {
    base::Error behind(Code::overloaded, "the store has not applied all committed writes; retry later");
    behind.retry_after_ms = kPendingRetryMs;
    return Refusal{std::move(behind), {}};
  }
  return judge_series(write);
}

KeyLocks Judge::locks(std::string_view key) const {
  return txns_.overlay(key, state_.locks ? state_.locks(key) : std::span<const model::TxnEntry>());
}

bool Judge::is_redis_encoded(std::string_view value) const {
  return model::is_redis_encoded(value) && state_.is_redis_table && state_.is_redis_table();
}

// A gateway can serve any hash table, and lacks the right to mark it. Without redis_format, only the value can tell.
bool Judge::refuses_append(std::string_view result) const {
  constexpr std::string_view kCollectionLetters = "hlez";  // see FLAT VALUES in cantle-redis-format(5)
  if (!model::is_redis_encoded(result)) return false;
  const bool collection = result.substr(model::kRedisReservedPrefix.size(), 1).find_first_of(kCollectionLetters) == 0;
  return is_redis_encoded(result) || (collection && state_.is_hash_table && state_.is_hash_table());
}

Lsn Judge::last_uncommitted(std::string_view key) const {
  const auto* newest = newest_of_key(key);
  return std::max(newest == nullptr ? Lsn{} : newest->lsn, txns_.overlay(key, {}).after);
}

uint64_t Judge::fence() const {
  uint64_t fence = state_.fence ? state_.fence() : 0;
  for (const auto& [lsn, pending] : fences_) fence = std::max(fence, pending);
  return fence;
}

std::optional<Refusal> Judge::check_fence(uint64_t writer) const {
  if (model::admits(fence(), writer)) return std::nullopt;
  return Refusal{model::fence_error(writer), fences_.empty() ? Lsn{} : fences_.rbegin()->first};
}

size_t Judge::delete_bucket(std::string_view key) { return base::crc32c(key) % kDeleteBuckets; }

base::Result<std::vector<model::RecordView>> Judge::append(std::vector<model::Record> records, model::Epoch epoch,
                                                           Lsn first) {
  size_t bytes = 0;
  for (const auto& r : records) bytes += cost(r.key, r.value.size());
  if (auto refusal = full(bytes)) return base::fail(std::move(refusal->error));
  bytes_ += bytes;
  std::vector<model::RecordView> views;
  views.reserve(records.size());
  for (auto& record : records) {
    const Lsn lsn{first.value + views.size()};
    record.version = model::quorum_version(epoch, lsn);
    note(std::move(record), lsn);
    const auto& r = pending_.back().record;
    views.push_back({r.op, r.key, r.value, r.version, r.client, r.series, r.flags, r.expires_ms});
    if (model::is_txn_record(r.op)) txns_.add(views.back());
    if (r.op == model::Op::fence) fences_[lsn] = model::fence_of(r.value);
  }
  return views;
}

Verdict Judge::judge(const Write& write, model::Epoch epoch, Lsn first) {
  CHECK(!write.ops.empty());
  if (auto known = begin(write, epoch, first)) return std::move(*known);
  if (write.kind != WriteKind::expire)
    if (auto fenced = check_fence(write.writer)) return std::move(*fenced);
  for (const auto& op : write.ops)
    if (const auto held = locks(op.key).held; !held.empty())
      return Refusal{{Code::unavailable, "the key is locked by a transaction; retry"},
                     {},
                     Blocker{std::string(op.key), held.front()->attempt}};
  if (write.kind == WriteKind::write) return judge_put(write, epoch, first);
  if (write.kind == WriteKind::expire) return judge_expire(write, epoch, first);
  CHECK(write.ops.size() == 1);
  const auto key = look(write.ops[0].key);
  if (!key) return Refusal{key.error(), {}};
  if (!is_expired(*key)) return judge_key(write, *key, epoch, first);
  const auto expiry = expiry_op(write.ops[0].key, *key->held);
  return judge_after_expiry(write, {&expiry, 1}, epoch, first);
}

bool Judge::is_expired(const Key& key) const {
  return key.held && key.held->expires_ms != 0 && model::has_expired(key.held->expires_ms, state_.wall_time());
}

bool Judge::may_have_expired(std::string_view key) const {
  if (const auto* newest = newest_of_key(key); newest != nullptr) return newest->record.expires_ms != 0;
  return state_.may_have_expired && state_.may_have_expired(key);
}

Verdict Judge::judge_put(const Write& write, model::Epoch epoch, Lsn first) {
  std::vector<model::WriteOp> expiries;
  for (const auto& op : write.ops) {
    if (!may_have_expired(op.key)) continue;
    // Errors are ignored, because a put must be able to replace a damaged record.
    if (const auto key = look(op.key); key && is_expired(*key)) expiries.push_back(expiry_op(op.key, *key->held));
  }
  if (!expiries.empty()) return judge_after_expiry(write, expiries, epoch, first);
  return add(write, write.ops, model::ResultKind::place, epoch, first);
}

Verdict Judge::judge_key(const Write& write, const Key& key, model::Epoch epoch, Lsn first) {
  switch (write.kind) {
    case WriteKind::append: return judge_append(write, key, epoch, first);
    case WriteKind::incr: return judge_incr(write, key, epoch, first);
    case WriteKind::cas: return judge_cas(write, key, epoch, first);
    case WriteKind::expire:
    case WriteKind::write: break;
  }
  return add(write, write.ops, model::ResultKind::place, epoch, first);
}

base::Result<Judge::Key> Judge::look(std::string_view key) const {
  Key out;
  if (const auto* newest = newest_of_key(key); newest != nullptr) {
    const auto& p = *newest;
    out.after = p.lsn;
    if (p.record.op == model::Op::put) out.held = HeldValue{p.record.version, p.record.value, p.record.expires_ms};
    return out;
  }
  TRY_ASSIGN(out.held, state_.value(key));
  return out;
}

// Nothing: it is new.
std::optional<Verdict> Judge::judge_series(const Write& write) {
  if (write.client == 0) return std::nullopt;
  bool whole = true;
  model::SeriesWindow asked;
  auto* window = windows_.find(write.client);
  if (window == nullptr) {
    auto known = state_.series(write.client);
    if (!known) return Refusal{known.error(), {}};
    whole = known->whole;
    if (whole)
      window = windows_.keep(write.client, std::move(known->window));
    else
      window = &(asked = std::move(known->window));
  }
  window->expire(state_.log_time());
  const auto old = [&] {
    return base::Error(Code::series_old, "sequence number " + std::to_string(write.series) + " is more than " +
                                             std::to_string(model::kSeriesWindow - 1) +
                                             " below the client's highest; its result is no longer kept");
  };
  if (model::below_window(write.series, window->high())) return Refusal{old(), {}};
  const auto* last = next_of_client(write.client, buckets_[client_bucket(write.client)].by_client);
  if (last != nullptr && write.series <= last->series_bound) {
    const Pending *high = last, *same = nullptr;
    for (const auto* p = last; p != nullptr && write.series <= p->series_bound;
         p = next_of_client(write.client, p->older.by_client)) {
      if (p->record.series > high->record.series) high = p;
      if (same == nullptr && p->record.series == write.series) same = p;
    }
    if (model::below_window(write.series, high->record.series)) return Refusal{old(), high->lsn};
    if (same != nullptr) {
      const auto& p = *same;
      if (p.outcome.kind == model::ResultKind::refused) return Refusal{refused_before(p.outcome), p.lsn};
      return Repeat{p.outcome, p.lsn, expiry_written(write, p.outcome)};
    }
  }
  if (const auto* entry = window->find(write.series)) {
    if (entry->outcome.kind == model::ResultKind::refused) return Refusal{refused_before(entry->outcome), {}};
    return Repeat{entry->outcome, {}, expiry_written(write, entry->outcome)};
  }
  if (write.age_ms > model::kSeriesAgeMaxMs)
    return Refusal{base::Error(Code::series_expired,
                               "the write was first sent " + std::to_string(write.age_ms) +
                                   " ms ago and can no longer be deduplicated; read the key before retrying"),
                   {}};
  if (!whole && write.age_ms > 0)
    return Refusal{base::Error(Code::series_expired,
                               "cannot deduplicate the write: the leader was bootstrapped without earlier results; "
                               "read the key before retrying"),
                   {}};
  return std::nullopt;
}

base::Result<model::SeriesWindow> Judge::results(uint64_t client) {
  model::SeriesWindow all;
  if (const auto* kept = windows_.find(client)) {
    all = *kept;
  } else {
    TRY_ASSIGN(auto known, state_.series(client));
    all = std::move(known.window);
    if (known.whole) windows_.keep(client, all);
  }
  const auto now_ms = state_.log_time();
  all.expire(now_ms);
  for (const auto* p = next_of_client(client, buckets_[client_bucket(client)].by_client); p != nullptr;
       p = next_of_client(client, p->older.by_client))
    all.add({p->record.series, p->outcome, now_ms});
  return all;
}

// A client's window does not store expiry times, so a repeat reads the time from the record.
std::optional<base::WallMs> Judge::expiry_written(const Write& write, const model::WriteOutcome& outcome) const {
  if (write.kind == WriteKind::write) return std::nullopt;
  const auto key = look(write.ops[0].key);
  if (!key || !key->held || key->held->version != model::quorum_version(outcome.epoch, outcome.lsn))
    return std::nullopt;
  return key->held->expires_ms;
}

Verdict Judge::judge_cas(const Write& write, const Key& key, model::Epoch epoch, Lsn first) {
  const auto& e = write.expect;
  const auto after = key.after;
  const auto refused = [&](base::Error error) -> Verdict {
    if (write.client != 0 && write.age_ms > 0) return refuse(write, std::move(error), epoch, first);
    return Refusal{std::move(error), after};
  };
  const auto failed = [&](const char* text) { return refused(condition_failed(text, key.held)); };
  if (e.absent && key.held) return failed("the key already exists");
  if (needs_record(e) && !key.held) return failed("the key does not exist");
  if (e.version && key.held->version != *e.version) return failed("the key has a different version");
  if (e.value && write.guarded && is_redis_encoded(key.held->value)) return refused(model::redis_encoded_error());
  if (e.value && key.held->value != *e.value) return failed("the key has a different value");
  auto op = write.ops[0];
  std::string value;  // the view of the held value ends with the next call to the store
  if (write.keep_value) op.value = value = key.held->value;
  if (write.keep_ttl) op.expires_ms = kept_expiry(key.held);
  return add(write, {&op, 1}, model::ResultKind::place, epoch, first);
}

Verdict Judge::judge_append(const Write& write, const Key& key, model::Epoch epoch, Lsn first) {
  const auto& op = write.ops[0];
  std::string value(key.held ? key.held->value : std::string_view());
  if (value.size() + op.value.size() > model::kValueMax)
    return Refusal{base::Error(Code::too_large, "appending would grow the value from " + std::to_string(value.size()) +
                                                    " to " + std::to_string(value.size() + op.value.size()) +
                                                    " bytes; the limit is " + std::to_string(model::kValueMax)),
                   key.after};
  value += op.value;
  if (refuses_append(value)) return Refusal{model::redis_append_error(key.held ? key.held->value : ""), key.after};
  const model::WriteOp put{model::Op::put, op.key, value, kept_expiry(key.held)};
  return add(write, {&put, 1}, model::ResultKind::length, epoch, first);
}

Verdict Judge::judge_incr(const Write& write, const Key& key, model::Epoch epoch, Lsn first) {
  const auto now = key.held ? model::parse_number(key.held->value) : base::Result<int64_t>(0);
  const auto invalid = [&](const char* text) { return Refusal{base::Error(Code::invalid, text), key.after}; };
  if (!now) return invalid("the value is not a signed 64-bit decimal integer");
  int64_t sum = 0;
  if (__builtin_add_overflow(*now, write.by, &sum)) return invalid("the sum does not fit in a signed 64-bit integer");
  const auto value = std::to_string(sum);
  const model::WriteOp put{model::Op::put, write.ops[0].key, value, kept_expiry(key.held)};
  return add(write, {&put, 1}, model::ResultKind::number, epoch, first);
}

Verdict Judge::judge_expire(const Write& write, model::Epoch epoch, Lsn first) {
  std::vector<model::WriteOp> current;
  std::optional<base::Error> overwritten;
  Lsn after;
  for (const auto& op : write.ops) {
    const auto key = look(op.key);
    // Without the detail, which would have the caller repair the first key instead of this one.
    if (!key) return Refusal{{key.error().code, key.error().text}, {}};
    after = std::max(after, key->after);
    if (!key->held) continue;
    if (key->held->version == op.version)
      current.push_back(op);
    else
      overwritten = base::Error(Code::conflict, "an expired record was overwritten");
  }
  if (current.empty()) return overwritten ? Verdict(Refusal{*overwritten, after}) : Verdict(Repeat{{}, after});
  auto verdict = add(write, current, model::ResultKind::place, epoch, first);
  if (auto* deleted = std::get_if<NewWrite>(&verdict)) deleted->refused = std::move(overwritten);
  return verdict;
}

// The expiries come first, so that the records of a batch still have consecutive LSNs.
Verdict Judge::judge_after_expiry(const Write& write, std::span<const model::WriteOp> expiries, model::Epoch epoch,
                                  Lsn first) {
  auto verdict = add({.kind = WriteKind::expire, .ops = expiries}, expiries, model::ResultKind::place, epoch, first);
  auto* deleted = std::get_if<NewWrite>(&verdict);
  if (deleted == nullptr) return verdict;
  if (encoded_bytes(expiries) + encoded_bytes(write.ops) > model::kBatchBytesMax) {
    deleted->refused = base::Error(Code::overloaded, "expired records had to be deleted before this batch; retry");
    deleted->refused->retry_after_ms = kPendingRetryMs;
    return verdict;
  }
  auto written = judge_key(write, {}, epoch, Lsn{first.value + expiries.size()});
  auto* both = std::get_if<NewWrite>(&written);
  if (both == nullptr) {
    deleted->refused = std::move(std::get<Refusal>(written).error);
    return verdict;
  }
  both->records.insert(both->records.begin(), deleted->records.begin(), deleted->records.end());
  return written;
}

base::WallMs Judge::expiry_of(const Write& write, const model::WriteOp& op) const {
  if (op.op != model::Op::put && write.kind != WriteKind::expire) return 0;
  if (op.expires_ms) return *op.expires_ms;
  return write.ttl_ms == 0 ? 0 : state_.wall_time() + write.ttl_ms;
}

Verdict Judge::add(const Write& write, std::span<const model::WriteOp> ops, model::ResultKind kind, model::Epoch epoch,
                   Lsn first) {
  size_t bytes = 0;
  for (const auto& op : ops) bytes += cost(op.key, op.value.size());
  if (auto refusal = full(bytes)) return std::move(*refusal);
  NewWrite out;
  Lsn lsn = first;
  for (const auto& op : ops) {
    model::Record r;
    r.op = op.op;
    r.key = op.key;
    r.value = op.value;
    r.expires_ms = expiry_of(write, op);
    r.version = model::quorum_version(epoch, lsn);
    if (&op == &ops.back()) {  // of a batch, the last one has it (lib/model/series.h)
      r.client = write.client;
      r.series = write.series;
      r.flags = model::result_flags(kind);
    }
    note(std::move(r), lsn);
    lsn = lsn.next();
  }
  bytes_ += bytes;
  out.records.reserve(ops.size());
  for (size_t i = pending_.size() - ops.size(); i < pending_.size(); i++) {
    const auto& r = pending_[i].record;
    out.records.push_back({r.op, r.key, r.value, r.version, r.client, r.series, r.flags, r.expires_ms});
  }
  out.outcome = pending_.back().outcome;
  return out;
}

// Its condition may come to hold, and what was sent before may still come.
Verdict Judge::refuse(const Write& write, base::Error error, model::Epoch epoch, Lsn first) {
  const auto bytes = cost(write.ops[0].key, 0);
  if (auto refusal = full(bytes)) return std::move(*refusal);
  model::Record r;
  r.op = model::Op::none;
  r.key = write.ops[0].key;
  r.version = model::quorum_version(epoch, first);
  r.client = write.client;
  r.series = write.series;
  r.flags = model::result_flags(model::ResultKind::refused);
  note(std::move(r), first);
  bytes_ += bytes;
  const auto& p = pending_.back();
  NewWrite out;
  out.records.push_back(
      {p.record.op, p.record.key, {}, p.record.version, p.record.client, p.record.series, p.record.flags});
  out.outcome = p.outcome;
  out.refused = std::move(error);
  return out;
}

std::optional<Refusal> Judge::full(size_t bytes) const {
  if (pending_.empty() || bytes_ + bytes <= kPendingMax) return std::nullopt;
  base::Error full(Code::overloaded, "too many uncommitted writes; retry later");
  full.retry_after_ms = kPendingRetryMs;
  return Refusal{std::move(full), {}};
}

void Judge::note(model::Record&& record, Lsn lsn) {
  const auto outcome = model::outcome_of(
      {record.op, record.key, record.value, record.version, record.client, record.series, record.flags});
  CHECK(outcome);
  if (pending_.size() >= buckets_.size()) rehash(4 * buckets_.size());
  auto& p = pending_.emplace_back();
  p.lsn = lsn;
  p.outcome = *outcome;
  if (model::changes_record(record.op)) p.key_hash = std::hash<std::string_view>()(record.key);
  p.record = std::move(record);
  link(front_ + pending_.size() - 1);
}

void Judge::link(uint64_t number) {
  auto& p = pending_[number - front_];
  if (model::changes_record(p.record.op)) p.older.by_key = std::exchange(buckets_[key_bucket(p.key_hash)].by_key, number);
  if (p.record.client == 0) return;
  p.older.by_client = std::exchange(buckets_[client_bucket(p.record.client)].by_client, number);
  const auto* previous = next_of_client(p.record.client, p.older.by_client);
  p.series_bound = std::max(p.record.series, previous == nullptr ? 0 : previous->series_bound);
}

void Judge::rehash(size_t buckets) {
  buckets_ = std::vector<Links>(buckets);
  for (size_t i = 0; i < pending_.size(); i++) link(front_ + i);
}

const Judge::Pending* Judge::newest_of_key(std::string_view key) const {
  if (pending_.empty()) return nullptr;
  const auto hash = std::hash<std::string_view>()(key);
  for (auto number = buckets_[key_bucket(hash)].by_key; number >= front_;) {
    const auto& p = at(number);
    if (p.key_hash == hash && p.record.key == key) return &p;
    number = p.older.by_key;
  }
  return nullptr;
}

// The client's first record in the chain that starts at `from`.
const Judge::Pending* Judge::next_of_client(uint64_t client, uint64_t from) const {
  while (from >= front_) {
    const auto& p = at(from);
    if (p.record.client == client) return &p;
    from = p.older.by_client;
  }
  return nullptr;
}

// The store shows it from now on. When its block came is known by the log time before and after it.
void Judge::follow(const Pending& p, uint64_t before_ms) {
  if (p.record.client == 0) return;
  if (shown_ms_ - before_ms > kWindowSlackMs)
    windows_.forget(p.record.client);
  else
    windows_.add(p.record.client, {p.record.series, p.outcome, shown_ms_});
}

void Judge::cut(Lsn first) {
  txns_.cut(first);
  fences_.erase(fences_.lower_bound(first), fences_.end());
  while (!pending_.empty() && pending_.back().lsn >= first) {
    const auto& p = pending_.back();
    if (model::changes_record(p.record.op)) buckets_[key_bucket(p.key_hash)].by_key = p.older.by_key;
    if (p.record.client != 0) buckets_[client_bucket(p.record.client)].by_client = p.older.by_client;
    bytes_ -= cost(p.record.key, p.record.value.size());
    pending_.pop_back();
  }
}

void Judge::committed(Lsn lsn) {
  shown_ = std::max(shown_, lsn);
  txns_.committed(lsn);
  fences_.erase(fences_.begin(), fences_.upper_bound(lsn));
  const uint64_t before_ms = std::exchange(shown_ms_, state_.log_time());
  while (!pending_.empty() && pending_.front().lsn <= lsn) {
    const auto& p = pending_.front();
    if (p.record.op == model::Op::del) last_deletes_[delete_bucket(p.record.key)] = p.lsn;
    follow(p, before_ms);
    bytes_ -= cost(p.record.key, p.record.value.size());
    pending_.pop_front();
    front_++;
  }
  if (pending_.empty() && buckets_.size() > kIdleBucketsMax) rehash(kIdleBucketsMax);
}

void Judge::reset() {
  epoch_ = {};
  front_ += pending_.size();
  pending_.clear();
  rehash(kBucketsMin);
  windows_.clear();
  txns_.cut({});
  fences_.clear();
  bytes_ = 0;
}

}  // namespace cantle::proto::quorum

#include "cmd/respgate/txn/read_set.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <utility>

#include "cmd/respgate/txn/logic/value_predictor.h"
#include "cmd/respgate/txn/validation.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/redis/field_ttls.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {

constexpr size_t kReadEntryBytes = 96;
constexpr size_t kSmallRequestKeys = 32;
constexpr size_t kReadAheadRequestKeys = 1000;
constexpr size_t kUnusedReadBytesMax = size_t{256} << 20;

// Wrong guesses can send a script into an endless loop, so a trial run has limits of its own.
constexpr size_t kGuessesPerKey = 64, kStepsPerGuessMax = 20000;
constexpr size_t kUsefulTrialKeys = 16, kUselessTrialBackoff = 16;

}  // namespace

model::TxnOp get_op(const std::string& table, const KeyRead& read) {
  constexpr size_t kNameHeaderMax = sizeof(uint32_t) + kKeyNameMax;
  model::TxnOp op{.table = table, .key = read.key};
  if (!read.whole) op.head = static_cast<uint32_t>(kValueSummaryBytes + (is_digest_key(read.key) ? kNameHeaderMax : 0));
  return op;
}

base::Status fetch_map(Store& store) {
  TRY(store.transact({get_op(store.table(), {internal_key(""), false})}, {}));
  return base::ok();
}

bool ReadSet::lacks(const KeyRead& read) const {
  const auto known = reads_.keys.find(read.key);
  return known == reads_.keys.end() || (read.whole && !known->second.whole);
}

// A contended run must read its first keys, because that reserves them.
void ReadSet::predict(std::span<const KeyRead> keys) {
  if (predictor_ == nullptr || !first_run_ || (reservations_.active() && reads_.keys.empty())) return;
  if (store_.predictor() == nullptr) return;  // the caller may have lost its role during the run
  const auto now = store_.wall_ms();
  for (const auto& wanted : keys) {
    if (bytes_ > kPredictedBytesMax) return;
    auto state = reads_.keys.contains(wanted.key) ? std::nullopt : predictor_->predict(wanted.key, now);
    if (!state) continue;
    bytes_ += kReadEntryBytes + wanted.key.size();
    auto& read = reads_.keys[wanted.key];
    read.whole = read.predicted = true;
    set_state(read, std::move(*state));
  }
}

base::Result<bool> ReadSet::fetch(std::span<const KeyRead> keys, bool may_divide) {
  const auto complete = [&] { return std::ranges::none_of(keys, [this](const KeyRead& read) { return lacks(read); }); };
  if (complete()) return true;
  predict(keys);
  if (complete()) return true;
  if (run_.trial || starts_trial()) {
    for (const auto& read : keys) guess(read);
    return true;
  }
  if (bytes_ > run_.used_bytes + kUnusedReadBytesMax) expected_.clear();
  if (keys.size() == 1 && expected_.empty()) return fetch_distinct(keys);
  may_divide = may_divide || !expected_.empty();
  expected_.insert(expected_.begin(), keys.begin(), keys.end());
  while (true) {
    const auto wanted = take_expected(request_keys_);
    const size_t before = bytes_;
    auto repeatable = fetch_distinct(wanted);
    // Short requests delay a server's other clients less.
    if (repeatable && !expected_.empty())
      request_keys_ =
          std::min(kReadAheadRequestKeys, request_keys_ * (bytes_ < before + (model::kTxnReadBytesMax / 3) ? 2 : 1));
    if (repeatable || repeatable.error().code != base::Code::too_large || !may_divide || wanted.size() == 1)
      return repeatable;
    expected_.insert(expected_.begin(), wanted.begin(), wanted.end());
    request_keys_ = std::min(kReadAheadRequestKeys, wanted.size() / 2);
  }
}

// Distinct keys that it lacks.
std::vector<KeyRead> ReadSet::take_expected(size_t count) {
  std::vector<KeyRead> wanted;
  wanted.reserve(std::min(count, expected_.size()));
  absl::flat_hash_map<std::string_view, KeyRead*> by_key;
  for (; !expected_.empty() && wanted.size() < count; expected_.pop_front()) {
    auto& next = expected_.front();
    if (const auto taken = by_key.find(next.key); taken != by_key.end()) {
      taken->second->whole |= next.whole;
    } else if (lacks(next)) {
      auto& added = wanted.emplace_back(std::move(next));
      by_key.emplace(added.key, &added);
    }
  }
  return wanted;
}

base::Result<bool> ReadSet::fetch_distinct(std::span<const KeyRead> wanted) {
  TRY_ASSIGN(auto reply, send_reads(wanted));
  ++reads_.instants;
  run_.small_requests += wanted.size() < std::min(kSmallRequestKeys, request_keys_);
  bool repeatable = true;
  auto value = reply.values.begin();
  for (const auto& [key, whole] : wanted) {
    const auto [entry, is_new] = reads_.keys.try_emplace(key);
    auto& read = entry->second;
    if (is_new) bytes_ += kReadEntryBytes + key.size();
    if (read.used != 0) {
      repeatable = repeatable && value->found && value->version == read.state().version;
      run_.used_bytes += value->value.size();
      ++run_.completions;
    }
    read.whole = whole || value->length.value_or(0) <= value->value.size();
    // The bulk of a large run would only evict other keys.
    if (predictor_ != nullptr && reads_.keys.size() <= model::kTxnKeysMax)
      predictor_->note_read(key, *value, store_.wall_ms());
    set_state(read, std::move(*value++));
  }
  return repeatable;
}

void ReadSet::set_state(Read& read, model::TxnValue state) {
  if (!read.value && !state.found) return;
  if (!read.value) read.value = std::make_unique<model::TxnValue>();
  bytes_ += sizeof(state) + state.value.size();
  *read.value = std::move(state);
}

bool ReadSet::starts_trial() {
  if (trials_left_ == 0 || run_.small_requests < reads_before_trial_) return false;
  run_.guesses_left = kGuessesPerKey * reads_.keys.size();
  return run_.trial = true;
}

void ReadSet::guess(const KeyRead& read) {
  const auto [entry, is_new] = reads_.keys.try_emplace(read.key);
  auto& known = entry->second;
  if (is_new) {
    known.guessed = true;
    bytes_ += kReadEntryBytes + read.key.size();
    run_.guesses_left -= run_.guesses_left > 0;
    run_.steps_since_guess = 0;
  }
  if (known.guessed)
    known.whole |= read.whole;
  else if (read.whole && !known.whole)
    run_.guesses_left = 0;  // a command may already rely on the key's existence
}

bool ReadSet::trial_is_over() {
  return run_.trial && (run_.guesses_left == 0 || ++run_.steps_since_guess > kStepsPerGuessMax);
}

void ReadSet::note_large_run() {
  if (run_.trial || !expect_long_run() || reads_.keys.empty()) return;
  run_.trial = run_.unreserved = true;
}

const model::TxnValue* ReadSet::use(const std::string& key, bool whole) {
  const auto known = reads_.keys.find(key);
  if (known == reads_.keys.end() || (whole && !known->second.whole)) return nullptr;
  auto& read = known->second;
  if (reads_.use(read)) {
    run_.used_bytes += key.size() + read.state().value.size();
    run_.used_prediction |= read.predicted;
  }
  return &read.state();
}

const model::TxnValue* ReadSet::peek(const std::string& key) const {
  const auto known = reads_.keys.find(key);
  return known == reads_.keys.end() ? nullptr : &known->second.state();
}

base::Result<model::ScanReply> ReadSet::scan(model::ScanRequest request) {
  request.with_stamp = true;
  // A reserved range stops the writers of unrelated keys, so it is a last resort.
  const bool reserves = conflicts() >= (reservations_.long_run() ? 1 : client::kConflictsBeforeReserving);
  request.reservation = reserves ? read_reservation() : std::nullopt;
  auto page = store_.scan(request);
  if (!page) return page.error().code == base::Code::denied && reservations_.deny() ? scan(std::move(request)) : page;
  const auto& check = reads_.add_range(store_.table(), page->stamp);
  if (request.reservation && page->stamp) reservations_.hold_range(std::nullopt, check);
  return page;
}

void ReadSet::add_checks(std::vector<model::TxnOp>& ops) const {
  ops.reserve(ops.size() + reads_.used_keys + reads_.ranges.size());
  reads_.for_each_used([&](const std::string& key, const Read& read) {
    auto& check = ops.emplace_back(client::check_of_read(store_.table(), key, read.state()));
    if (!read.predicted || !read.value) return;
    check.expect.emplace().value = read.value->value;
    check.expires_ms = read.value->expires_ms.value_or(0);
  });
  ops.insert(ops.end(), reads_.ranges.begin(), reads_.ranges.end());
}

base::Result<model::TxnReply> ReadSet::commit(std::vector<model::TxnOp> ops, bool drains) {
  if (std::ranges::none_of(ops, model::is_write, &model::TxnOp::op)) {
    const bool fits = ops.size() <= model::kTxnBasicKeysMax || model::check_txn(ops);
    if (!fits && run_.used_prediction) return model::TxnReply{};  // a value can change and change back between pieces
    if (fits) return send_commit(std::move(ops), false);
    run_.validated_in_pieces = true;
    return validate_in_pieces(store_, std::move(ops), [this] { renew_if_due(); });
  }
  // A write of one key normally goes in a cheaper request, which has no such flag.
  const bool drain = drains && (table_full_ || ops.size() > 2);
  if (!table_full_) return send_commit(std::move(ops), drain);
  const size_t given = ops.size();
  const auto added = checks_values_ ? add_value_checks(ops) : base::ok();
  auto reply = added ? send_commit(std::move(ops), drain) : base::fail(added.error());
  if (!reply && reply.error().code == base::Code::too_large) return base::fail(*table_full_);
  if (reply && reply->failed >= given) return model::TxnReply{};
  return reply;
}

// Beyond the margin for draining, a table still accepts a transaction whose checks prove that it frees space.
bool ReadSet::retry_when_full(const base::Error& error, bool drains) {
  if (!std::exchange(table_full_, error) && drains) return true;
  return !reads_.keys.empty() && !std::exchange(checks_values_, true);
}

// It checks only as many of the old values as the proof needs, because those of a large delete fit in no request.
base::Status ReadSet::add_value_checks(std::vector<model::TxnOp>& ops) {
  size_t added = 0, freed = 0;
  std::vector<model::TxnOp> writes, gets;
  for (const auto& op : ops) {
    if (op.op == model::TxnOpKind::put) added += op.key.size() + op.value.size();
    if (model::is_write(op.op)) writes.push_back({.table = op.table, .key = op.key, .head = 0});
  }
  if (added == 0) return base::ok();
  TRY(model::check_txn(ops));
  TRY_ASSIGN(const auto sizes, store_.transact(writes, {}));
  for (size_t i = 0; i < writes.size() && freed <= added; ++i) {
    if (!sizes.values[i].found) continue;
    freed += writes[i].key.size() + sizes.values[i].length.value_or(0);
    gets.push_back(get_op(store_.table(), {writes[i].key}));
  }
  if (gets.empty()) return base::ok();
  TRY_ASSIGN(auto old, store_.transact(gets, {}));
  for (size_t i = 0; i < gets.size(); ++i) {
    if (!old.values[i].found) continue;
    auto& check = ops.emplace_back(std::move(gets[i]));
    check.op = model::TxnOpKind::check;
    check.expect.emplace().value = std::move(old.values[i].value);
  }
  return model::check_txn(ops);
}

void ReadSet::clear() {
  if (reservations_.contention().reserves()) {
    auto release = reservations_.end_run(store_.wall_ms(), store_.random());
    if (!release.reads.empty()) store_.release(std::move(release.reads), *release.reservation);
  }
  reads_.clear();
  expected_.clear();
  bytes_ = 0;
  first_run_ = false;
  run_ = {};
}

std::list<KeyRead> ReadSet::used_in_order() const {
  std::vector<KeyRead> used(reads_.used_keys);
  reads_.for_each_used([&](const std::string& key, const Read& read) { used[read.used - 1] = {key, read.whole}; });
  return {std::move_iterator(used.begin()), std::move_iterator(used.end())};
}

void ReadSet::keep_for_next_run() {
  reads_.keep_values();
  first_run_ = false;
  run_ = {};
}

void ReadSet::end_trial() {
  if (run_.unreserved) return refresh();
  auto needed = used_in_order();
  // A script that tests for each key before it reads it has shown only the tests.
  if (run_.completions >= kUsefulTrialKeys) {
    for (auto& read : needed) read.whole = true;
    for (const auto& [key, read] : reads_.keys)
      if (read.used == 0 && !read.whole) needed.push_back({key});
  }
  const size_t guessed = std::erase_if(reads_.keys, [this](const auto& entry) {
    if (entry.second.guessed) bytes_ -= kReadEntryBytes + entry.first.size();
    return entry.second.guessed;
  });
  if (guessed < kUsefulTrialKeys) reads_before_trial_ *= kUselessTrialBackoff;
  --trials_left_;
  expect_long_run() ? clear() : keep_for_next_run();
  expected_ = std::move(needed);
  request_keys_ = std::min(request_keys_, kReadAheadRequestKeys / 4);  // the sizes of the values are unknown
}

void ReadSet::refresh() {
  auto used = used_in_order();
  clear();
  expected_ = std::move(used);
}

// Reads the keys that have changed in one request, and then checks the others. If those are unchanged, all values are
// from the instant of that request. This needs no reservation, however often the same keys are written.
base::Result<bool> ReadSet::update_to_snapshot() {
  constexpr int kRoundsMax = 8;
  std::vector<model::TxnOp> checks;
  checks.reserve(reads_.keys.size());
  for (const auto& [key, read] : reads_.keys)
    checks.push_back(client::check_of_read(store_.table(), key, read.state()));
  std::vector<KeyRead> busy;
  for (int round = 0; round < kRoundsMax; ++round) {
    TRY_ASSIGN(const auto changed, take_changed_keys(store_, checks));
    for (const auto& key : changed) busy.push_back({key, reads_.keys.at(key).whole});
    if (!busy.empty()) TRY(fetch_distinct(busy));
    TRY_ASSIGN(const auto reply, validate_in_pieces(store_, checks));
    if (reply.committed) return true;
  }
  return false;
}

void ReadSet::conflict() {
  // After an error, the next run reads everything again and reports the error if it persists.
  if (!reservations_.permitted() && run_.validated_in_pieces && !first_run_ && !has_ranges() &&
      update_to_snapshot().value_or(false)) {
    keep_for_next_run();
    reads_.instants = 1;
  } else {
    refresh();
  }
  reservations_.conflict(store_.wall_ms(), store_.random());
}

void ReadSet::conflict(const std::string& key, model::TxnValue current) {
  if (conflicts() > 0 || reservations_.active() || has_ranges() || !reads_.keys.contains(key)) return conflict();
  reservations_.conflict(store_.wall_ms(), store_.random());
  auto& read = reads_.keys[key];
  read.whole = true;
  set_state(read, std::move(current));
  keep_for_next_run();
  reads_.instants = reads_.keys.size();
}

void ReadSet::expect_writes(bool contended) {
  writes_ = true;
  if (contended) reservations_.activate(store_.wall_ms(), store_.random());
}

// True: it was not reserving and now is, so the run should start again.
bool ReadSet::expect_long_run() {
  reservations_.expect_long_run();
  if (!writes_ || !reservations_.permitted() || reservations_.active()) return false;
  reservations_.activate(store_.wall_ms(), store_.random());
  return true;
}

// The test saves most commands a reading of the clock.
Store::Reserve ReadSet::read_reservation() const {
  return reservations_.active() ? reservations_.for_read(store_.wall_ms()) : std::nullopt;
}

base::Result<model::TxnReply> ReadSet::send_reads(std::span<const KeyRead> keys) {
  // Contended keys, such as those of a queue, are read before the keys that they lead to.
  const bool reserves = conflicts() > 0 || reservations_.long_run() || !reservations_.was_granted();
  const auto reservation = reserves ? read_reservation() : std::nullopt;
  std::vector<model::TxnOp> gets;
  gets.reserve(keys.size());
  for (const auto& wanted : keys) gets.push_back(get_op(store_.table(), wanted));
  auto reply = store_.transact(std::move(gets), reservation);
  if (!reservation) return reply;
  if (!reply && reply.error().code == base::Code::denied && reservations_.deny()) return send_reads(keys);
  for (const auto& wanted : keys) reservations_.hold_key(store_.partition_of(wanted.key), store_.table(), wanted.key);
  if (reply) reservations_.granted(store_.now(), *reservation);
  return reply;
}

base::Result<model::TxnReply> ReadSet::send_commit(std::vector<model::TxnOp> ops, bool drain) {
  if (!reservations_.active()) return store_.commit(std::move(ops), {}, drain);
  auto unnamed = reservations_.held_partitions();
  for (auto op = ops.begin(); op != ops.end() && !unnamed.empty(); ++op)
    if (!op->key.empty()) unnamed.erase(store_.partition_of(op->key));
  auto reply = store_.commit(std::move(ops), reservations_.for_commit(store_.wall_ms()), drain);
  if (reply) reservations_.committed(unnamed);
  return reply;
}

void ReadSet::renew_if_due() {
  if (!reservations_.renewal_due(store_.now())) return;
  if (const auto reservation = read_reservation()) store_.renew(reservations_.held_reads(), *reservation);
  reservations_.renewed(store_.now());
}

}  // namespace cantle::respgate

#include "cmd/respgate/txn/workspace.h"

#include <array>

#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/txn/errors.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::respgate {

using base::Code;

namespace {

constexpr size_t kRunMemoryMax = size_t{512} << 20, kCopiedPageBytesMax = size_t{128} << 20;
constexpr size_t kLargeRunMemory = size_t{16} << 20;
constexpr std::chrono::seconds kRunTimeMax{10}, kLargeRunTimeMax{30};

}  // namespace

std::string locate_key(uint8_t db, const std::string& name) {
  return name.size() <= kKeyNameMax ? stored_key(db, name) : std::string();
}

Workspace::Workspace(Store& table, ReadSet& read_set, bool may_divide_reads)
    : PageSource(table.page_cache()), store(table), reads(read_set), may_divide_reads_(may_divide_reads) {
  if (const auto ready = store.begin_run(); !ready) set_stop({Stop::Cause::request, ready.error()});
  now_ms = static_cast<int64_t>(store.wall_ms());
  Reply::built_bytes = 0;
}

void Workspace::prefetch(std::vector<KeyRead> keys) {
  std::erase_if(keys, [this](const KeyRead& wanted) { return wanted.key.empty() || slots.contains(wanted.key); });
  fetch(keys);
}

void Workspace::fetch(std::span<const KeyRead> keys) {
  throw_if_stopped();
  if (!require(reads.fetch(keys, may_divide_reads_))) stop({});
  check_time();
}

const model::TxnValue& Workspace::read(const std::string& key, bool whole) {
  static const model::TxnValue absent;
  throw_if_stopped();
  if (key.empty()) return absent;
  if (const auto* state = reads.use(key, whole)) return *state;
  fetch(std::array{KeyRead{key, whole}});
  return *reads.use(key, whole);
}

NamedRecord Workspace::split(const std::string& key, std::string_view record) {
  const auto parts = split_record(key, record);
  if (!parts && is_schedule_key(key)) return {key, record};
  if (!parts) refuse("record " + base::escape(key) + " is damaged; restore it, or delete it with partc");
  return *parts;
}

Workspace::Slot* Workspace::loaded(const std::string& key) {
  throw_if_stopped();
  const auto found = slots.find(key);
  if (found == slots.end()) return nullptr;
  write_uses += found->second.written;
  return &found->second;
}

Workspace::Slot& Workspace::load(const std::string& key) {
  if (auto* known = loaded(key)) return *known;
  const auto& state = read(key, true);
  auto& slot = slots[key];
  if (!state.found) return slot;
  slot.entry = {decode_value(split(key, state.value).value, *this),
                {static_cast<int64_t>(state.expires_ms.value_or(0))}};
  slot.expires_ms = state.expires_ms.value_or(0);
  slot.tree = tree_of(slot.entry.value);
  // A head that was copied with another tool would share mutable pages.
  if (slot.tree != 0 && !heads_.emplace(slot.tree, key).second)
    refuse("key " + base::escape(key) + " shares its pages with another key; copy large values only with COPY");
  if (auto* hash = std::get_if<Hash>(&slot.entry.value); hash != nullptr && hash->has_ttls())
    hide_expired_fields(key, *hash);
  return slot;
}

void Workspace::hide_expired_fields(const std::string& key, Hash& hash) {
  if (hash.header().ticket != 0) hash.set_time(field_time(key));
  ttl_hashes[key] = {.stored = hash.header(), .due = hash.expired_count() > 0};
}

Workspace::Slot& Workspace::modify(uint8_t db, const std::string& name) {
  throw_if_stopped();
  auto key = locate_key(db, name);
  if (key.empty())
    refuse("the key has " + std::to_string(name.size()) + " bytes; the limit is " + std::to_string(kKeyNameMax));
  auto& [stored, slot] = *slots.try_emplace(std::move(key)).first;
  if (const auto known = ttl_hashes.find(stored); known != ttl_hashes.end())
    known->second = {.stored = known->second.stored, .edited = true};
  if (write_log) write_log->push_back({db, name, &slot.entry});
  if (!std::exchange(slot.written, true)) {
    slot.name = name;
    if (scan_window) written_keys.push_back(&stored);
    charge(sizeof(Slot) + name.size());
  }
  ++write_uses;
  return slot;
}

bool Workspace::unchanged_since(const std::string& key, const model::TxnValue& before) {
  if (const auto* slot = loaded(key); slot != nullptr && slot->written) return false;
  const auto& state = read(key, false);
  if (!state.found && !before.found && before.stamp)
    watch_checks.push_back(client::check_of_read(store.table(), key, before));
  return state.found == before.found && (!before.found || state.version == before.version);
}

const std::string* Workspace::head_of(TreeId tree) const {
  const auto found = heads_.find(tree);
  return found == heads_.end() ? nullptr : &found->second;
}

int64_t Workspace::server_time(const std::string& key, const Expiry& expiry) {
  int64_t at = 0;
  const int64_t offset = expiry.relative ? require(store.clock_offset_ms(key, true)) : 0;
  return __builtin_add_overflow(expiry.at_ms, offset, &at) ? expiry.at_ms : at;
}

bool Workspace::has_passed(const std::string& key, const Expiry& expiry) {
  if (expiry.at_ms == 0 || expiry.at_ms > now_ms) return false;
  return expiry.relative || expiry.at_ms <= server_time(key, {now_ms, true});
}

int64_t Workspace::clock_offset_ms(const std::string& key) {
  if (!clock_offset_ms_) clock_offset_ms_ = require(store.clock_offset_ms(key, false));
  return *clock_offset_ms_;
}

int64_t Workspace::field_time(const std::string& key) {
  if (!field_time_ms_) field_time_ms_ = server_time(key, {now_ms, true});
  return *field_time_ms_;
}

bool Workspace::has_ended(const std::string& key, std::string_view record) {
  const auto header = field_ttls_of(key, record);
  return header && header->end_ms != 0 && header->has_ended(field_time(key));
}

void Workspace::check_time() {
  check_size();
  throw_if_stopped();
  if (reads.trial_is_over()) refuse("the trial run has ended");
  if (!store.use_memory(memory() + reads.used_bytes() + script_bytes + Reply::built_bytes)) stop({});
  const auto running = require(store.pause());
  if (!started_) started_ = running;
  if (const auto limit = large_ ? kLargeRunTimeMax : kRunTimeMax; running - *started_ > limit)
    refuse("the transaction ran for more than " + std::to_string(limit.count()) + " seconds");
  reads.renew_if_due();
}

void Workspace::check_size() {
  charge(0);
  // A replay lends the slots of a whole database, which do not count.
  const size_t keys = std::max(reads.used_keys(), std::min<size_t>(slots.size(), write_uses));
  if (keys > model::kLargeTxnKeysMax)
    refuse("the transaction uses more than " + std::to_string(model::kLargeTxnKeysMax) + " keys; divide it");
  if (large_ || (keys <= model::kTxnKeysMax && memory() <= kLargeRunMemory)) return;
  large_ = true;
  store.use_large_deadline();
  reads.note_large_run();
}

void Workspace::note_large_scan() {
  large_ = true;
  store.use_large_deadline();
  reads.note_large_scan();
}

ScanWindow& Workspace::scans() {
  if (scan_window) return *scan_window;
  for (const auto& [key, slot] : slots)
    if (slot.written) written_keys.push_back(&key);
  return *(scan_window = std::make_unique<ScanWindow>());
}

void Workspace::charge(size_t bytes) {
  charged_ += bytes;
  // Each value is held both as read and as decoded.
  if (charged_ + (2 * reads.used_bytes()) > kRunMemoryMax)
    set_stop({Stop::Cause::refused, {Code::too_large, "the transaction needs more than 512 MiB of memory; divide it"}});
}

void Workspace::set_stop(Stop reason) {
  if (deleted_directly) reason.error.text += kPartialFlushNote;
  if (!stop_) stop_ = std::move(reason);
}

void Workspace::stop(Stop reason) {
  set_stop(std::move(reason));
  throw RunStopped();
}

void Workspace::throw_if_stopped() const {
  if (stop_) throw RunStopped();
}

std::vector<PageRecord> Workspace::read_pages(const std::vector<std::string>& keys) {
  throw_if_stopped();
  std::vector<model::TxnOp> gets;
  gets.reserve(keys.size());
  for (const auto& key : keys) gets.push_back(get_op(store.table(), {key}));
  auto reply = store.transact(std::move(gets), {});
  if (!reply && reply.error().code == Code::too_large) stop({});  // the pages have grown since the head was read
  auto values = require(std::move(reply)).values;
  std::vector<PageRecord> pages(keys.size());
  for (size_t i = 0; i < pages.size(); ++i)
    if (values[i].found) pages[i] = std::move(values[i].value);
  return pages;
}

void Workspace::bad_page(TreeId tree) {
  const auto* key = head_of(tree);
  if (key == nullptr) refuse("a value is damaged; restore it from a backup, or delete it");
  const auto version = read(*key, false).version;
  const auto head = require(store.transact({get_op(store.table(), {*key, false})}, {})).values[0];
  if (!head.found || head.version != version) stop({});
  if (store.may_be_standby())
    stop({Stop::Cause::refused,
          {Code::unavailable, "a page of this value is unavailable; a standby may not have it yet"}});
  if (!reads.confirm_damage(*key, version)) stop({});  // the page may have been read before a promotion
  refuse("a page of key " + base::escape(split(*key, head.value).name.substr(0, model::kKeyMax)) +
         " is missing or damaged; restore the key from a backup, or delete it");
}

void Workspace::page_used(size_t copied) {
  copied_ += copied;
  if (copied_ > kCopiedPageBytesMax) refuse("the transaction changes more than 128 MiB of stored pages; divide it");
  charge(copied);
  check_time();
}

}  // namespace cantle::respgate

#include "lib/common/model/txn_state.h"

#include <array>
#include <cstring>

#include "lib/common/base/bytes.h"

namespace cantle::model {

namespace {

constexpr size_t kEntryIdBytes = 1 + 16;
constexpr uint8_t kLargeLockFlag = 1;

size_t entry_key_bytes(const TxnKey& key) {
  return 4 + key.table.size() + 16 + 4 + key.key.size() + 20 + (is_span(key) ? 4 + 4 + key.end.size() : 0);
}

// Fills a record whose value has exactly `bytes` after the entry's ID.
class EntryWriter {
 public:
  EntryWriter(Record& record, const TxnEntryId& id, size_t bytes) {
    record.value.resize(kEntryIdBytes + bytes);
    at_ = record.value.data();
    number(static_cast<uint8_t>(id.kind));
    raw(id.attempt.view());
  }

  template <class Int>
  void number(Int value) {
    std::array<char, sizeof value> big_endian{};
    for (size_t i = 0; i < sizeof value; i++) big_endian[i] = static_cast<char>(value >> (8 * (sizeof value - 1 - i)));
    raw({big_endian.data(), big_endian.size()});
  }
  void text(std::string_view value) {
    number(static_cast<uint32_t>(value.size()));
    raw(value);
  }
  void key(const TxnKey& value) {
    text(value.table);
    raw(value.table_uuid.view());
    if (is_span(value)) text("");
    text(value.key);
    if (is_span(value)) text(value.end);
    raw(value.version.view());
  }

 private:
  void raw(std::string_view bytes) { at_ += bytes.copy(at_, bytes.size()); }

  char* at_ = nullptr;
};

// Returns zeros and empty strings after the first read past the end.
class EntryReader {
 public:
  explicit EntryReader(std::string_view bytes) : rest_(bytes) {}
  bool more() const { return good_ && !rest_.empty(); }
  bool good() const { return good_; }

  template <size_t N>
  std::array<uint8_t, N> bytes() {
    std::array<uint8_t, N> out{};
    if (const auto raw = take(N); good_) std::memcpy(out.data(), raw.data(), N);
    return out;
  }
  uint64_t number() { return base::get_u64_be(bytes<8>().data()); }
  std::string_view text() { return take(base::get_u32_be(bytes<4>().data())); }
  TxnEntryId id() { return {static_cast<TxnEntryKind>(bytes<1>()[0]), {bytes<16>()}}; }
  // Skips the key if `out` is null.
  void key(TxnKey* out) {
    const auto table = text();
    const auto uuid = bytes<16>();
    std::string_view routing_key = text(), end;
    if (routing_key.empty()) {
      routing_key = text();
      end = text();
      good_ = good_ && routing_key < end && end.size() <= kRoutingKeyMax + 1;
    }
    const auto version = bytes<20>();
    good_ = good_ && !routing_key.empty() && routing_key.size() <= kRoutingKeyMax;
    if (out != nullptr) *out = {std::string(table), {uuid}, std::string(routing_key), {version}, std::string(end)};
  }

 private:
  std::string_view take(size_t size) {
    good_ = good_ && size <= rest_.size();
    if (!good_) return {};
    const auto out = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return out;
  }

  std::string_view rest_;
  bool good_ = true;
};

bool read_pending_write(EntryReader& in, TxnEntry* out) {
  const auto op = static_cast<Op>(in.bytes<1>()[0]);
  const auto expires_ms = in.number();
  const auto value = in.text();
  if (out != nullptr) {
    out->op = op;
    out->expires_ms = expires_ms;
    out->value = value;
  }
  return changes_record(op) && value.size() <= (op == Op::put ? kValueMax : 0);
}

// Reads the fields after the ID into `out`, or only checks them if it is null.
base::Status read_txn_entry(const RecordView& record, TxnEntry* out) {
  EntryReader in(record.value);
  const auto kind = in.id().kind;
  bool valid = kind >= TxnEntryKind::shared_lock && kind <= TxnEntryKind::decision;
  if (record.op == Op::txn_put && kind == TxnEntryKind::decision) {
    while (in.more()) in.key(out != nullptr ? &out->locks.emplace_back() : nullptr);
  } else if (record.op == Op::txn_put) {
    const auto started_ms = in.number();
    if (out != nullptr) out->started_ms = started_ms;
    in.key(out != nullptr ? &out->home : nullptr);
    if (kind == TxnEntryKind::write_lock) valid = read_pending_write(in, out);
    if (out != nullptr) out->large = in.more();
    if (in.more()) valid = in.bytes<1>()[0] == kLargeLockFlag && valid;
  }
  if (valid && in.good() && !in.more()) return base::ok();
  return base::fail(base::Code::malformed, "record is not a valid transaction lock or decision");
}

}  // namespace

bool span_covers(const TxnKey& span, std::string_view key, const Version& version) {
  return key >= span.key && key < span.end && version <= span.version;
}

Record txn_del_record(std::string_view key, TxnEntryKind kind, const AttemptId& attempt) {
  Record record{Op::txn_del, std::string(key), {}, {}};
  const EntryWriter only_id(record, {kind, attempt}, 0);
  return record;
}

Record txn_put_record(std::string_view key, const TxnEntry& entry) {
  Record record{Op::txn_put, std::string(key), {}, {}};
  const TxnEntryId id{entry.kind, entry.attempt};
  if (entry.kind == TxnEntryKind::decision) {
    size_t bytes = 0;
    for (const auto& lock : entry.locks) bytes += entry_key_bytes(lock);
    EntryWriter decision(record, id, bytes);
    for (const auto& lock : entry.locks) decision.key(lock);
    return record;
  }
  const bool writes = entry.kind != TxnEntryKind::shared_lock;
  EntryWriter out(
      record, id,
      8 + entry_key_bytes(entry.home) + (writes ? 1 + 8 + 4 + entry.value.size() : 0) + (entry.large ? 1 : 0));
  out.number<uint64_t>(entry.started_ms);
  out.key(entry.home);
  if (writes) {
    out.number(static_cast<uint8_t>(entry.op));
    out.number<uint64_t>(entry.expires_ms);
    out.text(entry.value);
  }
  if (entry.large) out.number(kLargeLockFlag);
  return record;
}

TxnEntryId txn_entry_id(const RecordView& record) { return EntryReader(record.value).id(); }

base::Status check_txn_entry(const RecordView& record) { return read_txn_entry(record, nullptr); }

base::Result<TxnEntry> decode_txn_entry(const RecordView& record) {
  const auto id = txn_entry_id(record);
  TxnEntry entry{id.kind, id.attempt, record.version};
  TRY(read_txn_entry(record, &entry));
  return entry;
}

}  // namespace cantle::model

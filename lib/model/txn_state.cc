#include "lib/model/txn_state.h"

#include <cstring>

#include "lib/base/bytes.h"

namespace cantle::model {

namespace {

void put_entry_text(std::string& out, std::string_view text) {
  base::put_u32_be(out, static_cast<uint32_t>(text.size()));
  out += text;
}

void put_entry_key(std::string& out, const TxnKey& key) {
  put_entry_text(out, key.table);
  out += key.table_uuid.view();
  put_entry_text(out, key.key);
  out += key.version.view();
}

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
  std::string text() { return std::string(take(base::get_u32_be(bytes<4>().data()))); }
  TxnKey key() {
    TxnKey out{text(), {bytes<16>()}, text(), {bytes<20>()}};
    good_ = good_ && !out.key.empty() && out.key.size() <= kRoutingKeyMax;
    return out;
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

}  // namespace

Record txn_del_record(std::string_view key, TxnEntryKind kind, const AttemptId& attempt) {
  Record record;
  record.op = Op::txn_del;
  record.key = key;
  record.value += static_cast<char>(kind);
  record.value += attempt.view();
  return record;
}

Record txn_put_record(std::string_view key, const TxnEntry& entry) {
  auto record = txn_del_record(key, entry.kind, entry.attempt);
  record.op = Op::txn_put;
  auto& out = record.value;
  if (entry.kind == TxnEntryKind::decision) {
    for (const auto& lock : entry.locks) put_entry_key(out, lock);
    return record;
  }
  base::put_u64_be(out, entry.started_ms);
  put_entry_key(out, entry.home);
  if (entry.kind == TxnEntryKind::shared_lock) return record;
  out += static_cast<char>(entry.op);
  base::put_u64_be(out, entry.expires_ms);
  put_entry_text(out, entry.value);
  return record;
}

base::Result<TxnEntry> decode_txn_entry(const RecordView& record) {
  EntryReader in(record.value);
  TxnEntry entry;
  entry.kind = static_cast<TxnEntryKind>(in.bytes<1>()[0]);
  entry.attempt = {in.bytes<16>()};
  entry.version = record.version;
  bool valid = entry.kind >= TxnEntryKind::shared_lock && entry.kind <= TxnEntryKind::decision;
  if (record.op == Op::txn_put && entry.kind == TxnEntryKind::decision) {
    while (in.more()) entry.locks.push_back(in.key());
  } else if (record.op == Op::txn_put) {
    entry.started_ms = in.number();
    entry.home = in.key();
    if (entry.kind == TxnEntryKind::write_lock) {
      entry.op = static_cast<Op>(in.bytes<1>()[0]);
      entry.expires_ms = in.number();
      entry.value = in.text();
      valid = changes_record(entry.op) && entry.value.size() <= (entry.op == Op::put ? kValueMax : 0);
    }
  }
  if (!valid || !in.good() || in.more())
    return base::fail(base::Code::malformed, "record is not a valid transaction lock or decision");
  return entry;
}

}  // namespace cantle::model

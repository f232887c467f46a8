#include "lib/store/index/expiry_index.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/store/index/row_checksum.h"

namespace cantle::store {
namespace {

// Entries are rows of Db::pieces under extent 0, which is never allocated, so older releases do not read them.
constexpr std::string_view kExpiryPrefix{"\0\0\0\0", 4};
constexpr int kExpirySlotBits = 10;
constexpr size_t kExpirySlotAt = 8, kExpiryKeyAt = 16;
constexpr size_t kExpiryValueBytes = kRowChecksumBytes + sizeof(base::WallMs);

uint64_t expiry_slot(base::WallMs ms) { return ms >> kExpirySlotBits; }

std::string expiry_prefix(model::ExtentId extent) { return std::string(kExpiryPrefix) + extent_key(extent); }

std::string expiry_key(std::string_view extent, uint64_t slot, std::string_view key) {
  std::string out;
  out.reserve(kExpiryKeyAt + key.size());
  out.append(kExpiryPrefix).append(extent);
  base::put_u64_be(out, slot);
  return out.append(key);
}

// The size of the value identifies an entry whose prefix is damaged: pieces of values are much larger.
bool is_damaged_expiry(const KeyValue& row) {
  const bool sized = row.value.size() == kExpiryValueBytes;
  if (row.key.starts_with(kExpiryPrefix) && (!sized || row.key.size() < kExpiryKeyAt)) return true;
  return sized && !(key_intact(Db::pieces, row) && value_intact(row));
}

// A search that a damaged key misleads ends next to that key, so this returns the row before `key` if it is damaged.
base::Result<std::optional<KeyValue>> seek_expiry(Cursor& cursor, std::string_view key) {
  TRY_ASSIGN(const auto before, cursor.seek_before(key));
  if (!before) return cursor.seek("");
  if (is_damaged_expiry(*before)) return before;
  return cursor.next();
}

// After damage, the cursor is on the damaged row.
base::Result<ExpiryPage> walk_expiries(Cursor& cursor, const Part& part, const ExpiryEntry& from, base::WallMs until,
                                       size_t rows_max) {
  const auto prefix = expiry_prefix(part.extent), extent = extent_key(part.extent);
  const auto& begin = part.interval.begin;
  ExpiryPage page;
  TRY_ASSIGN(auto at, seek_expiry(cursor, expiry_key(extent, expiry_slot(from.expires_ms), from.key)));
  for (size_t rows = 0; at; rows++) {
    page.damaged = is_damaged_expiry(*at);
    if (page.damaged || !at->key.starts_with(prefix)) break;
    const auto key = at->key.substr(kExpiryKeyAt);
    const bool inside = part.interval.contains(key);
    const uint64_t slot = base::get_u64_be(at->key.data() + kExpirySlotAt) + (inside || key < begin ? 0 : 1);
    if (slot > expiry_slot(until)) break;
    if (rows == rows_max) {
      page.next = ExpiryEntry{slot << kExpirySlotBits, inside ? std::string(key) : begin};
      break;
    }
    if (inside) page.entries.push_back({base::get_u64_be(at->value.data() + kRowChecksumBytes), std::string(key)});
    TRY_ASSIGN(at, inside ? cursor.next() : seek_expiry(cursor, expiry_key(extent, slot, begin)));
  }
  return page;
}

}  // namespace

base::Status move_expiry(WriteTxn& txn, std::string_view index_key, base::WallMs before, base::WallMs after) {
  if (before == after) return base::ok();
  const auto key_at = [&](base::WallMs ms) {
    return expiry_key(index_key.substr(0, 4), expiry_slot(ms), index_key.substr(4));
  };
  if (before != 0) TRY(txn.del(Db::pieces, key_at(before)));
  if (after == 0) return base::ok();
  const auto key = key_at(after);
  std::string time, value;
  base::put_u64_be(time, after);
  checksum_row(Db::pieces, key, time, value);
  return txn.put(Db::pieces, key, value);
}

base::Result<ExpiryPage> read_expiries(Source& source, const Part& part, const ExpiryEntry& from, base::WallMs until,
                                       size_t rows_max) {
  TRY_ASSIGN(const auto cursor, source.cursor(Db::pieces));
  return walk_expiries(*cursor, part, from, until, rows_max);
}

base::Result<bool> erase_damaged_expiry(WriteTxn& txn, const Part& part, const ExpiryEntry& from, size_t rows_max) {
  TRY_ASSIGN(const auto cursor, txn.cursor(Db::pieces));
  TRY_ASSIGN(const auto page, walk_expiries(*cursor, part, from, kNoExpiry, rows_max));
  if (page.damaged) TRY(cursor->erase());
  return page.damaged;
}

base::WallMs earliest_expiry(const Piece& piece) {
  if (piece.freeing()) return kNoExpiry;
  if (!piece.counts.all) return 0;
  return piece.counts.expiring ? piece.counts.expiring->earliest_ms : kNoExpiry;
}

base::Status raise_earliest_expiry(Source& source, model::ExtentId extent, Piece& piece) {
  constexpr size_t kRowsMax = 32;
  if (!piece.counts.all || !piece.counts.expiring) return base::ok();
  auto& earliest = piece.counts.expiring->earliest_ms;
  TRY_ASSIGN(const auto page,
             read_expiries(source, {extent, piece.interval}, {earliest, piece.interval.begin}, kNoExpiry, kRowsMax));
  if (page.damaged) return base::ok();
  auto first = page.next ? page.next->expires_ms : kNoExpiry;
  for (const auto& entry : page.entries) first = std::min(first, entry.expires_ms);
  earliest = std::max(earliest, first);
  return base::ok();
}

base::Result<std::vector<model::ExtentId>> extents_with_expiries(Source& source) {
  std::vector<model::ExtentId> extents;
  TRY_ASSIGN(const auto cursor, source.cursor(Db::pieces));
  for (model::ExtentId from{1}; from.value != 0; from.value = extents.back().value + 1) {
    TRY_ASSIGN(auto at, cursor->seek(expiry_prefix(from)));
    while (at && (is_damaged_expiry(*at) || at->key < expiry_prefix(from))) {
      TRY_ASSIGN(at, cursor->next());
    }
    if (!at || !at->key.starts_with(kExpiryPrefix)) break;
    extents.push_back({base::get_u32_be(at->key.data() + kExpiryPrefix.size())});
  }
  return extents;
}

base::Result<bool> free_expiries(WriteTxn& txn, model::ExtentId extent, size_t rows_max) {
  const auto prefix = expiry_prefix(extent);
  for (size_t rows = 0; rows < rows_max; rows++) {
    TRY_ASSIGN(const auto cursor, txn.cursor(Db::pieces));
    TRY_ASSIGN(const auto at, cursor->seek(prefix));
    if (!at || !at->key.starts_with(prefix) || !key_intact(Db::pieces, *at)) return true;
    TRY(cursor->erase());
  }
  return false;
}

}  // namespace cantle::store

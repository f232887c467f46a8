#include "lib/store/index/content.h"

#include <algorithm>
#include <cstring>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/store/index/checked_index.h"
#include "lib/store/index/expiry_index.h"

namespace cantle::store {
namespace {

using base::Code;
using base::fail;
using base::Hash128;
using base::ok;
using model::Op;
using model::RecordView;
using model::Version;

constexpr size_t kVersionBytes = 20;
constexpr size_t kRowHead = kVersionBytes + 2;
constexpr uint8_t kDeleted = 1, kInPieces = 2, kHashed = 4, kExpires = 8, kCompressed = 16;
constexpr size_t kHashedFrom = 256;  // bytes of value: below, hashing again is cheaper than keeping the hash
constexpr size_t kPiecePages = 4;    // LMDB looks for neighbouring free pages: more are harder to find
constexpr size_t kPieceMax = kPiecePages * kPageBytes - kPageHead;
constexpr size_t kTailMax = 1200;
constexpr size_t kSamplesEnough = 200;             // below, the records themselves are looked at
constexpr uint64_t kScanStop = uint64_t{1} << 20;  // rows looked at, at most, where there are too few samples

// How a value of some length is divided: whole pages, and a tail that stays in the row.
struct Layout {
  size_t full = 0;  // pieces of kPieceMax bytes
  size_t last = 0;  // bytes of one more piece, 0 = none
  size_t tail = 0;
  uint16_t pieces() const { return static_cast<uint16_t>(full + (last > 0 ? 1 : 0)); }
};

Layout layout_of(size_t length) {
  Layout l;
  if (kRowHead + sizeof(Hash128) + length <= kPageBytes - kPageHead) {
    l.tail = length;
    return l;
  }
  l.full = length / kPieceMax;
  const size_t rest = length % kPieceMax;
  const size_t pages = (rest + kPageHead) / kPageBytes;
  l.last = pages == 0 ? 0 : pages * kPageBytes - kPageHead;
  l.tail = rest - l.last;
  if (l.tail > kTailMax) {
    l.last = rest;
    l.tail = 0;
  }
  return l;
}

void put_hash(std::string& out, const Hash128& h) {
  base::put_u64_be(out, h.high);
  base::put_u64_be(out, h.low);
}

Hash128 hash_of(std::string_view key, const Version& version, bool deleted, const Hash128& value,
                base::WallMs expires_ms) {
  char bytes[model::kRoutingKeyMax + kVersionBytes + 1 + sizeof(Hash128) + sizeof expires_ms];
  char* at = bytes;
  const auto add = [&at](const void* from, size_t n) {
    std::memcpy(at, from, n);
    at += n;
  };
  CHECK(key.size() <= model::kRoutingKeyMax);
  add(key.data(), key.size());
  add(version.bytes.data(), kVersionBytes);
  const uint8_t op = deleted ? 2 : 1;
  add(&op, 1);
  add(&value.high, 8);
  add(&value.low, 8);
  if (expires_ms != 0) add(&expires_ms, sizeof expires_ms);
  return base::hash128({bytes, static_cast<size_t>(at - bytes)});
}

Hash128 hash_of(std::string_view key, const StoredRow& row) {
  return hash_of(key, row.version, row.deleted, row.has_hash ? row.value_hash : base::hash128(row.tail),
                 row.expires_ms);
}

void add_to(Counts& counts, std::string_view key, const StoredRow& row) {
  (row.deleted ? counts.tombstones : counts.records) += hash_of(key, row);
  (row.deleted ? counts.tombstone_count : counts.record_count)++;
  if (!row.deleted) counts.bytes += key.size() + row.length;
  if (row.deleted || row.expires_ms == 0) return;
  if (!counts.expiring) counts.expiring.emplace();
  counts.expiring->add({1, hash_of(key, row).low, row.expires_ms});
}

void take_from(Counts& counts, std::string_view key, const StoredRow& row) {
  (row.deleted ? counts.tombstones : counts.records) -= hash_of(key, row);
  (row.deleted ? counts.tombstone_count : counts.record_count)--;
  if (!row.deleted) counts.bytes -= key.size() + row.length;
  if (row.deleted || row.expires_ms == 0 || !counts.expiring) return;
  counts.expiring->fingerprint -= hash_of(key, row).low;
  if (--counts.expiring->count == 0) counts.expiring.reset();
}

// The weight of a key among the samples; 0: it is none of them. Chance in proportion to size, decided by the key
// alone, so that the same records give the same samples.
uint32_t sample_weight(std::string_view key, size_t value_bytes) {
  const size_t size = key.size() + value_bytes;
  if (size >= kSampleStep) return static_cast<uint32_t>(size);
  const uint64_t chance = UINT64_MAX / kSampleStep * size;
  return base::hash128(key).low < chance ? kSampleStep : 0;
}

base::Status update_sample(WriteTxn& txn, std::string_view index_key, uint32_t before, uint32_t now) {
  if (before == now) return ok();
  if (now == 0) return txn.del(Db::samples, index_key);
  std::string weight;
  base::put_u32_be(weight, now);
  return txn.put(Db::samples, index_key, weight);
}

// The value, or a shorter zstd frame. The first frame raises the index format in the same transaction, so that older
// programs refuse the index instead of finding damage in it.
std::string_view bytes_to_store(WriteTxn& txn, std::string_view value, Compression compression) {
  if (compression == Compression::none || !is_compressible_size(value.size())) return value;
  Integrity* integrity = txn.integrity();
  // The migration to checksums sets the format too.
  if (integrity == nullptr || !integrity->header().complete()) return value;
  const auto frame = compress_value(value);
  if (frame.empty()) return value;
  if (integrity->header().format < IndexHeader::kWithCompression)
    integrity->change_header().format = IndexHeader::kWithCompression;
  return frame;
}

std::string encode_stored(const RecordView& r, std::string_view stored, const Layout& layout,
                          const Hash128& value_hash) {
  std::string row;
  row.reserve(kRowHead + sizeof r.expires_ms + 8 + sizeof(Hash128) + layout.tail);
  row += r.version.view();
  const bool pieces = layout.pieces() > 0, hashed = r.value.size() >= kHashedFrom;
  const bool compressed = stored.size() < r.value.size();
  row += static_cast<char>((r.op == Op::del ? kDeleted : 0) | (pieces ? kInPieces : 0) | (hashed ? kHashed : 0) |
                           (r.expires_ms != 0 ? kExpires : 0) | (compressed ? kCompressed : 0));
  row += static_cast<char>(r.flags);
  if (r.expires_ms != 0) base::put_u64_be(row, r.expires_ms);
  if (pieces) base::put_u32_be(row, static_cast<uint32_t>(stored.size()));
  if (compressed) base::put_u32_be(row, static_cast<uint32_t>(r.value.size()));
  if (hashed) put_hash(row, value_hash);
  return row += stored.substr(stored.size() - layout.tail);
}

base::Status put_pieces(WriteTxn& txn, RecordKey& keys, std::string_view key, std::string_view stored,
                        const Layout& layout) {
  for (uint16_t i = 0; i < layout.pieces(); i++) {
    const size_t size = i < layout.full ? kPieceMax : layout.last;
    TRY(txn.put(Db::pieces, keys.piece(key, i), stored.substr(i * kPieceMax, size)));
  }
  return ok();
}

base::Status del_pieces(WriteTxn& txn, RecordKey& keys, std::string_view key, uint16_t from, uint16_t to) {
  for (uint16_t i = from; i < to; i++) TRY(txn.del(Db::pieces, keys.piece(key, i)));
  return ok();
}

uint16_t pieces_of(const StoredRow& row) { return row.in_pieces ? layout_of(row.stored_length).pieces() : uint16_t{0}; }

base::Result<std::string_view> read_stored(Source& source, RecordKey& keys, std::string_view key, const StoredRow& row,
                                           std::string& buffer) {
  if (!row.in_pieces) return row.tail;
  buffer.clear();
  buffer.reserve(row.stored_length);
  for (uint16_t i = 0; i < pieces_of(row); i++) {
    TRY_ASSIGN(const auto piece, source.get(Db::pieces, keys.piece(key, i)));
    if (!piece) break;
    buffer += *piece;
  }
  return std::string_view(buffer += row.tail);
}

base::Result<std::string_view> gather(Source& source, RecordKey& keys, std::string_view key, const StoredRow& row,
                                      std::string& buffer) {
  if (!row.in_pieces && !row.compressed) return row.tail;
  std::string frame;
  TRY_ASSIGN(const auto stored, read_stored(source, keys, key, row, row.compressed ? frame : buffer));
  const bool complete = row.compressed ? decompress_value(stored, row.length, buffer) : stored.size() == row.length;
  if (complete && base::hash128(buffer) == row.value_hash) return std::string_view(buffer);
  source.report_damage(keys.of(key));
  return fail(record_damage());
}

bool in_extent(std::string_view index_key, std::string_view prefix) {
  return index_key.size() > 4 && index_key.substr(0, 4) == prefix;
}

}  // namespace

Hash128 record_hash(const RecordView& r) {
  return hash_of(r.key, r.version, r.op == Op::del, base::hash128(r.value), r.expires_ms);
}

RecordKey::RecordKey(model::ExtentId extent) {
  for (size_t i = 0; i < 4; i++) short_[i] = static_cast<char>(extent.value >> (24 - 8 * i));
}

char* RecordKey::build(std::string_view key) {
  char* out = short_.data();
  if (4 + key.size() + 2 > short_.size()) {
    long_.resize(4 + std::max<size_t>(key.size(), model::kRoutingKeyMax) + 2);
    out = long_.data();
    std::copy_n(short_.data(), 4, out);
  }
  key.copy(out + 4, key.size());
  return out;
}

std::string_view RecordKey::of(std::string_view key) { return {build(key), 4 + key.size()}; }

std::string_view RecordKey::piece(std::string_view key, uint16_t number) {
  char* out = build(key);
  out[4 + key.size()] = static_cast<char>(number >> 8);
  out[4 + key.size() + 1] = static_cast<char>(number);
  return {out, 4 + key.size() + 2};
}

base::Result<StoredRow> decode_stored(std::string_view bytes) {
  if (bytes.size() < kRowHead) return fail(Code::corrupt, "index: record is too short");
  StoredRow row;
  std::memcpy(row.version.bytes.data(), bytes.data(), kVersionBytes);
  const auto state = static_cast<uint8_t>(bytes[kVersionBytes]);
  row.flags = static_cast<uint8_t>(bytes[kVersionBytes + 1]);
  row.deleted = (state & kDeleted) != 0;
  row.in_pieces = (state & kInPieces) != 0;
  row.has_hash = (state & kHashed) != 0;
  row.compressed = (state & kCompressed) != 0;
  bytes.remove_prefix(kRowHead);
  const bool expires = (state & kExpires) != 0;
  const size_t extra = (expires ? sizeof row.expires_ms : 0) + (row.in_pieces ? 4 : 0) + (row.compressed ? 4 : 0) +
                       (row.has_hash ? sizeof(Hash128) : 0);
  if (bytes.size() < extra || (state & ~(kDeleted | kInPieces | kHashed | kExpires | kCompressed)) != 0)
    return fail(Code::corrupt, "index: invalid record");
  if (expires) {
    row.expires_ms = base::get_u64_be(bytes.data());
    bytes.remove_prefix(sizeof row.expires_ms);
  }
  if (row.in_pieces) {
    row.stored_length = base::get_u32_be(bytes.data());
    bytes.remove_prefix(4);
  }
  if (row.compressed) {
    row.length = base::get_u32_be(bytes.data());
    bytes.remove_prefix(4);
  }
  if (row.has_hash) {
    row.value_hash = {base::get_u64_be(bytes.data() + 8), base::get_u64_be(bytes.data())};
    bytes.remove_prefix(sizeof(Hash128));
  }
  row.tail = bytes;
  if (!row.in_pieces) row.stored_length = static_cast<uint32_t>(bytes.size());
  if (!row.compressed) row.length = row.stored_length;
  if (row.length > model::kValueMax || row.stored_length > row.length ||
      (row.in_pieces && layout_of(row.stored_length).tail != bytes.size()))
    return fail(Code::corrupt, "index: record has the wrong length");
  return row;
}

base::Result<std::optional<Found>> read_record(Source& source, RecordKey& keys, std::string_view key,
                                               std::string& buffer) {
  TRY_ASSIGN(const auto bytes, source.get(Db::records, keys.of(key)));
  if (!bytes) return std::nullopt;
  TRY_ASSIGN(const auto row, decode_stored(*bytes));
  TRY_ASSIGN(const auto value, gather(source, keys, key, row, buffer));
  return Found{row.deleted, row.version, value, row.flags, row.expires_ms};
}

base::Result<std::optional<StoredRow>> read_row(Source& source, RecordKey& keys, std::string_view key) {
  TRY_ASSIGN(const auto bytes, source.get(Db::records, keys.of(key)));
  if (!bytes) return std::nullopt;
  return decode_stored(*bytes);
}

base::Result<std::optional<Version>> read_version(Source& source, RecordKey& keys, std::string_view key) {
  TRY_ASSIGN(const auto row, read_row(source, keys, key));
  if (!row) return std::nullopt;
  return row->version;
}

base::Result<bool> put_record(WriteTxn& txn, RecordKey& keys, const RecordView& r, Counts& counts,
                              Compression compression) {
  const auto index_key = keys.of(r.key);
  TRY_ASSIGN(const auto old_bytes, txn.get(Db::records, index_key));
  const bool deleted = r.op == Op::del;
  bool same_weight = false;
  uint32_t old_weight = 0;
  uint16_t old_pieces = 0;
  base::WallMs old_expiry = 0;
  const bool counted = counts.covers(r.key);
  if (old_bytes) {
    TRY_ASSIGN(const auto old, decode_stored(*old_bytes));
    if (old.version >= r.version) return false;  // newest version wins
    if (counted) take_from(counts, r.key, old);
    same_weight = old.deleted == deleted && old.length == r.value.size();
    if (!old.deleted && !same_weight) old_weight = sample_weight(r.key, old.length);
    old_pieces = pieces_of(old);
    old_expiry = old.live_expiry();
  }
  const auto value_hash = base::hash128(r.value);
  const auto stored = bytes_to_store(txn, r.value, compression);
  const auto layout = layout_of(stored.size());
  TRY(txn.put(Db::records, index_key, encode_stored(r, stored, layout, value_hash)));
  if (!same_weight) TRY(update_sample(txn, index_key, old_weight, deleted ? 0 : sample_weight(r.key, r.value.size())));
  if (old_expiry != 0 || r.expires_ms != 0) TRY(move_expiry(txn, index_key, old_expiry, deleted ? 0 : r.expires_ms));
  if (counted) {
    StoredRow now;
    now.version = r.version;
    now.deleted = deleted;
    now.length = static_cast<uint32_t>(r.value.size());
    now.expires_ms = r.expires_ms;
    now.has_hash = true;
    now.value_hash = value_hash;
    add_to(counts, r.key, now);
  }
  TRY(put_pieces(txn, keys, r.key, stored, layout));
  TRY(del_pieces(txn, keys, r.key, layout.pieces(), old_pieces));
  return true;
}

base::Status erase_record(WriteTxn& txn, RecordKey& keys, std::string_view key, Counts& counts) {
  TRY_ASSIGN(const auto bytes, txn.get(Db::records, keys.of(key)));
  if (!bytes) return ok();
  TRY_ASSIGN(const auto old, decode_stored(*bytes));
  if (counts.covers(key)) take_from(counts, key, old);
  TRY(txn.del(Db::records, keys.of(key)));
  TRY(update_sample(txn, keys.of(key), old.deleted ? 0 : sample_weight(key, old.length), 0));
  TRY(move_expiry(txn, keys.of(key), old.live_expiry(), 0));
  return del_pieces(txn, keys, key, 0, pieces_of(old));
}

model::Interval index_keys(const Part& part) {
  const auto prefix = extent_key(part.extent);
  return {prefix + part.interval.begin,
          part.interval.end.empty() ? extent_key({part.extent.value + 1}) : prefix + part.interval.end};
}

base::Status each_row(Source& source, const Part& part, bool reverse,
                      const std::function<base::Result<bool>(const RowAt&)>& each, bool skip_damaged) {
  if (part.interval.empty()) return ok();
  const auto prefix = extent_key(part.extent);
  const auto range = index_keys(part);
  TRY_ASSIGN(auto cursor, source.cursor(Db::records));
  cursor->limit_checks(range.begin, skip_damaged ? range.begin : range.end);
  TRY_ASSIGN(auto at, reverse ? cursor->seek_before(range.end) : cursor->seek(range.begin));
  while (at && in_extent(at->key, prefix)) {
    const auto key = at->key.substr(4);
    if (!part.interval.contains(key)) break;
    TRY_ASSIGN(const auto row, decode_stored(at->value));
    TRY_ASSIGN(const bool go_on, each({key, row}));
    if (!go_on) break;
    TRY_ASSIGN(at, reverse ? cursor->prev() : cursor->next());
  }
  return ok();
}

base::Result<std::string_view> value_of(Source& source, RecordKey& keys, const RowAt& at, std::string& buffer) {
  return gather(source, keys, at.key, at.row, buffer);
}

base::Result<std::optional<std::string>> free_records(WriteTxn& txn, model::ExtentId extent, std::string_view from,
                                                      std::string_view to, uint32_t max) {
  struct Victim {
    std::string key;
    uint16_t pieces = 0;
    bool sampled = false;
    base::WallMs expires_ms = 0;
  };
  std::vector<Victim> victims;
  TRY(each_row(txn, {extent, {std::string(from), std::string(to)}}, false, [&](const RowAt& at) -> base::Result<bool> {
    victims.push_back({std::string(at.key), pieces_of(at.row),
                       !at.row.deleted && sample_weight(at.key, at.row.length) > 0, at.row.live_expiry()});
    return victims.size() < max;
  }));
  RecordKey keys(extent);
  for (const auto& v : victims) {
    TRY(del_pieces(txn, keys, v.key, 0, v.pieces));
    if (v.sampled) TRY(txn.del(Db::samples, keys.of(v.key)));
    TRY(move_expiry(txn, keys.of(v.key), v.expires_ms, 0));
    TRY(txn.del(Db::records, keys.of(v.key)));
  }
  if (victims.size() < max) return std::nullopt;
  return victims.back().key;
}

base::Status count_more(WriteTxn& txn, model::ExtentId extent, Piece& piece, uint32_t max) {
  Counts& counts = piece.counts;
  if (counts.all) return ok();
  model::Interval rest = piece.interval;
  if (!counts.counted_to.empty()) rest.begin = counts.counted_to + '\0';
  uint32_t seen = 0;
  TRY(each_row(txn, {extent, rest}, false, [&](const RowAt& at) -> base::Result<bool> {
    add_to(counts, at.key, at.row);
    counts.counted_to = at.key;
    return ++seen < max;
  }));
  if (seen < max) {
    counts.all = true;
    counts.counted_to.clear();
  }
  return ok();
}

namespace {

struct Weighed {
  std::string key;
  uint64_t weight;
};

base::Status gather_samples(Source& source, const Part& part, std::vector<Weighed>& out,
                            uint64_t weight_max = UINT64_MAX) {
  const auto prefix = extent_key(part.extent);
  TRY_ASSIGN(auto cursor, source.cursor(Db::samples));
  TRY_ASSIGN(auto at, cursor->seek(prefix + part.interval.begin));
  uint64_t weight = 0;
  while (at && weight < weight_max && in_extent(at->key, prefix) && part.interval.contains(at->key.substr(4))) {
    if (at->value.size() != 4) return fail(Code::corrupt, "index: invalid sample");
    out.push_back({std::string(at->key.substr(4)), base::get_u32_be(at->value.data())});
    weight += out.back().weight;
    TRY_ASSIGN(at, cursor->next());
  }
  return ok();
}

std::vector<std::string> quantiles(const std::vector<Weighed>& all, uint32_t n) {
  uint64_t total = 0;
  for (const auto& w : all) total += w.weight;
  std::vector<std::string> cuts;
  uint64_t before = 0;
  uint32_t next = 1;
  for (size_t i = 0; i < all.size() && next < n; i++) {
    const bool due = before * n >= total * next;
    if (due && i > 0) {
      cuts.push_back(all[i].key);
      while (next < n && before * n >= total * next) next++;
    }
    before += all[i].weight;
  }
  // One record of more than its share leaves a cut due at the end: the last key is one.
  if (cuts.empty() && n > 1 && all.size() > 1) cuts.push_back(all.back().key);
  return cuts;
}

}  // namespace

base::Result<std::vector<std::string>> sample_parts(Source& source, const std::vector<Part>& parts, uint32_t n) {
  std::vector<Weighed> samples;
  for (const auto& part : parts) TRY(gather_samples(source, part, samples));
  if (samples.size() < kSamplesEnough) {
    samples.clear();
    for (const auto& part : parts)
      TRY(each_row(source, part, false, [&](const RowAt& at) -> base::Result<bool> {
        if (!at.row.deleted) samples.push_back({std::string(at.key), at.key.size() + at.row.length});
        return samples.size() < kScanStop;
      }));
  }
  return quantiles(samples, n);
}

base::Result<uint64_t> estimate_bytes(Source& source, const Part& part) {
  std::vector<Weighed> samples;
  TRY(gather_samples(source, part, samples));
  uint64_t bytes = 0;
  for (const auto& s : samples) bytes += s.weight;
  return bytes;
}

base::Result<bool> holds_at_least(Source& source, const Part& part, uint64_t bytes) {
  std::vector<Weighed> samples;
  TRY(gather_samples(source, part, samples, bytes));
  for (const auto& s : samples) bytes -= std::min(bytes, s.weight);
  return bytes == 0;
}

}  // namespace cantle::store

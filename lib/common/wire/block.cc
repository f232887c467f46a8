#include "lib/common/wire/block.h"

#include <cstring>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/base/newer_format.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/txn_state.h"
#include "lib/common/wire/msgpack.h"

namespace cantle::wire {
namespace {

using base::Code;
using model::BlockHeader;
using model::BlockKind;

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the header's integers are little-endian, as in memory");

// The fixed layout. Offsets are the format: cantle-journal.5.
struct Raw {
  uint32_t magic;
  uint16_t format;
  uint8_t kind;
  uint8_t zero0;
  uint8_t partition[16];
  uint32_t region, records;
  uint64_t epoch, first;
  uint64_t prev_epoch, prev_lsn;
  uint64_t commit, leader_ms, elapsed_ms;
  uint32_t prev_crc, length;
  uint32_t payload_crc, header_crc;
};
static_assert(sizeof(Raw) == kBlockHeaderSize);

bool known(uint8_t kind) {
  switch (static_cast<BlockKind>(kind)) {
    case BlockKind::data:
    case BlockKind::epoch_start:
    case BlockKind::cut:
    case BlockKind::uncut:
    case BlockKind::seal:
    case BlockKind::truncate:
    case BlockKind::divide:
    case BlockKind::root_image:
    case BlockKind::merge:
    case BlockKind::mended_data:
    case BlockKind::mended_epoch_start:
    case BlockKind::mended_cut:
    case BlockKind::mended_uncut: return true;
  }
  return false;
}

Raw raw_of(const BlockHeader& h) {
  Raw r{};
  r.magic = kBlockMagic;
  r.format = kBlockFormat;
  r.kind = static_cast<uint8_t>(h.kind);
  std::memcpy(r.partition, h.partition.bytes.data(), 16);
  r.region = h.region.value;
  r.records = h.records;
  r.epoch = h.epoch.value;
  r.first = h.first.value;
  r.prev_epoch = h.prev_epoch.value;
  r.prev_lsn = h.prev_lsn.value;
  r.commit = h.commit.value;
  r.leader_ms = h.leader_ms;
  r.elapsed_ms = h.elapsed_ms;
  r.prev_crc = h.prev_crc;
  r.length = h.length;
  r.payload_crc = h.payload_crc;
  r.header_crc = h.header_crc;
  return r;
}

// Everything in front of header_crc itself.
uint32_t crc_of(const Raw& r) { return base::crc32c({reinterpret_cast<const char*>(&r), offsetof(Raw, header_crc)}); }

// --- MessagePack, only what a record needs ------------------------------------------------------

constexpr uint32_t kRecordFields = 7;  // and one more with an expiry time

// Null, or what is wrong with the next record.
const char* take_record(std::string_view& in, model::RecordView& r) {
  Reader fields(in);
  uint32_t count = 0;
  if (!fields.array(&count) || (count != kRecordFields && count != kRecordFields + 1))
    return "a record must be an array of 7 elements, or 8 with an expiry time";
  uint64_t op = 0, flags = 0;
  std::string_view version;
  if (!fields.uint(&op) || op < 1 || op > static_cast<uint64_t>(model::Op::fence)) return "unknown operation";
  if (!fields.text(&r.key)) return "bad key";
  if (!fields.text(&r.value)) return "bad value";
  if (!fields.text(&version) || version.size() != r.version.bytes.size()) return "bad version";
  if (!fields.uint(&r.client) || !fields.uint(&r.series) || !fields.uint(&flags) || flags > 0xff)
    return "bad series or flags";
  r.expires_ms = 0;
  if (count > kRecordFields && (!fields.uint(&r.expires_ms) || r.expires_ms == 0)) return "bad expiry time";
  if (r.key.empty() || r.key.size() > model::kRoutingKeyMax) return "key is empty or too long";
  r.op = static_cast<model::Op>(op);
  if (r.value.size() > model::value_max(r.op)) return "value too long";
  if (r.op == model::Op::fence && r.value.size() != model::kFenceBytes) return "bad fence";
  if ((r.op == model::Op::del || (r.op == model::Op::none && flags == 0)) && !r.value.empty())
    return "a delete or no-op cannot have a value";
  r.flags = static_cast<uint8_t>(flags);
  std::memcpy(r.version.bytes.data(), version.data(), version.size());
  in = fields.rest();
  return nullptr;
}

base::Status check_limits(const BlockHeader& h) {
  if (h.length > model::kBlockMax)
    return base::fail(Code::malformed, "block header: payload has " + std::to_string(h.length) +
                                           " bytes; the limit is " + std::to_string(model::kBlockMax));
  if (model::is_log_block(h.kind) || model::is_mended(h.kind)) {
    if (h.first.value == 0) return base::fail(Code::malformed, "block header: a log block without an LSN");
    if (h.records == 0 || h.records > UINT64_MAX - h.first.value)
      return base::fail(Code::malformed, "block header: LSNs out of range");
    if (h.prev_lsn.value + 1 != h.first.value)
      return base::fail(Code::malformed, "block header: LSN does not follow the one before");
  } else if (h.first.value != 0 || h.records != 0) {
    return base::fail(Code::malformed, "block header: a local block with LSNs");
  }
  return base::ok();
}

}  // namespace

void seal_block(BlockHeader& header, std::string_view payload) {
  CHECK(payload.size() <= model::kBlockMax);
  header.length = static_cast<uint32_t>(payload.size());
  header.payload_crc = base::crc32c(payload);
  header.header_crc = crc_of(raw_of(header));
}

BlockHeader as_mended(BlockHeader header) {
  CHECK(model::is_log_block(header.kind));
  header.kind = static_cast<BlockKind>(static_cast<uint8_t>(header.kind) + model::kMendedKinds);
  header.header_crc = crc_of(raw_of(header));
  return header;
}

BlockHeader of_mended(BlockHeader header) {
  CHECK(model::is_mended(header.kind));
  header.kind = static_cast<BlockKind>(static_cast<uint8_t>(header.kind) - model::kMendedKinds);
  header.header_crc = crc_of(raw_of(header));
  return header;
}

void encode_header(const BlockHeader& header, char* out) {
  const Raw raw = raw_of(header);
  std::memcpy(out, &raw, sizeof raw);
}

base::Result<BlockHeader> decode_header(std::string_view bytes) {
  if (bytes.size() < kBlockHeaderSize) return base::fail(Code::malformed, "block header: too short");
  Raw r;
  std::memcpy(&r, bytes.data(), sizeof r);
  if (r.magic != kBlockMagic) return base::fail(Code::malformed, "block header: wrong magic");
  if (r.header_crc != crc_of(r)) return base::fail(Code::malformed, "block header: wrong checksum");
  if (r.format > kBlockFormat) {
    auto error = base::newer_format("a block", r.format, kBlockFormat);
    error.code = Code::malformed;  // blocks also come from peers, which must not stop this process
    return base::fail(std::move(error));
  }
  if (r.format != kBlockFormat)
    return base::fail(Code::malformed, "block header: unsupported format " + std::to_string(r.format));
  if (!known(r.kind) || r.zero0 != 0)
    return base::fail(Code::malformed, "block header: unknown kind " + std::to_string(r.kind));
  BlockHeader h;
  h.kind = static_cast<BlockKind>(r.kind);
  std::memcpy(h.partition.bytes.data(), r.partition, 16);
  h.region = {r.region};
  h.epoch = {r.epoch};
  h.first = {r.first};
  h.records = r.records;
  h.length = r.length;
  h.prev_epoch = {r.prev_epoch};
  h.prev_lsn = {r.prev_lsn};
  h.prev_crc = r.prev_crc;
  h.commit = {r.commit};
  h.leader_ms = r.leader_ms;
  h.elapsed_ms = r.elapsed_ms;
  h.payload_crc = r.payload_crc;
  h.header_crc = r.header_crc;
  TRY(check_limits(h));
  return h;
}

base::Status check_header_fields(const BlockHeader& header) {
  if (const auto kind = static_cast<uint8_t>(header.kind); !known(kind))
    return base::fail(Code::malformed, "block header: unknown kind " + std::to_string(kind));
  return check_limits(header);
}

base::Status check_payload(const BlockHeader& header, std::string_view payload) {
  if (payload.size() != header.length || base::crc32c(payload) != header.payload_crc)
    return base::fail(Code::corrupt, "block payload: wrong checksum");
  return base::ok();
}

void append_record(std::string& payload, const model::RecordView& r) {
  CHECK(!r.key.empty() && r.key.size() <= model::kRoutingKeyMax && r.value.size() <= model::value_max(r.op));
  BufferedWriter fields(payload);
  fields.array(kRecordFields + (r.expires_ms != 0 ? 1U : 0U));
  fields.uint(static_cast<uint64_t>(r.op));
  fields.bin(r.key);
  fields.bin(r.value);
  fields.bin(r.version.view());
  fields.uint(r.client);
  fields.uint(r.series);
  fields.uint(r.flags);
  if (r.expires_ms != 0) fields.uint(r.expires_ms);
  fields.flush();
}

model::RecordView view_of(const model::Record& r) {
  return {r.op, r.key, r.value, r.version, r.client, r.series, r.flags, r.expires_ms};
}

bool RecordReader::next(model::RecordView& out) {
  if (rest_.empty() || bad_ != nullptr) return false;
  std::string_view in = rest_;
  bad_ = take_record(in, out);
  if (bad_ != nullptr) return false;
  rest_ = in;
  return true;
}

base::Status RecordReader::status() const {
  if (bad_ == nullptr) return base::ok();
  return base::fail(Code::malformed, std::string("record at byte ") + std::to_string(offset()) + ": " + bad_);
}

base::Result<PayloadInfo> check_records(std::string_view payload, const model::Interval& interval) {
  TRY_ASSIGN(const auto info, check_quorum_records(payload, interval));
  if (info.internal) return base::fail(Code::malformed, "a record has an operation that only a quorum log may hold");
  return info;
}

base::Result<PayloadInfo> check_quorum_records(std::string_view payload, const model::Interval& interval) {
  if (payload.size() > model::kBlockMax)
    return base::fail(Code::too_large, "more than " + std::to_string(model::kBlockMax) + " bytes of records");
  PayloadInfo info;
  RecordReader in(payload);
  for (model::RecordView r; in.next(r); info.records++) {
    if (r.version > info.highest) info.highest = r.version;
    info.inside = info.inside && interval.contains(r.key);
    info.internal = info.internal || r.op > model::Op::none;
    if (model::is_txn_record(r.op)) TRY(model::check_txn_entry(r));
  }
  TRY(in.status());
  return info;
}

std::string filter_records(std::string_view payload, const model::Interval& interval, uint32_t* count) {
  std::string out;
  *count = 0;
  RecordReader in(payload);
  model::RecordView r;
  for (size_t at = 0; in.next(r); at = in.offset()) {
    if (!interval.contains(r.key)) continue;
    out += payload.substr(at, in.offset() - at);
    ++*count;
  }
  return out;
}

}  // namespace cantle::wire

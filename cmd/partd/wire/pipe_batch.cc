#include "cmd/partd/wire/pipe_batch.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <type_traits>

#include "lib/common/base/check.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"

namespace cantle::wire {

namespace {

struct PipeBatchParams {
  std::string_view entries;
  CANTLE_FIELDS(entries)
};
// A map with the key "entries" and the head of a bin 32, whose length params() fills in.
constexpr std::string_view kPipeBatchPrefix{"\201\247entries\306\0\0\0\0", 14};

// The start of every entry. The sender's name follows; after it, a block has its route, header and payload.
struct RawPipeEntry {
  PipeEntry kind = PipeEntry::none;
  uint8_t name_bytes = 0, hops = 0;
  uint8_t option = 0;  // block: urgent; commit: quiet
  // commit: agreed; ack: durable
  uint32_t point_crc = 0;
  model::Epoch point_epoch;
  model::Lsn point_lsn;
  PipeHead head;

  model::LogPoint point() const { return {point_epoch, point_lsn, point_crc}; }
};
struct RawPipeHop {
  model::AssignmentId assignment;
  uint8_t name_bytes = 0;
};
static_assert(std::endian::native == std::endian::little);
static_assert(sizeof(RawPipeEntry) == 120 && std::has_unique_object_representations_v<RawPipeEntry>);
static_assert(sizeof(RawPipeHop) == 17);

uint8_t pipe_name_bytes(const model::ServerId& server) {
  CHECK(server.name.size() <= UINT8_MAX);
  return static_cast<uint8_t>(server.name.size());
}

RawPipeEntry raw_pipe_entry(PipeEntry kind, const PipeHead& head, const model::ServerId& from,
                            const model::LogPoint& point) {
  return {kind, pipe_name_bytes(from), 0, 0, point.crc, point.epoch, point.lsn, head};
}

template <class Fixed>
void append_named(std::string& out, const Fixed& fixed, const model::ServerId& server) {
  out.append(reinterpret_cast<const char*>(&fixed), sizeof fixed).append(server.name);
}

template <class Fixed>
bool take_named(std::string_view& in, Fixed& fixed, model::ServerId& server) {
  if (in.size() < sizeof fixed) return false;
  std::memcpy(&fixed, in.data(), sizeof fixed);
  if (in.size() - sizeof fixed < fixed.name_bytes) return false;
  server.name.assign(in.data() + sizeof fixed, fixed.name_bytes);
  in.remove_prefix(sizeof fixed + fixed.name_bytes);
  return true;
}

template <class Message>
bool take_pipe_head(std::string_view& in, RawPipeEntry& raw, Message& message) {
  auto& envelope = message.envelope;
  if (!take_named(in, raw, envelope.from)) return false;
  envelope.table_uuid = raw.head.table;
  envelope.partition = raw.head.partition;
  envelope.incarnation = raw.head.incarnation;
  envelope.from_assignment = raw.head.from;
  envelope.to_assignment = raw.head.to;
  message.epoch = raw.head.epoch;
  message.generation = raw.head.generation;
  message.commit = raw.head.commit;
  return true;
}

bool take_pipe_block(std::string_view& in, PipeBatchEntry& entry) {
  RawPipeEntry raw;
  if (!take_pipe_head(in, raw, entry.block) || raw.hops > model::kRouteMax) return false;
  entry.block.urgent = raw.option;
  entry.block.route.resize(raw.hops);
  for (auto& hop : entry.block.route) {
    RawPipeHop fixed;
    if (!take_named(in, fixed, hop.server)) return false;
    hop.assignment = fixed.assignment;
  }
  const auto header = decode_header(in);
  if (!header || !model::is_log_block(header->kind) || in.size() - kBlockHeaderSize < header->length) return false;
  entry.header = *header;
  entry.payload = in.substr(kBlockHeaderSize, header->length);
  in.remove_prefix(kBlockHeaderSize + header->length);
  return true;
}

bool take_pipe_entry(std::string_view& in, PipeEntry kind, PipeBatchEntry& entry) {
  if (kind == PipeEntry::block) return take_pipe_block(in, entry);
  RawPipeEntry raw;
  if (kind == PipeEntry::commit && take_pipe_head(in, raw, entry.commit)) {
    entry.commit.agreed = raw.point();
    entry.commit.quiet = raw.option != 0;
    return true;
  }
  if (kind != PipeEntry::ack || !take_pipe_head(in, raw, entry.ack)) return false;
  entry.ack.durable = raw.point();
  return true;
}

bool ack_implies(const RawPipeEntry& later, const RawPipeEntry& earlier) {
  const auto &a = later.head, &b = earlier.head;
  return a.partition == b.partition && a.from == b.from && a.to == b.to && a.epoch == b.epoch &&
         a.generation == b.generation && a.commit >= b.commit && later.point_lsn >= earlier.point_lsn &&
         later.name_bytes == earlier.name_bytes;
}

}  // namespace

void PipeBatchWriter::add_block(const PipeHead& head, const model::ServerId& from, std::span<const model::Hop> route,
                                uint64_t urgent, const model::BlockHeader& header, std::string_view payload) {
  CHECK(route.size() <= UINT8_MAX && payload.size() == header.length);
  auto raw = raw_pipe_entry(PipeEntry::block, head, from, {});
  raw.hops = static_cast<uint8_t>(route.size());
  raw.option = static_cast<uint8_t>(std::min<uint64_t>(urgent, UINT8_MAX));
  append_named(bytes_, raw, from);
  for (const auto& hop : route)
    append_named(bytes_, RawPipeHop{hop.assignment, pipe_name_bytes(hop.server)}, hop.server);
  char encoded[kBlockHeaderSize];
  encode_header(header, encoded);
  bytes_.append(encoded, sizeof encoded).append(payload);
}

void PipeBatchWriter::add_commit(const PipeHead& head, const model::ServerId& from, const model::LogPoint& agreed,
                                 bool quiet) {
  auto raw = raw_pipe_entry(PipeEntry::commit, head, from, agreed);
  raw.option = quiet ? 1 : 0;
  append_named(bytes_, raw, from);
}

void PipeBatchWriter::add_ack(const PipeHead& head, const model::ServerId& from, const model::LogPoint& durable) {
  const auto raw = raw_pipe_entry(PipeEntry::ack, head, from, durable);
  auto& offset = acks_[head.partition.hash() % acks_.size()];
  if (offset != 0) {
    RawPipeEntry earlier;
    std::memcpy(&earlier, bytes_.data() + offset, sizeof earlier);
    if (ack_implies(raw, earlier)) {
      std::memcpy(bytes_.data() + offset, &raw, sizeof raw);
      return;
    }
  }
  offset = static_cast<uint32_t>(bytes_.size());
  append_named(bytes_, raw, from);
}

size_t PipeBatchWriter::size() const { return bytes_.size() - kPipeBatchPrefix.size(); }

std::string_view PipeBatchWriter::params() {
  const uint32_t length = std::byteswap(static_cast<uint32_t>(size()));
  std::memcpy(bytes_.data() + kPipeBatchPrefix.size() - sizeof length, &length, sizeof length);
  return bytes_;
}

void PipeBatchWriter::clear() {
  bytes_.assign(kPipeBatchPrefix);
  acks_.fill(0);
}

PipeBatchReader::PipeBatchReader(std::string_view params) {
  const auto decoded = decode<PipeBatchParams>(params);
  malformed_ = !decoded;
  if (decoded) rest_ = decoded->entries;
}

model::AssignmentId PipeBatchReader::peek_receiver() const {
  RawPipeEntry raw;
  if (rest_.size() >= sizeof raw) std::memcpy(&raw, rest_.data(), sizeof raw);
  return raw.head.to;
}

PipeEntry PipeBatchReader::next(PipeBatchEntry& entry) {
  if (malformed_ || rest_.empty()) return PipeEntry::none;
  const auto kind = static_cast<PipeEntry>(static_cast<uint8_t>(rest_.front()));
  malformed_ = !take_pipe_entry(rest_, kind, entry);
  return malformed_ ? PipeEntry::none : kind;
}

}  // namespace cantle::wire

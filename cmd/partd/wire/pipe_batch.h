// pipe.batch: blocks, commit notices and acknowledgements of many partitions in one notification. Its entries have a
// fixed layout, which lib/design/interface.md describes.
//
// An entry means the same as the pipe.block, pipe.commit or pipe.ack that it replaces, but has no table name or txnseq.
// Acknowledgements that report a refusal, a gap or an error have no such form.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "lib/common/model/block.h"
#include "lib/common/model/messages/pipe.h"

namespace cantle::wire {

// The fields that all entries have, as they are sent.
struct PipeHead {
  model::TableUuid table;
  model::PartitionId partition;
  model::AssignmentId from, to;
  model::Incarnation incarnation;
  model::Epoch epoch;
  uint64_t generation = 0;
  model::Lsn commit;
};

// `from` is the server of `head.from`: for a forwarded block, the leader.
class PipeBatchWriter {
 public:
  PipeBatchWriter() { clear(); }
  void add_block(const PipeHead& head, const model::ServerId& from, std::span<const model::Hop> route, uint64_t urgent,
                 const model::BlockHeader& header, std::string_view payload);
  void add_commit(const PipeHead& head, const model::ServerId& from, const model::LogPoint& agreed, bool quiet);
  // May replace an earlier acknowledgement that this one implies.
  void add_ack(const PipeHead& head, const model::ServerId& from, const model::LogPoint& durable);

  size_t size() const;        // of the entries
  std::string_view params();  // valid until the next change
  void clear();

 private:
  std::string bytes_;
  std::array<uint32_t, 64> acks_{};  // offsets of recent acknowledgements, by hash of the partition; 0: none
};

enum class PipeEntry : uint8_t { none, block, commit, ack };

// Valid until the next entry is read. The caller may change it or move from it.
struct PipeBatchEntry {
  model::PipeBlock block;  // its `block` is left empty
  model::BlockHeader header;
  std::string_view payload;  // in the params; its checksum is not verified
  model::PipeCommit commit;
  model::PipeAck ack;
};

class PipeBatchReader {
 public:
  explicit PipeBatchReader(std::string_view params);
  // Fills the members of `entry` for the kind that it returns. `none`: the end, or a malformed entry.
  PipeEntry next(PipeBatchEntry& entry);
  model::AssignmentId peek_receiver() const;  // of the next entry; not validated
  bool malformed() const { return malformed_; }

 private:
  std::string_view rest_;
  bool malformed_ = false;
};

}  // namespace cantle::wire

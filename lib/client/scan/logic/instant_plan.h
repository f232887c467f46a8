// InstantPlan: chooses how a read of several keys gets one instant. Pure.
//
// A read starts without snapshots. One reply with whole transactions needs nothing more. Several replies are validated:
// if nothing in them has changed after the last one, all were current at the same time. A read that turns out to be
// long, or keeps conflicting, starts again from snapshots, which cost the leaders a short pause of writes.
//
// Invariant: nothing that was read reaches the caller before the step `deliver`.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cantle::client {

// What a read without a small limit may waste before it takes snapshots.
constexpr uint32_t kSmallReadRecords = 4096;
constexpr size_t kSmallReadBytes = size_t{1} << 20;
// A read with a limit up to this is small, unless it exceeds these bytes.
constexpr uint32_t kSmallLimitMax = 16384;
constexpr size_t kSmallLimitBytes = size_t{4} << 20;
// Beyond one for each partition. On a hash table, a reply can be empty although the server read many records for it.
constexpr size_t kSmallReadExtraReplies = 8;
constexpr unsigned kSmallReadAttempts = 3;
// The first page of a scan of unknown length, whose caller may stop after the first record.
constexpr uint32_t kScanHeadRecords = 128, kScanHeadBytes = uint32_t{128} << 10;

class InstantPlan {
 public:
  enum class Step : uint8_t { read, validate, deliver, take_snapshots };
  enum class Verdict : uint8_t { unchanged, changed, unknown };
  struct Reply {
    size_t bytes = 0;         // of keys and values
    bool whole = false;       // see model::ScanReply
    bool ends_range = false;  // there are no more records
    bool fills_page = false;  // the attempt has as much as it asked for
  };

  // `limit`: the most records that the caller wants from this instant; 0: all.
  explicit InstantPlan(uint64_t limit = 0, size_t partitions = 0)
      : limit_(limit <= kSmallLimitMax ? static_cast<uint32_t>(limit) : 0),
        replies_max_(partitions + kSmallReadExtraReplies) {}

  // The number of records that an attempt asks for.
  uint32_t records() const { return limit_ != 0 ? limit_ : kSmallReadRecords; }
  Step replied(const Reply& reply);
  // After `validate`. The step `read` then begins a new attempt.
  Step validated(Verdict verdict);

 private:
  const uint32_t limit_;  // 0 if it is not small
  const size_t replies_max_;
  size_t replies_ = 0, bytes_ = 0;  // of this attempt
  unsigned conflicts_ = 0;
};

}  // namespace cantle::client

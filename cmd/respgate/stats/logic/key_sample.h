// KeySample: counts the keys of each database from a scan that goes round the hash space again and again.
//
// It keeps the keys of the last lap, or only the last `limit` keys. The counts are exact if these cover a whole lap,
// and are otherwise scaled by the share that they cover.
//
// Hash tags make the density of keys uneven, so a short window could be far from typical. In such a table, the keys of
// one slot and page count as one towards the limit, and the window grows to about a whole lap.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

namespace cantle::respgate {

class KeySample {
 public:
  static constexpr uint64_t kLap = uint64_t{1} << 32;
  struct Counts {
    uint64_t keys = 0, expires = 0, mean_ttl_ms = 0;
  };

  explicit KeySample(size_t limit) : limit_(limit) {}

  uint64_t position() const { return end_; }  // the scan continues at the hash position() % kLap
  // Add the keys of a page in order, then advance to the first hash after them, or to kLap.
  void add(uint32_t hash, uint8_t db, uint64_t expires_ms, bool has_slots = false);
  void advance(uint64_t next_hash);

  double coverage() const { return static_cast<double>(end_ - begin_) / kLap; }
  std::map<uint8_t, Counts> counts(uint64_t now_ms) const;

 private:
  struct Key {
    uint64_t position = 0;  // of the first one
    uint8_t db = 0;
    uint32_t keys = 0, expires = 0;
    double expiry_sum_ms = 0;  // far expiry times would overflow an integer
  };

  size_t limit_;
  std::deque<Key> keys_;
  uint64_t begin_ = 0, end_ = 0;
};

}  // namespace cantle::respgate

// HyperLogLog: a cardinality sketch with the hash function, estimator and string format of Redis.
//
// The string has a 16-byte header: "HYLL", the encoding, three unused bytes and a cached count, whose highest bit marks
// it as stale. The registers follow, either in 6 bits each (dense) or run-length encoded (sparse).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cantle::respgate {

class HyperLogLog {
 public:
  static constexpr size_t kRegisters = 16384;

  static bool has_header(std::string_view text);
  // These two require has_header(). merge() returns false if the registers are damaged.
  static std::optional<uint64_t> cached_count(std::string_view text);
  [[nodiscard]] bool merge(std::string_view text);

  bool add(std::string_view element);  // true if a register changed
  uint64_t count() const;
  std::string encode() const;

 private:
  bool raise(size_t index, unsigned value);
  bool append_sparse(std::string& out) const;

  std::vector<uint8_t> registers_ = std::vector<uint8_t>(kRegisters);
  bool dense_ = false;
};

}  // namespace cantle::respgate

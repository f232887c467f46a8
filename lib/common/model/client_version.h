// Versions that a client chooses, so that it can retry a write to a push table (design/replication.md, "Retries").
//
// Server numbers are below 2^31. A client's version has the top bit of that field set and random bits after it, so no
// replica takes it for one that some server will deliver.
//
// A fallback version also has the second bit set. It is for a write whose first attempt may have been stored under a
// server's version, up to kStampWindowMs later. Whatever follows that write must be newer than both.
#pragma once

#include <cstdint>

#include "lib/common/base/random.h"
#include "lib/common/model/version.h"

namespace cantle::model {

// Part of the protocol: readers derive the end of the window from a fallback version.
constexpr uint64_t kStampWindowMs = 250;

constexpr uint32_t kClientVersionBit = uint32_t{1} << 31, kFallbackVersionBit = uint32_t{1} << 30;

// A version that names no server: at `time`, or just above `after` if that is not older.
inline Version next_timestamp(base::WallMs time, const Version& after) {
  const uint64_t tick = after.ms() < time ? time << 16 : (after.ms() << 16 | after.counter()) + 1;
  return Version::make(tick >> 16, static_cast<uint16_t>(tick), {}, {});
}

// A unique version with the time and counter of `timestamp`.
inline Version draw_client_version(const Version& timestamp, bool fallback, base::Random& random) {
  const auto server =
      kClientVersionBit | (fallback ? kFallbackVersionBit : 0) | static_cast<uint32_t>(random.u64() >> 34);
  // The incarnation's top bit marks an expiry version.
  return Version::make(timestamp.ms(), timestamp.counter(), {server}, {random.u64() >> 1});
}

inline bool is_client_version(const Version& version) { return (version.server().value & kClientVersionBit) != 0; }

// A version that is at least as new as every attempt of the write that has `version`.
inline Version attempts_bound(const Version& version) {
  constexpr uint32_t kBits = kClientVersionBit | kFallbackVersionBit;
  constexpr base::WallMs kLastMs = (uint64_t{1} << 48) - 1;
  if ((version.server().value & kBits) != kBits || version.ms() > kLastMs - kStampWindowMs) return version;
  return Version::make(version.ms() + kStampWindowMs, 0, {}, {});
}

}  // namespace cantle::model

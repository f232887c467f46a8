// The stored state of TTLs on hash fields. lib/design/redis.md specifies the format.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cantle::respgate {

// The metadata in the head of a hash with field TTLs. Times are Unix milliseconds on the servers' clock.
struct FieldTtlHeader {
  static constexpr size_t kBytes = 4 * sizeof(uint64_t);

  int64_t first_ms = 0;   // when the first field expires
  int64_t end_ms = 0;     // when the last one expires; 0 if some field has no TTL
  uint64_t ticket = 0;    // identifies its entry in the schedule; 0 while an import builds the hash
  uint64_t revision = 0;  // changes with every write, except one that only removes expired fields

  bool has_ended(int64_t now_ms) const { return ticket != 0 && end_ms != 0 && end_ms <= now_ms; }
  std::string encode() const;
  static std::optional<FieldTtlHeader> decode(std::string_view metadata);
};

// The first bytes of a value that hold its type and any such header.
constexpr size_t kValueSummaryBytes = 16 + FieldTtlHeader::kBytes;
// None unless the record is a hash with field TTLs. `record` may be only the first bytes.
std::optional<FieldTtlHeader> field_ttls_of(std::string_view key, std::string_view record);

// The schedule lists the hashes by the time at which to look for expired fields. It is divided into shards, each of
// which is a tree, so that writers rarely conflict.
constexpr size_t kScheduleShards = 256;
std::string schedule_key(size_t shard);
bool is_schedule_key(std::string_view key);
// The time of a shard's first entry, or 0. `record` may be only the first bytes.
int64_t schedule_start(std::string_view record);

// A shared record that exists once any shard does. Its value is kScheduleComplete, or else the key hash, in decimal,
// from which gateways must search the table for hashes that the schedule lacks.
constexpr std::string_view kScheduleStateKey = "\xff\xfeRESPnfields";
constexpr const char *kScheduleComplete = "-", *kScheduleUnchecked = "0";

}  // namespace cantle::respgate

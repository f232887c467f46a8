// Constants and primitives of RDB, the format of Redis's snapshots and DUMP payloads.
#pragma once

#include <isa-l/crc64.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/base/vector_state.h"

namespace cantle::respgate::rdb {

constexpr unsigned kWrittenVersion = 10;    // Redis 7.0
constexpr unsigned kFieldTtlVersion = 12;   // Redis 7.4
constexpr unsigned kRedisVersionMax = 17;   // Redis 8.12
constexpr unsigned kValkeyVersion = 80;     // Valkey 9.0
constexpr unsigned kValkeyVersionMax = 81;  // Valkey 9.2

constexpr bool is_known_version(uint64_t version) {
  return version <= kRedisVersionMax || (version >= kValkeyVersion && version <= kValkeyVersionMax);
}

// The first byte of a record. Redis and Valkey assign the numbers from 22 to 243 independently.
enum class Tag : uint8_t {
  string = 0,
  list = 1,
  set = 2,
  zset_text_scores = 3,
  hash = 4,
  zset = 5,
  module_value = 7,
  hash_zipmap = 9,
  list_ziplist = 10,
  intset = 11,
  zset_ziplist = 12,
  hash_ziplist = 13,
  list_ziplists = 14,
  stream_v1 = 15,
  hash_listpack = 16,
  zset_listpack = 17,
  list_listpacks = 18,
  stream_v2 = 19,
  set_listpack = 20,
  stream_v3 = 21,
  valkey_hash_ttls = 22,
  redis_rc_hash_ttls = 22,  // release candidates of Redis 7.4
  valkey_path_hash = 23,
  redis_rc_hash_listpack_ttls = 23,
  redis_hash_ttls = 24,
  redis_hash_listpack_ttls = 25,
  stream_v4 = 26,
  stream_v5 = 27,
  array = 28,
  hash_names_listpack = 29,     // the field names, and then the values
  hash_template_listpack = 30,  // the values, for the field names of an earlier hash_template record
  hash_names_values = 31,
  hash_template_values = 32,
  bitmap = 33,
  set_listpack_ttls = 34,
  set_ttls = 35,
  no_eviction = 241,
  hash_template = 242,
  key_metadata = 243,
  valkey_slot_import = 243,
  slot_info = 244,
  function = 245,
  module_data = 247,
  idle_time = 248,
  frequency = 249,
  property = 250,
  table_sizes = 251,
  expiry_ms = 252,
  expiry_seconds = 253,
  database = 254,
  end = 255,
};

// Flags of a stream entry.
constexpr int64_t kEntryDeleted = 1, kEntrySameFields = 2;

// ISA-L inverts the value before and after the calculation. Redis does not.
inline uint64_t crc64(std::string_view bytes, uint64_t crc = 0) {
  crc = ~crc64_jones_refl(~crc, reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size());
  base::clear_vector_state();
  return crc;
}

inline void put_tag(std::string& out, Tag tag) { out += static_cast<char>(tag); }

inline void put_little(std::string& out, uint64_t number, size_t width) {
  for (size_t i = 0; i < width; ++i) out += static_cast<char>(number >> (8 * i));
}

inline void put_big(std::string& out, uint64_t number, size_t width) {
  while (width-- > 0) out += static_cast<char>(number >> (8 * width));
}

inline void put_length(std::string& out, uint64_t length) {
  if (length < 0x40) return put_big(out, length, 1);
  if (length < 0x4000) return put_big(out, length | 0x4000, 2);
  out += length <= UINT32_MAX ? '\x80' : '\x81';
  put_big(out, length, length <= UINT32_MAX ? 4 : 8);
}

inline void put_text(std::string& out, std::string_view text) {
  put_length(out, text.size());
  out += text;
}

}  // namespace cantle::respgate::rdb

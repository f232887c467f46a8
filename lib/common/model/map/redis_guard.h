// The rules that keep applications from damaging or misreading the records of respgate; see design/redis.md.
//
// partd applies them on tables with a paged redis_format. Gateways and programs that copy records are exempt, because
// their requests ask for stored records (wire::wants_stored).
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "lib/common/base/bytes.h"
#include "lib/common/base/result.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::model {

inline bool is_redis_table(const Metadata& map) { return redis_format(map.options) == RedisFormat::paged; }

// A collection, or a string whose record differs from its value.
inline bool is_redis_encoded(std::string_view record) { return record.starts_with(kRedisReservedPrefix); }

inline bool is_redis_encoded_string(std::string_view record) {
  return record.starts_with("\xFF\xFERESPS") || record.starts_with("\xFF\xFERESPs");
}

inline base::Error redis_encoded_error() {
  return {base::Code::invalid,
          "the key holds a Redis collection or an encoded Redis string; use a Redis client to read or edit it, or "
          "partc dump to copy it"};
}

inline base::Error redis_scan_error(std::string_view key) {
  return {base::Code::invalid, "key " + base::escape(key) +
                                   " holds an encoded Redis string, which only a Redis client can read; scan only "
                                   "the keys or another range, or use partc dump"};
}

inline base::Error redis_prefix_error() {
  return {base::Code::invalid,
          "the value would start with %FF%FERESP, which marks encoded Redis values; write it with a Redis client, or "
          "copy keys with partc dump and partc load"};
}

inline base::Error redis_append_error(std::string_view before) {
  return is_redis_encoded(before) ? redis_encoded_error() : redis_prefix_error();
}

// The reserved keys that are not Redis keys: messages, shared records, owner records and pages.
inline Interval redis_internal_keys() { return {"\xFF\xFERESPm", "\xFF\xFERESPq"}; }

// `sets_value` is false for a delete or a touch.
inline base::Status check_redis_write(std::string_view key, std::string_view value, bool sets_value) {
  // These hold no Redis data, and operators may set them.
  constexpr std::array<std::string_view, 4> kControlRecords{"nloading", "nsweeper", "ndamaged", "nunchecked"};
  if (is_redis_encoded(value)) return base::fail(redis_prefix_error());
  if (!key.starts_with(kRedisReservedPrefix) || (!sets_value && !redis_internal_keys().contains(key)) ||
      std::ranges::count(kControlRecords, key.substr(kRedisReservedPrefix.size())) != 0)
    return base::ok();
  return base::fail(base::Code::invalid, "key " + base::escape(key) +
                                             " is reserved for respgate; use a Redis client, or copy keys with partc "
                                             "dump and partc load");
}

}  // namespace cantle::model

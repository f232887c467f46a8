// The table option that selects how respgate stores data. See cantle-redis-format(5).
//
// Setting it raises the min_txnseq of every partition, so a server refuses requests that name an earlier map. Older
// gateways cannot decode the new map and stop. Current ones have it before they get another reply.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace cantle::model {

constexpr const char* kRedisFormatOption = "redis_format";
constexpr const char* kRedisPlainValue = "1";
constexpr const char* kRedisUpgradingValue = "upgrading";
constexpr const char* kRedisPagedValue = "2";
// The encodings of format 2, with pages for smaller values. A table can switch between the two at any time.
constexpr const char* kRedisSmallWritesValue = "3";
// Format 3 with TTLs on hash fields. It is permanent, and the map records its cluster format, so that programs that
// would misread such a hash cannot use the table.
constexpr const char* kRedisFieldTtlsValue = "4";
constexpr uint32_t kRedisClusterFormat = 6, kRedisSmallWritesClusterFormat = 7, kRedisFieldTtlsClusterFormat = 9;

enum class RedisFormat : uint8_t {
  plain,      // one record per key
  upgrading,  // gateways create no reserved keys or trees, but may find those of a gateway with a newer map
  paged,      // 2, 3 or 4; permanent
};

inline bool is_paged_redis_format(std::string_view value) {
  return value == kRedisPagedValue || value == kRedisSmallWritesValue || value == kRedisFieldTtlsValue;
}

inline bool has_redis_small_writes(const std::map<std::string, std::string>& options) {
  const auto found = options.find(kRedisFormatOption);
  return found != options.end() && (found->second == kRedisSmallWritesValue || found->second == kRedisFieldTtlsValue);
}

inline bool has_redis_field_ttls(const std::map<std::string, std::string>& options) {
  const auto found = options.find(kRedisFormatOption);
  return found != options.end() && found->second == kRedisFieldTtlsValue;
}

inline RedisFormat redis_format(const std::map<std::string, std::string>& options) {
  const auto found = options.find(kRedisFormatOption);
  if (found == options.end() || found->second == kRedisPlainValue) return RedisFormat::plain;
  return is_paged_redis_format(found->second) ? RedisFormat::paged : RedisFormat::upgrading;
}

inline std::string redis_upgrade_command(std::string_view table) {
  return "zkctl table set " + std::string(table) + " redis_format 2";
}

inline std::string redis_field_ttls_command(std::string_view table) {
  return "zkctl table set " + std::string(table) + " redis_format 4";
}

constexpr std::string_view kRedisReservedPrefix = "\xFF\xFERESP";
constexpr std::string_view kRedisOwnerPrefix = "\xFF\xFERESPo";
constexpr std::string_view kRedisPagePrefix = "\xFF\xFERESPp";
// Nothing is swept while this record exists.
constexpr std::string_view kRedisLoadingKey = "\xFF\xFERESPnloading";

inline bool is_redis_tree_key(std::string_view key) {
  return key.starts_with(kRedisPagePrefix) || key.starts_with(kRedisOwnerPrefix);
}

}  // namespace cantle::model

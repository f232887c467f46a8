// The table option that selects how respgate stores data. See cantle-redis-format(5).
//
// Setting it raises the min_txnseq of every partition, so a server refuses requests that name an earlier map. Gateways
// therefore have the new map before they get another reply.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace cantle::model {

constexpr const char* kRedisFormatOption = "redis_format";
constexpr const char* kRedisPlainValue = "1";
constexpr const char* kRedisUpgradingValue = "upgrading";
constexpr const char* kRedisPagedValue = "4";
// The cluster formats that a map records for any paged value, and for kRedisPagedValue.
constexpr uint32_t kRedisClusterFormat = 6, kRedisFieldTtlsClusterFormat = 9;

enum class RedisFormat : uint8_t {
  plain,      // one record per key
  upgrading,  // gateways create no reserved keys or trees, but may find those of a gateway with a newer map
  paged,      // permanent
};

// Stored maps and backups can have the values 2 and 3. Their data is valid in format 4.
inline bool is_paged_redis_format(std::string_view value) {
  return value == "2" || value == "3" || value == kRedisPagedValue;
}

// The value to store for a table option: a redis_format of 2 or 3 becomes 4.
inline std::string with_current_redis_format(std::string_view option, const std::string& value) {
  return option == kRedisFormatOption && is_paged_redis_format(value) ? kRedisPagedValue : value;
}

// Until mdserver has changed a stored 2 or 3 to 4, gateways that would misread field TTLs can still use the table.
inline bool has_redis_field_ttls(const std::map<std::string, std::string>& options) {
  const auto found = options.find(kRedisFormatOption);
  return found != options.end() && found->second == kRedisPagedValue;
}

inline RedisFormat redis_format(const std::map<std::string, std::string>& options) {
  const auto found = options.find(kRedisFormatOption);
  if (found == options.end() || found->second == kRedisPlainValue) return RedisFormat::plain;
  return is_paged_redis_format(found->second) ? RedisFormat::paged : RedisFormat::upgrading;
}

inline std::string redis_upgrade_command(std::string_view table) {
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

// The mapping from Redis keys to stored keys on an upgraded table. See lib/design/redis.md.
//
// An ordinary key of database 0 is stored as it is. Every other stored key starts with kReservedPrefix and a letter.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/model/map/redis_format.h"

namespace cantle::respgate {

constexpr std::string_view kReservedPrefix = model::kRedisReservedPrefix;
constexpr uint8_t kDatabases = 16;
constexpr size_t kKeyNameMax = size_t{64} << 10;

std::string stored_key(uint8_t db, std::string_view name);
std::string database_prefix(uint8_t db);                      // of all its stored keys, except in database 0
std::optional<uint8_t> database_of(std::string_view stored);  // none for an internal record

// A name that is too long for a stored key is stored under its SHA-256, and precedes the value in the record.
bool is_digest_key(std::string_view stored);
std::string name_header(std::string_view name);
struct NamedRecord {
  std::string_view name{}, value{};
};
// For any key with a database. None if the header is damaged. `record` may be only the first bytes.
std::optional<NamedRecord> split_record(std::string_view stored, std::string_view record);

std::string message_prefix();
std::string message_key(uint8_t slot);
// Redis never stores a message, so no copy of an upgraded table includes these records.
std::string message_part_prefix();             // of the records that hold the payload of a large message
bool is_message_key(std::string_view stored);  // of either kind
std::string internal_key(std::string_view name);

}  // namespace cantle::respgate

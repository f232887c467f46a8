#include "lib/redis/keys.h"

#include "lib/common/base/bytes.h"
#include "lib/common/model/record.h"
#include "lib/common/model/reserved_keys.h"

namespace cantle::respgate {

namespace {

// Positions in a stored key that starts with a database's prefix.
constexpr size_t kKeyLetterAt = kReservedPrefix.size(), kKeyDatabaseAt = kKeyLetterAt + 1,
                 kKeyFormAt = kKeyDatabaseAt + 1, kKeyNameAt = kKeyFormAt + 1;

}  // namespace

std::string database_prefix(uint8_t db) { return std::string(kReservedPrefix) + 'd' + static_cast<char>(db); }

std::string stored_key(uint8_t db, std::string_view name) {
  if (db == 0 && !name.empty() && name.size() <= model::kKeyMax && !name.starts_with(kReservedPrefix) &&
      !model::is_reserved_key(name))
    return std::string(name);
  if (kKeyNameAt + name.size() <= model::kKeyMax) return (database_prefix(db) + 'k').append(name);
  const auto digest = base::sha256(name);
  return (database_prefix(db) + 'h').append(digest.begin(), digest.end());
}

std::optional<uint8_t> database_of(std::string_view stored) {
  if (!stored.starts_with(kReservedPrefix)) return 0;
  if (stored.size() < kKeyNameAt || stored[kKeyLetterAt] != 'd') return std::nullopt;
  const auto db = static_cast<uint8_t>(stored[kKeyDatabaseAt]);
  return db < kDatabases ? std::optional(db) : std::nullopt;
}

bool is_digest_key(std::string_view stored) {
  return stored.starts_with(kReservedPrefix) && database_of(stored) && stored[kKeyFormAt] == 'h';
}

std::string name_header(std::string_view name) {
  std::string header;
  base::put_u32_be(header, static_cast<uint32_t>(name.size()));
  return header.append(name);
}

std::optional<NamedRecord> split_record(std::string_view stored, std::string_view record) {
  if (!stored.starts_with(kReservedPrefix)) return NamedRecord{stored, record};
  if (!database_of(stored)) return std::nullopt;
  if (!is_digest_key(stored)) return NamedRecord{stored.substr(kKeyNameAt), record};
  if (record.size() < sizeof(uint32_t)) return std::nullopt;
  const size_t length = base::get_u32_be(record.data());
  record.remove_prefix(sizeof(uint32_t));
  if (length > record.size()) return std::nullopt;
  return NamedRecord{record.substr(0, length), record.substr(length)};
}

std::string message_prefix() { return std::string(kReservedPrefix) + 'm'; }
std::string message_key(uint8_t slot) { return message_prefix() + static_cast<char>(slot); }
std::string message_part_prefix() { return internal_key("message:"); }
bool is_message_key(std::string_view stored) {
  return stored.starts_with(kReservedPrefix) &&
         (stored.substr(kKeyLetterAt).starts_with('m') || stored.starts_with(message_part_prefix()));
}
std::string internal_key(std::string_view name) { return (std::string(kReservedPrefix) + 'n').append(name); }

}  // namespace cantle::respgate

#include "lib/redis/field_ttls.h"

#include "lib/common/base/bytes.h"
#include "lib/redis/head.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {

constexpr std::string_view kSchedulePrefix = "\xff\xfeRESPnfields:";

// Empty unless the value starts like a head with this letter.
std::string_view metadata_of_head(std::string_view value, char letter) {
  if (value.size() < kValueHeader + sizeof(TreeId) || !is_tagged(value) || value[kValueTag.size()] != letter) return {};
  value.remove_prefix(kValueHeader + sizeof(TreeId));
  return take_sized(value).value_or("");
}

}  // namespace

std::string FieldTtlHeader::encode() const {
  std::string metadata;
  for (const auto number : {static_cast<uint64_t>(first_ms), static_cast<uint64_t>(end_ms), ticket, revision})
    base::put_u64_be(metadata, number);
  return metadata;
}

std::optional<FieldTtlHeader> FieldTtlHeader::decode(std::string_view metadata) {
  if (metadata.size() != kBytes) return std::nullopt;
  const auto number = [&](size_t index) { return base::get_u64_be(metadata.data() + (index * sizeof(uint64_t))); };
  return FieldTtlHeader{static_cast<int64_t>(number(0)), static_cast<int64_t>(number(1)), number(2), number(3)};
}

std::optional<FieldTtlHeader> field_ttls_of(std::string_view key, std::string_view record) {
  return FieldTtlHeader::decode(metadata_of_head(split_record(key, record).value_or(NamedRecord{}).value, 'H'));
}

std::string schedule_key(size_t shard) { return std::string(kSchedulePrefix) + std::to_string(shard); }

bool is_schedule_key(std::string_view key) { return key.starts_with(kSchedulePrefix); }

int64_t schedule_start(std::string_view record) {
  const auto metadata = metadata_of_head(record, 'Q');
  return metadata.size() == sizeof(uint64_t) ? static_cast<int64_t>(base::get_u64_be(metadata.data())) : 0;
}

}  // namespace cantle::respgate

#include "lib/common/model/read_stamp.h"

#include <array>
#include <cstring>

#include "lib/common/base/bytes.h"
#include "lib/common/model/record.h"

namespace cantle::model {

namespace {

// The CRC32C of the rest, the partition, the epoch, the LSN, a time, and for a range five strings, each after its
// length.
constexpr size_t kStampPartitionAt = 4, kStampEpochAt = 20, kStampLsnAt = 28, kStampTimeAt = 36, kStampRangeAt = 44;

template <class Range>
auto stamp_strings(Range& r) {
  return std::array{&r.routing_keys.begin, &r.routing_keys.end, &r.user_keys.begin, &r.user_keys.end, &r.box};
}

std::optional<std::string_view> take_stamp_string(std::string_view& rest) {
  if (rest.size() < 4 || base::get_u32_be(rest.data()) > rest.size() - 4) return std::nullopt;
  const auto text = rest.substr(4, base::get_u32_be(rest.data()));
  rest.remove_prefix(4 + text.size());
  return text;
}

}  // namespace

std::string encode_stamp(const ReadStamp& stamp) {
  std::string body(stamp.partition.view()), out;
  base::put_u64_be(body, stamp.epoch.value);
  base::put_u64_be(body, stamp.lsn.value);
  base::put_u64_be(body, stamp.expired_by);
  if (stamp.range)
    for (const auto* text : stamp_strings(*stamp.range)) {
      base::put_u32_be(body, static_cast<uint32_t>(text->size()));
      body += *text;
    }
  base::put_u32_be(out, base::crc32c(body));
  return out + body;
}

base::Result<ReadStamp> decode_stamp(std::string_view bytes) {
  const auto invalid = [] {
    return base::fail(base::Code::invalid, "the stamp is invalid; pass it exactly as a get or scan returned it");
  };
  if (bytes.size() < kStampRangeAt) return invalid();
  ReadStamp stamp{
      {}, Epoch{base::get_u64_be(bytes.data() + kStampEpochAt)}, Lsn{base::get_u64_be(bytes.data() + kStampLsnAt)}};
  stamp.expired_by = base::get_u64_be(bytes.data() + kStampTimeAt);
  std::memcpy(stamp.partition.bytes.data(), bytes.data() + kStampPartitionAt, stamp.partition.bytes.size());
  auto rest = bytes.substr(kStampRangeAt);
  if (!rest.empty()) {
    auto& range = stamp.range.emplace();
    for (auto* text : stamp_strings(range)) {
      const auto taken = take_stamp_string(rest);
      if (!taken || (text != &range.box && taken->size() > kRoutingKeyMax + 1)) return invalid();
      *text = *taken;
    }
  }
  if (!rest.empty() || base::get_u32_be(bytes.data()) != base::crc32c(bytes.substr(kStampPartitionAt)))
    return invalid();
  return stamp;
}

std::string_view stamp_begin(std::string_view bytes) {
  if (bytes.size() < kStampRangeAt) return {};
  bytes.remove_prefix(kStampRangeAt);
  return take_stamp_string(bytes).value_or("");
}

}  // namespace cantle::model

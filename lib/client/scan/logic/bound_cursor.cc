#include "lib/client/scan/logic/bound_cursor.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "lib/client/scan/logic/cursor_table.h"
#include "lib/client/scan/logic/instant_cursor.h"
#include "lib/client/scan/logic/token.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/prefix.h"
#include "lib/common/model/read_stamp.h"
#include "lib/common/model/space/box.h"

namespace cantle::client {

namespace {

constexpr char kBoundCursorTag = 'B', kPageTokenTag = 'P';

// It covers the table's name, not its UUID, so that a page token still works after a restore.
uint64_t scan_binding(const model::ScanRequest& scan) {
  TokenWriter fields(scan.reverse ? 'r' : 'f');
  fields.text(scan.table).text(scan.begin).text(scan.end).text(scan.box.value_or(""));
  return base::hash128(fields.finish()).low;
}

std::string bind_to_scan(char tag, const model::ScanRequest& scan, std::string_view payload) {
  return TokenWriter(tag).number(scan_binding(scan)).text(payload).finish();
}

struct BoundPayload {
  uint64_t binding = 0;
  std::string bytes{};  // empty if the token is damaged
};

BoundPayload read_bound_payload(char tag, std::string_view token) {
  TokenReader in(tag, token);
  BoundPayload payload{in.number(), in.text()};
  return in.valid() && !in.more() ? payload : BoundPayload{};
}

base::Error damaged_token(const std::string& noun) {
  return {base::Code::invalid, "invalid " + noun + "; pass it exactly as it was returned, or start again without it"};
}

base::Result<std::string> unbind_from_scan(char tag, const model::ScanRequest& scan, std::string_view token,
                                           const std::string& noun) {
  auto payload = read_bound_payload(tag, token);
  if (payload.bytes.empty()) return base::fail(damaged_token(noun));
  if (payload.binding != scan_binding(scan))
    return base::fail(base::Code::invalid, "the " + noun +
                                               " belongs to a scan of another table, range, box or direction; repeat "
                                               "that scan's arguments, or start again without it");
  return std::move(payload.bytes);
}

// A server stops wherever its page or partition ends, which can be at a key that the scan does not select. This moves
// such a position onwards, past unselected keys only, so the scan misses nothing and always makes progress.
std::string public_position(const model::Metadata& map, const model::ScanRequest& scan, std::string position,
                            bool reverse) {
  if (!model::key_mapping(map).is_identity()) return public_hash_position({scan.begin, scan.end}, position);
  position = std::max(position, scan.begin);
  if (!scan.end.empty()) position = std::min(position, scan.end);
  const auto dimensions = model::dimensions(map.keyspace);
  if (!scan.box) return position;
  const auto box = model::Box::parse(dimensions, *scan.box);
  auto rest = reverse ? model::Interval{"", position} : model::Interval{position, ""};
  if (box && box->skip_gap(rest, reverse)) return reverse ? rest.end : rest.begin;
  return reverse ? std::string(1, '\0') : std::string(model::point_code_size(dimensions), '\xff');
}

std::string public_cursor(const model::Metadata& map, const model::ScanRequest& scan, std::string_view cursor) {
  if (auto plain = model::decode_cursor(cursor)) {
    plain->bound = public_position(map, scan, plain->bound, scan.reverse);
    if (!has_table_tag(*plain)) plain->lsn = table_tag(map.table);
    return model::encode_cursor(*plain);
  }
  auto instant = decode_instant_cursor(cursor);
  if (!instant) return std::string(cursor);
  instant->position = public_cursor(map, scan, instant->position);
  for (auto& snapshot : instant->snapshots) snapshot.begin = public_position(map, scan, snapshot.begin, false);
  return encode_instant_cursor(*instant);
}

}  // namespace

// Such a table orders its keys by head first, and then by name.
std::string public_hash_position(const model::Interval& keys, const std::string& position, size_t head_bytes) {
  if (position.size() <= head_bytes) return position;
  const auto head = position.substr(0, head_bytes), key = position.substr(head_bytes);
  if (keys.end.empty() || key < keys.end) return head + std::max(key, keys.begin);
  const auto next_head = model::prefix_keys(head).end;
  return next_head.empty() ? std::string(model::kRoutingKeyMax + 1, '\xff') : next_head;
}

// In a range table, the server has already limited the range to the scan's bounds, and `user_keys` is unbounded.
base::Result<std::string> export_range_stamp(size_t dimensions, std::string_view stamp) {
  TRY_ASSIGN(auto decoded, model::decode_stamp(stamp));
  if (!decoded.range) return base::fail(base::Code::malformed, "the server's stamp of a scan has no range");
  auto& [read, user_keys, box_text] = *decoded.range;
  read = {public_hash_position(user_keys, read.begin), public_hash_position(user_keys, read.end)};
  if (!box_text.empty()) {
    TRY_ASSIGN(const auto box, model::Box::parse(dimensions, box_text));
    // Every server accepts the check of an empty range.
    if (!box.skip_gap(read, false) || !box.skip_gap(read, true)) read.begin = read.end = std::string(1, '\0');
  }
  return model::encode_stamp(decoded);
}

std::string export_cursor(const model::Metadata& map, const model::ScanRequest& scan, std::string_view cursor) {
  return cursor.empty() ? std::string() : bind_to_scan(kBoundCursorTag, scan, public_cursor(map, scan, cursor));
}

base::Result<std::string> import_cursor(const model::ScanRequest& scan, std::string_view exported) {
  if (exported.empty()) return std::string();
  return unbind_from_scan(kBoundCursorTag, scan, exported, "cursor");
}

std::string unbound_cursor(std::string_view exported) { return read_bound_payload(kBoundCursorTag, exported).bytes; }

std::string encode_page_token(const model::ScanRequest& scan, std::string_view last_key) {
  return bind_to_scan(kPageTokenTag, scan, last_key);
}

base::Result<std::string> decode_page_token(const model::ScanRequest& scan, std::string_view token) {
  TRY_ASSIGN(auto key, unbind_from_scan(kPageTokenTag, scan, token, "page token"));
  if (key.size() > model::kKeyMax || !model::Interval{scan.begin, scan.end}.contains(key))
    return base::fail(damaged_token("page token"));
  return key;
}

}  // namespace cantle::client

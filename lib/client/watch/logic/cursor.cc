#include "lib/client/watch/logic/cursor.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/model/shifted_lsn.h"

namespace cantle::proto::watch {
namespace {

constexpr char kFormatWithTuple = 4, kCursorFormat = 3, kFormatWithoutTimeline = 2;
constexpr size_t kChecksumBytes = 4;
constexpr uint64_t kElementsMax = uint64_t{1} << 17;

bool in_format_1(std::string_view field) {
  return field != "crc" && field != "points" && field != "began_ms" && field != "grace_ms";
}

struct CursorWriter {
  std::string out;

  void put(uint64_t n) {
    for (; n >= 0x80; n >>= 7) out += static_cast<char>(n | 0x80);
    out += static_cast<char>(n);
  }
  void put(bool flag) { out += flag ? '\1' : '\0'; }
  void put(const std::string& bytes) {
    put(uint64_t{bytes.size()});
    out += bytes;
  }
  void put(const model::ServerId& server) { put(server.name); }
  void put(const model::TableUuid& id) { out += id.view(); }
  void put(const model::Version& version) { out += version.view(); }
  template <class Tag, class T>
  void put(const model::Number<Tag, T>& n) {
    put(uint64_t{n.value});
  }
  template <class T>
  void put(const std::optional<T>& value) {
    put(value.has_value());
    if (value) put(*value);
  }
  template <class T>
  void put(const std::vector<T>& list) {
    put(uint64_t{list.size()});
    for (const auto& element : list) put(element);
  }
  template <class T>
  void put(const T& fields) {
    fields.each_field([this](const char*, const auto& field) { this->put(field); });
  }
};

struct CursorReader {
  std::string_view rest;
  char format = kCursorFormat;
  bool bad = false;

  std::string_view take(uint64_t size) {
    bad = bad || size > rest.size();
    const auto bytes = rest.substr(0, bad ? 0 : size);
    rest.remove_prefix(bytes.size());
    return bytes;
  }
  uint64_t number() {
    uint64_t n = 0;
    for (unsigned shift = 0; shift < 64 && !bad && !rest.empty(); shift += 7) {
      const auto byte = static_cast<uint8_t>(take(1)[0]);
      n |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return n;
    }
    bad = true;
    return 0;
  }
  void get(uint64_t& n) { n = number(); }
  void get(bool& flag) { flag = number() != 0; }
  void get(std::string& bytes) { bytes = take(number()); }
  void get(model::ServerId& server) { get(server.name); }
  void get(model::TableUuid& id) { id = model::TableUuid::from_bytes(take(id.bytes.size())).value_or(id); }
  void get(model::Version& v) { v = model::Version::from_bytes(take(v.bytes.size())).value_or(v); }
  template <class Tag, class T>
  void get(model::Number<Tag, T>& n) {
    n.value = static_cast<T>(number());
  }
  template <class T>
  void get(std::optional<T>& value) {
    if (number() != 0) get(value.emplace());
  }
  template <class T>
  void get(std::vector<T>& list) {
    const auto size = number();
    bad = bad || size > kElementsMax;
    while (!bad && list.size() < size) get(list.emplace_back());
  }
  template <class T>
  void get(T& fields) {
    fields.each_field([this](const char* name, auto& field) {
      if (format > 1 || in_format_1(name)) this->get(field);
    });
  }
};

bool well_formed(const Cursor& cursor) {
  const std::string* end = nullptr;
  for (const auto& position : cursor.positions) {
    if (!position.lsn || position.keys.empty()) return false;
    if (end != nullptr && (end->empty() || *end != position.keys.begin)) return false;
    end = &position.keys.end;
  }
  return end != nullptr && !cursor.table.none();
}

}  // namespace

std::string format_cursor(const Cursor& cursor) {
  const bool has_timeline = cursor.tuple_prefix || cursor.timeline != model::Timeline{};
  const char format = cursor.tuple_prefix ? kFormatWithTuple : kCursorFormat;
  CursorWriter writer{std::string(1, has_timeline ? format : kFormatWithoutTimeline)};
  writer.put(cursor);
  if (has_timeline) writer.put(cursor.timeline);
  base::put_u32_be(writer.out, base::crc32c(writer.out));
  return base::to_hex(writer.out);
}

base::Result<Cursor> parse_cursor(std::string_view text) {
  const auto invalid = [] {
    return base::fail(base::Code::invalid, "not a valid watch cursor; pass the complete cursor of an earlier watch");
  };
  if (text.size() > kCursorTextMax) return invalid();
  const auto bytes = base::from_hex(text);
  if (!bytes || bytes->size() <= kChecksumBytes) return invalid();
  const std::string_view body(bytes->data(), bytes->size() - kChecksumBytes);
  if (base::crc32c(body) != base::get_u32_be(body.data() + body.size())) return invalid();
  if (body[0] < 1 || body[0] > kFormatWithTuple)
    return base::fail(base::Code::invalid, "the watch cursor comes from a newer version; upgrade this client");
  CursorReader reader{body.substr(1), body[0]};
  Cursor cursor;
  reader.get(cursor);
  cursor.tuple_prefix = reader.format == kFormatWithTuple;
  if (reader.format > kFormatWithoutTimeline) reader.get(cursor.timeline);
  if (reader.bad || !reader.rest.empty() || !well_formed(cursor)) return invalid();
  for (auto& position : cursor.positions)
    if (position.lsn && reader.format <= kFormatWithoutTimeline)
      position.lsn = unshift_lsn(position.epoch, *position.lsn);
  return cursor;
}

bool is_on(const Cursor& cursor, model::Timeline timeline) {
  if (cursor.timeline == timeline) return true;
  // An older client stores no timeline.
  return cursor.timeline == model::Timeline{} &&
         std::ranges::all_of(cursor.positions, [&](const auto& p) { return model::is_on(p.epoch, timeline); });
}

bool diverged(const Cursor& cursor, const model::Mark& mark) {
  const auto& positions = cursor.positions;
  std::optional<model::Timeline> timeline;
  for (const auto& range : mark.ranges) {
    if (range.table != cursor.table) continue;
    timeline = range.timeline;
    auto p = std::partition_point(positions.begin(), positions.end(), [&](const auto& each) {
      return !each.keys.end.empty() && each.keys.end <= range.keys.begin;
    });
    // Within one history, epochs never fall as LSNs grow.
    for (; p != positions.end() && !p->keys.intersect(range.keys).empty(); ++p)
      if (p->epoch.value != 0 && p->epoch < range.end.epoch && p->lsn >= range.end.lsn) return true;
  }
  return timeline && !is_on(cursor, *timeline);
}

}  // namespace cantle::proto::watch

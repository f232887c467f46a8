#include "lib/client/scan/logic/instant_cursor.h"

#include <algorithm>
#include <iterator>

#include "lib/client/scan/logic/token.h"

namespace cantle::client {

constexpr char kInstantCursorTag = 'I';  // no server's cursor starts with it

ScanSnapshots::const_iterator snapshot_at(const ScanSnapshots& snapshots, const model::ScanStart& start) {
  return std::prev(std::partition_point(snapshots.begin() + 1, snapshots.end(), [&](const ScanSnapshot& snapshot) {
    return start.below ? start.bound.empty() || snapshot.begin < start.bound : snapshot.begin <= start.bound;
  }));
}

bool is_instant_cursor(std::string_view bytes) { return bytes.starts_with(kInstantCursorTag); }

std::string encode_instant_cursor(const InstantCursor& cursor) {
  TokenWriter out(kInstantCursorTag);
  out.text(cursor.position).number(cursor.renewed_ms);
  for (const auto& snapshot : cursor.snapshots)
    out.text(snapshot.begin).text(snapshot.server.name).number(snapshot.number);
  return out.finish();
}

base::Result<InstantCursor> decode_instant_cursor(std::string_view bytes) {
  TokenReader in(kInstantCursorTag, bytes);
  InstantCursor cursor{in.text(), in.number()};
  while (in.more()) cursor.snapshots.push_back({in.text(), {in.text()}, in.number()});
  const auto named = [](const ScanSnapshot& s) { return s.number != 0 && model::validate_server_id(s.server.name); };
  if (!in.valid() || cursor.snapshots.empty() || !std::ranges::all_of(cursor.snapshots, named) ||
      !std::ranges::is_sorted(cursor.snapshots, {}, &ScanSnapshot::begin))
    return base::fail(base::Code::invalid, "invalid cursor; pass a cursor returned by a scan");
  return cursor;
}

}  // namespace cantle::client

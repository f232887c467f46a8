// Cursor: the positions of a watch, and their text form.
//
// The text is hexadecimal: a format byte, the fields in order (integers as varints), and a CRC-32C. Users store
// cursors, so a change to the fields needs a new format byte.
#pragma once

#include "lib/common/model/messages/mark_messages.h"
#include "lib/common/model/messages/watch_messages.h"

namespace cantle::proto::watch {

struct Cursor {
  model::TableUuid table;
  std::string prefix;
  std::vector<model::WatchPosition> positions;  // adjacent, in key order, each with an LSN
  model::Timeline timeline{};  // after the other fields, in format 3; timeline 0 is written in format 2
  bool tuple_prefix = false;   // format 4 is format 3 with this set
  CANTLE_FIELDS(table, prefix, positions)
  bool operator==(const Cursor&) const = default;
};

constexpr size_t kCursorTextMax = size_t{16} << 20;

std::string format_cursor(const Cursor& cursor);
base::Result<Cursor> parse_cursor(std::string_view text);  // invalid

// Whether a watch can continue from the cursor on this timeline.
bool is_on(const Cursor& cursor, model::Timeline timeline);
// Whether the mark proves that the cursor is not in the table's history. If it does, their LSNs are not comparable.
bool diverged(const Cursor& cursor, const model::Mark& mark);

}  // namespace cantle::proto::watch

// Binds a scan cursor to one table, so that it cannot continue in a later table of the same name.
//
// The table's tag is in the field `lsn` of the cursor. A tag has its highest bit set, which no LSN has. A cursor
// without a tag, such as one that a client has computed from a key, is valid in every table.
#pragma once

#include <cstdint>

#include "lib/common/base/bytes.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::client {

constexpr uint64_t kTableTagBit = uint64_t{1} << 63;

inline model::Lsn table_tag(const model::TableUuid& table) { return {base::hash128(table.view()).low | kTableTagBit}; }

inline bool has_table_tag(const model::ScanCursor& cursor) { return (cursor.lsn.value & kTableTagBit) != 0; }

inline bool belongs_to(const model::ScanCursor& cursor, const model::TableUuid& table) {
  return !has_table_tag(cursor) || cursor.lsn == table_tag(table);
}

}  // namespace cantle::client

// Converts between the values in a view and the items of rdb/item.h. These functions can suspend or throw.
#pragma once

#include <cstdint>
#include <span>

#include "cmd/respgate/data/view.h"
#include "cmd/respgate/rdb/item.h"

namespace cantle::respgate {

// A position in a value. It is meaningful only while the value is unchanged.
struct ItemCursor {
  uint64_t rank = 0;      // items, or bytes of a string
  StreamId pending_id{};  // if the item at `rank` is a pending entry
  // In a hash with field TTLs, the next field. It replaces `rank`, which changes when expired fields are removed.
  std::optional<std::string> field{};
};

uint64_t item_count(const Value& value);  // in the units of ItemCursor::rank
// Returns true at the end of the value. If the visitor returns false, the cursor stays at that item.
bool visit_items(View& view, const Value& value, ItemCursor& cursor, Visitor<const rdb::Item&> visitor);

// An absent value takes the item's type. Fails if the item is a duplicate, is out of order or has another type.
base::Status append_item(View& view, Value& value, const rdb::Item& item);
void prefetch_items(const Value& value, std::span<const rdb::Item> items);  // for append_item()

}  // namespace cantle::respgate

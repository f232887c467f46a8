// Relates a mark to the change feed of a table. Both use a watch cursor without a prefix.
#pragma once

#include "lib/client/watch/logic/cursor.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::proto::marks {

// A watch from this cursor delivers exactly the changes after the mark.
watch::Cursor cursor_at(const model::Mark& mark, const model::TableUuid& table);
// True if the change of a routing key with this version is at or before `mark`.
bool includes(const watch::Cursor& mark, std::string_view key, const model::Version& version);
// True if a watch at `position` has delivered every change up to `mark`.
bool has_reached(const watch::Cursor& position, const watch::Cursor& mark);

}  // namespace cantle::proto::marks

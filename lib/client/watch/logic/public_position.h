// Rewrites the position of a watch for its cursor, so that it names no key outside the watch's prefix and box.
//
// In a hash or spatial table, the selected keys lie all over the keyspace. A server can stop reading at any key there,
// and a partition of a spatial table can begin at a stored key. Each such bound is moved past unselected keys only, so
// a watch that resumes from the result, with the same selection, delivers the same events.
#pragma once

#include <optional>
#include <string>

#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/watch_messages.h"
#include "lib/common/model/watch_event.h"

namespace cantle::proto::watch {

// The keys, without their points, that the prefix selects.
model::Interval selected_names(const model::WatchOptions& options);

// `delivered` is position.scan as it was after the last selected key, or empty. Returns nothing if the position covers
// no selected key. The remaining positions of a cursor stay adjacent.
std::optional<model::WatchPosition> public_position(const model::Metadata& map, const model::WatchOptions& options,
                                                    model::WatchPosition position, const std::string& delivered);

}  // namespace cantle::proto::watch

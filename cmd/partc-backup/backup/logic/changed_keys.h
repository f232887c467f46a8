// Decides which routing keys an incremental or resumed backup must read. All lists are sorted and disjoint.
#pragma once

#include <vector>

#include "lib/client/watch/logic/cursor.h"

namespace cantle::backup {

using KeyIntervals = std::vector<model::Interval>;

// The partitions of `now`, except those whose keys all had the same position in `before`. A position without a checksum
// is unknown, and equals no other.
KeyIntervals changed_keys(const proto::watch::Cursor& before, const proto::watch::Cursor& now);
// The partitions of `now` that overlap `keys`.
KeyIntervals whole_partitions(const KeyIntervals& keys, const proto::watch::Cursor& now);
// Joins the intervals that overlap or touch.
KeyIntervals unite(KeyIntervals a, const KeyIntervals& b);
// The keys of `a` that are not in `b`.
KeyIntervals subtract(const KeyIntervals& a, const KeyIntervals& b);
// Removes the keys below `begin`.
KeyIntervals keys_from(const KeyIntervals& keys, const std::string& begin);
bool overlaps(const KeyIntervals& keys, const model::Interval& other);

}  // namespace cantle::backup

// Sorted record streams, with which backup, restore, mirror and undrop copy tables. A copy merges its sources, may
// compare the result with the destination, and passes records to a sink such as BatchWriter.
//
// A cursor yields distinct routing keys in ascending order:
//   const RecordView* record() const;   // null at the end; valid until next()
//   base::Status next();
#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/version.h"

namespace cantle::client {

struct RecordView {
  std::string_view key;                   // routing key
  std::optional<std::string_view> value;  // nullopt: deleted
  base::WallMs expires_ms = 0;            // 0: never
  model::Version version{};
  friend bool operator==(const RecordView&, const RecordView&) = default;
};
using RecordSink = std::function<base::Status(const RecordView&)>;

// The cursor with the smallest key, or null if all have ended. Of those with that key, the earliest wins unless
// `replaces(later, earlier)` is true of their records.
template <class Cursors, class Replaces>
typename Cursors::value_type* winning_cursor(Cursors& cursors, const Replaces& replaces) {
  typename Cursors::value_type* winner = nullptr;
  const RecordView* best = nullptr;
  for (auto& cursor : cursors) {
    const RecordView* candidate = cursor.record();
    if (candidate == nullptr) continue;
    const int order = best == nullptr ? -1 : candidate->key.compare(best->key);
    if (order > 0 || (order == 0 && !replaces(*candidate, *best))) continue;
    winner = &cursor;
    best = candidate;
  }
  return winner;
}

struct AdvanceCursor {
  base::Status operator()(auto& cursor) const { return cursor.next(); }
};

// Moves all cursors past the winner's key. The winner moves last, because it owns the key.
template <class Cursors, class Advance = AdvanceCursor>
base::Status skip_key(Cursors& cursors, typename Cursors::value_type& winner, const Advance& advance = {}) {
  for (auto& cursor : cursors)
    if (const auto* other = cursor.record();
        &cursor != &winner && other != nullptr && other->key == winner.record()->key)
      TRY(advance(cursor));
  return advance(winner);
}

// Passes the winning record of each key to `sink`, unless it is a delete.
template <class Cursors, class Replaces, class Advance = AdvanceCursor>
base::Status merge_live(Cursors& cursors, const Replaces& replaces, const RecordSink& sink,
                        const Advance& advance = {}) {
  while (auto* winner = winning_cursor(cursors, replaces)) {
    if (winner->record()->value) TRY(sink(*winner->record()));
    TRY(skip_key(cursors, *winner, advance));
  }
  return base::ok();
}

// The streams that the caller must advance after write_difference().
struct ConsumedRecords {
  bool wanted = false, found = false;
};

// One step of comparing two streams of live records; null stands for the end of a stream. Passes to `sink` the put or
// delete, if any, that makes `found` agree with `wanted` at the smaller of their keys.
template <class Sink>
base::Result<ConsumedRecords> write_difference(const RecordView* wanted, const RecordView* found, const Sink& sink) {
  if (wanted == nullptr && found == nullptr) return ConsumedRecords{};
  const int order = wanted == nullptr ? 1 : found == nullptr ? -1 : wanted->key.compare(found->key);
  if (order > 0)
    TRY(sink(RecordView{found->key, std::nullopt}));
  else if (order < 0 || *wanted != *found)
    TRY(sink(*wanted));
  return ConsumedRecords{.wanted = order <= 0, .found = order >= 0};
}

}  // namespace cantle::client

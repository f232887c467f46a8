// The expiry index: one entry for each record with a TTL, ordered by extent, time slot and key. See design/store.md.
//
// A slot is about a second long. A flush and a search both go through a slot in key order, and the replicas that share
// an extent after a split skip each other's keys with one seek per slot.
//
// Invariants
//   * content.h changes a record and its entry in the same transaction.
//   * If ExtentRow::expiry_indexed is set, every record of the extent that has a TTL has an entry.
//   * An entry may be stale, after damage or after an older release wrote to the index. Check it against its record.
//
// Threads: those of the Source.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/store/index/index.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

constexpr base::WallMs kNoExpiry = UINT64_MAX;

struct ExpiryEntry {
  base::WallMs expires_ms = 0;
  std::string key{};
};

struct ExpiryPage {
  std::vector<ExpiryEntry> entries{};
  std::optional<ExpiryEntry> next{};  // where to continue; its key is in the part
  bool damaged = false;               // the page ends at a damaged entry, which may belong to another extent
};

// Moves the entry of `index_key`, a key of Db::records. A time of 0 means no entry.
base::Status move_expiry(WriteTxn& txn, std::string_view index_key, base::WallMs before, base::WallMs after);

// The part's entries from `from` to the end of the slot of `until`. Examines at most `rows_max` rows.
base::Result<ExpiryPage> read_expiries(Source& source, const Part& part, const ExpiryEntry& from, base::WallMs until,
                                       size_t rows_max);
// Deletes the damaged entry at which such a read would end. True if there was one; all extents must then be indexed
// again.
base::Result<bool> erase_damaged_expiry(WriteTxn& txn, const Part& part, const ExpiryEntry& from, size_t rows_max);

// No record of the piece expires before this time. kNoExpiry: none has a TTL; 0: the piece is still being counted.
base::WallMs earliest_expiry(const Piece& piece);
// Raises that time towards the piece's first entry, with a bounded amount of work. The extent must be indexed.
base::Status raise_earliest_expiry(Source& source, model::ExtentId extent, Piece& piece);

// The extents that have entries.
base::Result<std::vector<model::ExtentId>> extents_with_expiries(Source& source);
// Deletes up to `rows_max` entries of the extent. True if none are left.
base::Result<bool> free_expiries(WriteTxn& txn, model::ExtentId extent, size_t rows_max);

}  // namespace cantle::store

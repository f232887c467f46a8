// WatchHistory: the push tables that an operator has rolled back or emptied, which invalidates older watch cursors.
//
// The record is the value of the znode `nodes`. Times are Unix milliseconds.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"

namespace cantle::coord {

class WatchHistory {
 public:
  static constexpr size_t kEntriesMax = 1024;

  static base::Result<WatchHistory> parse(std::string_view text);
  std::string text() const;

  void add_rollback(const model::TableUuid& table, uint64_t at_ms);
  // 0: never.
  uint64_t rolled_back_ms(const model::TableUuid& table) const;

  bool operator==(const WatchHistory&) const = default;

 private:
  std::map<model::TableUuid, uint64_t> rollbacks_;
  uint64_t any_rollback_ms_ = 0;  // the newest rollback that was removed from the list; it counts for every table
};

// Reads the current history and applies `edit`, by compare-and-swap if that changes it. `edit` may run repeatedly.
void update_watch_history(Session& session, const Layout& layout, std::function<void(WatchHistory&)> edit,
                          Done<WatchHistory> done);

}  // namespace cantle::coord

// WatchHistory: what a server needs to know to tell whether a push cursor has seen writes that were rolled back.
//
// A cursor names the partd process that it followed, by its start time. If the whole cluster is restored from a copy,
// so is this record, which then lacks that process. A table that goes back alone is listed with the time of that.
// The record is the value of the znode `nodes`. Times are Unix milliseconds.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "lib/coord/coord.h"
#include "lib/coord/layout.h"

namespace cantle::coord {

class WatchHistory {
 public:
  static constexpr size_t kEntriesMax = 1024;  // of each kind

  static base::Result<WatchHistory> parse(std::string_view text);
  std::string text() const;

  void add_run(uint64_t run_ms);
  // Also true for a run that is too old to be listed.
  bool has_run(uint64_t run_ms) const { return run_ms <= forgotten_ms_ || runs_.contains(run_ms); }
  void add_rollback(const model::TableUuid& table, uint64_t at_ms);
  // 0: never.
  uint64_t rolled_back_ms(const model::TableUuid& table) const;

  bool operator==(const WatchHistory&) const = default;

 private:
  std::set<uint64_t> runs_;
  std::map<model::TableUuid, uint64_t> rollbacks_;
  uint64_t forgotten_ms_ = 0;     // the newest run that was removed from the list
  uint64_t any_rollback_ms_ = 0;  // the newest rollback that was; it then counts for every table
};

// Reads the current history and applies `edit`, by compare-and-swap if that changes it. `edit` may run repeatedly.
void update_watch_history(Session& session, const Layout& layout, std::function<void(WatchHistory&)> edit,
                          Done<WatchHistory> done);

}  // namespace cantle::coord

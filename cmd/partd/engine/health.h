// Health: whether the store is failed, closing or read-only, and the disk and reader checks that decide it.
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Health {
 public:
  Health(const Environment& env, Catalog& catalog, Journal& journal)
      : env_(env), catalog_(catalog), journal_(journal) {}

  void fail(const base::Error& error);
  void check_space(bool applying);
  void set_read_only();
  void check_readers();
  void start(base::Instant now) { last_readers_ = now; }
  void on_fatal(std::function<void(const base::Error&)> fn) { fatal_fn_ = std::move(fn); }
  void on_read_only(std::function<void(bool, const std::string&)> fn) { read_only_fn_ = std::move(fn); }
  void begin_closing() { closing_ = true; }
  void set_clock_confirmed(bool confirmed) { clock_confirmed_ = confirmed; }
  // The time by which to judge the age of data before deleting it; 0 while the clock may be wrong.
  uint64_t expiry_ms() const { return clock_confirmed_ ? env_.clock.wall_ms() : 0; }
  void set_index_full(bool full) { index_full_ = full; }

  const std::optional<base::Error>& failed() const { return failed_; }
  bool closing() const { return closing_; }
  bool read_only() const { return read_only_; }
  bool index_full() const { return index_full_; }
  bool low_space() const { return low_space_; }
  const std::string& read_only_reason() const { return read_only_reason_; }
  const Space& space() const { return space_; }
  const IndexSpace& index_space() const { return index_space_; }
  uint64_t reader_lag() const { return reader_lag_; }
  const std::vector<int>& stale_pids() const { return stale_pids_; }
  bool is_long_reader(const ReaderInfo& reader) const {
    const auto it = stale_readers_.find({reader.pid, reader.transaction});
    return it != stale_readers_.end() && it->second.told;
  }
  bool clock_confirmed() const { return clock_confirmed_; }
  bool map_full() const;
  // A disk is nearly full, so old journal segments and free index pages should be returned to the file system.
  bool wants_space() const { return low_space_ || journal_.out_of_room(); }
  // Free pages of the index that still occupy the disk. Current while wants_space().
  uint64_t reusable_bytes() const;
  uint64_t index_reserve() const { return reserve(index_disk().total); }
  uint64_t index_room() const;
  // The most unapplied journal that the index is expected to have room for.
  uint64_t backlog_limit() const { return backlog_limit_; }
  // How much a quorum follower may still accept after it has become read-only.
  uint64_t overrun_max() const;
  // What a new journal segment must leave free for the index.
  uint64_t keep_free(uint64_t backlog) const;
  // The index cannot grow, and removing a journal segment would help it.
  bool index_needs_segment() const;

 private:
  uint64_t reserve(uint64_t total) const;
  Space index_disk() const;
  bool shares_disk() const { return index_disk().total == space_.total; }
  void measure();
  bool below_reserve(uint64_t free, uint64_t total) const;

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;

  std::function<void(const base::Error&)> fatal_fn_;
  std::function<void(bool, const std::string&)> read_only_fn_;
  std::optional<base::Error> failed_;
  bool closing_ = false, read_only_ = false, index_full_ = false, low_space_ = false, clock_confirmed_ = true;
  std::string read_only_reason_;
  Space space_;
  IndexSpace index_space_;
  uint64_t backlog_limit_ = UINT64_MAX;
  // Snapshots of readers that do not move: (pid, transaction) → since when, and was it said.
  struct StaleReader {
    base::Instant since;
    bool told = false;
  };
  std::map<std::pair<int, uint64_t>, StaleReader> stale_readers_;
  std::vector<int> stale_pids_;
  uint64_t reader_lag_ = 0;
  base::Instant last_readers_{};
};

}  // namespace cantle::store

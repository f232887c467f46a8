// Health: whether the store is failed, closing or read-only, and the disk and reader checks that decide it.
#pragma once

#include <functional>
#include <map>
#include <optional>

#include "lib/store/engine/catalog.h"
#include "lib/store/engine/environment.h"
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
  bool map_full() const;

 private:
  bool below_reserve(uint64_t free, uint64_t total) const;

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;

  std::function<void(const base::Error&)> fatal_fn_;
  std::function<void(bool, const std::string&)> read_only_fn_;
  std::optional<base::Error> failed_;
  bool closing_ = false, read_only_ = false, index_full_ = false, low_space_ = false;
  std::string read_only_reason_;
  Space space_;
  IndexSpace index_space_;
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

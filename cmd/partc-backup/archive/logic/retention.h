// Retention: decides what pruning may remove from an archive.
//
// It is shown segments from the newest to the oldest, at least both ends of every run.
//
// Invariants
//   * The state at the given time and all later ones stay restorable.
//   * An instant whose segments all stay also keeps its base.
//   * A history (one table on one timeline) that has ended loses no state without being listed in `ended`.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace cantle::backup {

class Retention {
 public:
  struct Table {
    std::string name, history;
    uint64_t backup = 0, since = 0;
  };
  // The last instant of a table that builds on one base.
  struct State {
    uint64_t segment = 0, backup = 0, since = 0;
  };
  struct Ended {
    std::string table;
    std::vector<State> states;  // newest first
  };
  struct Plan {
    uint64_t first_segment = 0;                      // 0: remove nothing
    std::map<std::string, uint64_t> first_backup{};  // for every table that a segment names
    std::vector<Ended> ended{};
  };

  explicit Retention(uint64_t keep_ms) : keep_ms_(keep_ms) {}

  void add(uint64_t segment, uint64_t time_ms, const std::vector<Table>& tables);
  Plan plan(uint64_t oldest_segment) const;

 private:
  uint64_t keep_ms_;
  uint64_t newest_ = 0, first_segment_ = UINT64_MAX;
  bool reached_ = false;  // a segment at or before the time was added
  std::map<std::pair<std::string, std::string>, std::vector<State>> histories_;
};

}  // namespace cantle::backup

// DirMarker: the coordination service's record of the latest state of one partd data directory.
//
// partd writes each generation to the directory first and to the marker second, so a directory that is behind its
// marker is an old copy. The marker is a child of the arrival event that gave the directory its server number.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "lib/common/coord/layout.h"

namespace cantle::coord {

struct Generation {
  uint64_t count = 0;
  uint64_t nonce = 0;  // random; distinguishes two copies that advanced from the same generation
  bool operator==(const Generation&) const = default;
  bool behind(const Generation& marked) const { return count <= marked.count && *this != marked; }
};

// One partd process on the directory. A push watch cursor that has seen more of its journal may have been rolled back.
struct DirRun {
  uint64_t id = 0;        // random, because incarnations repeat after a rollback
  uint64_t sequence = 0;  // the directory has this process's journal at least up to here
  bool operator==(const DirRun&) const = default;
};

struct DirMarker {
  static constexpr size_t kRunsMax = 64;

  Generation generation;
  model::Incarnation incarnation;

  // Set while a stale copy waits for its rebuild.
  Generation stale{};
  std::string waiting{};                 // the reason; empty: no copy is waiting
  std::set<model::ServerId> missing{};   // the servers that `accepted` must list to end the wait
  std::set<model::ServerId> accepted{};  // servers that, according to the operator, have no current data

  std::vector<DirRun> runs{};  // oldest first
  uint64_t version_ms = 0;     // the time of the newest push version that the server has stored
  bool operator==(const DirMarker&) const = default;

  // Updates the last run, or adds a new one.
  void record(const DirRun& run);
};

std::string marker_path(const Layout& layout, model::ServerNumber number);
std::string marker_text(const DirMarker& marker);
base::Result<DirMarker> parse_marker(std::string_view text);

}  // namespace cantle::coord

// FormatGate: lets a table move to a newer format only when all servers support it, and keeps /format up to date.
//
// Invariants
//   * The cluster format never decreases, and is raised before the first file of that format is stored.
//   * A partd that registers without supporting the cluster format is logged and marked as draining, so that it is
//     given no replicas. Format 1 servers do not check the cluster format themselves; raising the layout version would
//     stop them, but it would also lock format 1 clients out of format 1 tables.
//
// Threads: the loop's. Ownership: session and timers outlive it.
#pragma once

#include <functional>
#include <set>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/format_survey.h"
#include "lib/common/coord/timers.h"

namespace cantle::meta {

class FormatGate {
 public:
  using Done = std::function<void(base::Status)>;

  FormatGate(coord::Session& session, coord::Layout layout, coord::Timers& timers);

  // Starts following the servers. `on_format` gets the content of /format after each read.
  void start(std::function<void(const coord::Format&)> on_format);
  // Raises the cluster format to `format`, or fails as coord::check_format() does.
  void require(uint32_t format, Done done);

 private:
  void poll();
  void refresh();
  void fence_outdated(const coord::FormatSurvey& survey);

  coord::Session& session_;
  coord::Layout layout_;
  coord::Timers& timers_;
  std::function<void(const coord::Format&)> on_format_;
  std::set<model::ServerId> outdated_;  // already logged
  coord::DirectoryCache versions_{session_, layout_.versions(), [this] { refresh(); }};
  coord::DirectoryCache infos_{session_, layout_.infos()};
  bool format_armed_ = false, reading_ = false, read_again_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::meta

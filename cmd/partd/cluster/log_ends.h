// LogEnds: publishes each replica's assignment and log position as regions/<n>/systems/<server>.
//
// The znode is written when the replica becomes available, at startup and at shutdown, and is removed with the replica.
// It is informational: no protocol reads it. A write that fails is repeated.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>

#include "cmd/partd/tables.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class LogEnds {
 public:
  LogEnds(io::Loop& loop, const RunState& run, const Storage& storage, coord::Session& session,
          const coord::Layout& layout, const Tables& tables)
      : loop_(loop), run_(run), storage_(storage), session_(session), layout_(layout), tables_(tables) {}

  void publish_systems();
  void tick() {
    if (!run_.draining()) publish_systems();
  }

 private:
  struct Write {
    std::string parent;               // regions/<n>/systems
    std::optional<std::string> text;  // empty: remove the znode
  };
  void next_system();
  void write_system(const Write& write, bool missing);
  void finish(const Write& write, const base::Status& status);
  std::string path(const Write& write) const { return write.parent + "/" + storage_.identity().server.name; }

  io::Loop& loop_;
  const RunState& run_;
  const Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  const Tables& tables_;
  std::deque<Write> queue_;  // at most one entry per replica, or two during shutdown
  // By parent: the assignment and slot that were written. Empty: unknown, or the write failed.
  std::map<std::string, std::optional<std::pair<model::AssignmentId, uint32_t>>> published_;
  size_t writing_ = 0;
  bool warned_ = false;
  base::Instant next_at_;  // not published again before this

  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

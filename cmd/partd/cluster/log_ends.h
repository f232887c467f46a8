// LogEnds: publishes each replica's assignment and log position in the coordination service.
#pragma once

#include <deque>
#include <map>

#include "cmd/partd/alive.h"
#include "cmd/partd/tables.h"

namespace cantle::partd {

class LogEnds {
 public:
  LogEnds(io::Loop& loop, const RunState& run, const Storage& storage, coord::Session& session,
          const coord::Layout& layout, const Tables& tables)
      : loop_(loop), run_(run), storage_(storage), session_(session), layout_(layout), tables_(tables) {}

  void publish_systems();
  void tick() {
    if (systems_stale_) publish_systems();
  }

 private:
  void next_system();
  void write_system(const std::string& path, const std::string& text);

  io::Loop& loop_;
  const RunState& run_;
  const Storage& storage_;
  coord::Session& session_;
  const coord::Layout& layout_;
  const Tables& tables_;
  std::deque<std::pair<std::string, std::string>> systems_;  // path and text to write
  std::map<model::AssignmentId, uint32_t> systems_done_;     // and the slot that was written
  size_t writing_systems_ = 0;
  bool systems_stale_ = false;
  base::Instant systems_at_;  // not published again before this

  Alive alive_;
};

}  // namespace cantle::partd

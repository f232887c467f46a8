// MoveGate delays the parts that moves copy during an overload. They keep their order, and none is refused.
//
// It passes the writes made since a move began, or it might never end, and data for voters, which a majority may need.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "cmd/partd/admission/logic/background.h"
#include "cmd/partd/tables.h"
#include "lib/common/io/timer.h"

namespace cantle::partd {

constexpr size_t kMoveGateMemory = size_t{32} << 20;

class MoveGate {
 public:
  MoveGate(io::Loop& loop, const Tables& tables, std::function<bool()> overloaded)
      : loop_(loop), tables_(tables), overloaded_(std::move(overloaded)) {}

  // Wraps the handlers, which must be registered by now.
  void start(rpc::Server& server);
  // A part has arrived recently.
  bool active() const { return loop_.now() < active_until_; }
  uint64_t delayed() const { return delayed_; }
  void limit_bytes(size_t bytes) { memory_max_ = std::min(memory_max_, bytes); }

 private:
  struct Part {
    std::function<void()> serve;
    size_t memory;
    base::Instant due;
  };
  // Zero if the request is not paced.
  size_t part_bytes(const rpc::Call& call);
  bool is_move_target(const model::Envelope& envelope, const model::AssignmentId& replica) const;
  void serve(const rpc::Server::Handler& handler, const rpc::Call& call, const rpc::Responder& responder);
  void release();

  io::Loop& loop_;
  const Tables& tables_;
  std::function<bool()> overloaded_;
  proto::admission::CopyPace pace_;
  std::deque<Part> waiting_;
  std::map<model::AssignmentId, proto::admission::LogBacklog> backlogs_;  // at the first relay to each target
  size_t memory_ = 0, memory_max_ = kMoveGateMemory;
  uint64_t delayed_ = 0;
  base::Instant active_until_;
  io::Timer timer_{loop_, [this] { release(); }};
};

}  // namespace cantle::partd

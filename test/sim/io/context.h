// The simulator links this directory in place of lib/common/io, so that lib/common/rpc, lib/client and the daemons run
// unchanged on a Process and a Network.
#pragma once

#include "lib/common/io/loop.h"
#include "test/sim/network.h"

namespace cantle::coord {
class Session;
}

namespace cantle::sim {

class Acceptor;
class ToolHost;

struct LoopContext {
  Process* process = nullptr;
  Network* network = nullptr;
  std::shared_ptr<Acceptor> acceptor = {};  // shared by the loop's listeners
  ToolHost* tool = nullptr;                 // null in a daemon
};

// What a command-line tool needs beyond a daemon: it blocks, and it may use several clusters.
class ToolHost {
 public:
  virtual ~ToolHost() = default;
  // Runs the simulation, so the tool must be called from outside any event.
  virtual bool run_until(const std::function<bool()>& done, Instant deadline) = 0;
  // The tool's process and network in the cluster that has this port.
  virtual LoopContext route(uint16_t port) = 0;
  virtual std::unique_ptr<coord::Session> open_coordination(const std::string& url) = 0;
};

// The context of the loops that this thread creates from now on.
LoopContext& new_loop_context();

// Set it before the loop is used. Destroy the loop only after the process has died or the run has ended.
inline LoopContext& context_of(io::Loop& loop) { return *reinterpret_cast<LoopContext*>(loop.raw()); }

}  // namespace cantle::sim

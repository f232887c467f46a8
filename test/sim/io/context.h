// The simulator links this directory in place of lib/io, so that lib/rpc, lib/client and the daemons run unchanged on
// a Process and a Network.
#pragma once

#include "lib/io/loop.h"
#include "test/sim/network.h"

namespace cantle::sim {

class Acceptor;

struct LoopContext {
  Process* process = nullptr;
  Network* network = nullptr;
  std::shared_ptr<Acceptor> acceptor = {};  // shared by the loop's listeners
};

// Set it before the loop is used. Destroy the loop only after the process has died or the run has ended.
inline LoopContext& context_of(io::Loop& loop) { return *reinterpret_cast<LoopContext*>(loop.raw()); }

}  // namespace cantle::sim

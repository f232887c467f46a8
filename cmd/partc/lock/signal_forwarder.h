// SignalForwarder: passes one kind of signal on to a command, so that each of its processes gets it once.
//
// Many programs take a second SIGTERM or SIGINT as an order to abort. The command gets a signal directly if the sender
// addresses the process group, as a shell and a terminal do, or every process in turn, as systemd does. So the
// forwarder waits briefly, to let such a signal reach the helper processes too; see guard.h.
#pragma once

#include "cmd/partc/lock/command_tree.h"
#include "lib/common/io/signal.h"
#include "lib/common/io/timer.h"

namespace cantle::partc {

class SignalForwarder {
 public:
  // At most one per signal number.
  SignalForwarder(io::Loop& loop, CommandTree& tree, int number, bool to_descendants);

  bool received() const { return received_; }
  // A signal has arrived and is not yet passed on.
  bool pending() const;

 private:
  const int number_;
  bool received_ = false;
  io::Timer delay_;
  io::Signal handler_;
};

}  // namespace cantle::partc

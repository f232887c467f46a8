// CloneCheck: finds out, before a server registers, whether another copy of its data directory is running.
//
// An existing registration may also be left over from a crash, so the check asks the registered address for its
// status. If there is no reply and the address is not this server's own, it waits for the registration to expire.
//
// Threads: the loop's. Ownership: loop and session outlive it.
#pragma once

#include <string>

#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"
#include "lib/common/io/task.h"
#include "lib/common/rpc/peer.h"

namespace cantle::client {

class CloneCheck {
 public:
  CloneCheck(io::Loop& loop, coord::Session& session, const coord::Layout& layout, rpc::Identity identity);
  // `own` is the registration that this server would make. identity: a copy is running.
  io::Task<> run(coord::Active own);

 private:
  io::Loop& loop_;
  coord::Session& session_;
  rpc::Identity identity_;
  std::string path_;
  bool logged_ = false;
};

}  // namespace cantle::client

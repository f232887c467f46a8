// CloneCheck: finds out, before a server registers, whether another copy of its data directory is running.
//
// An existing registration may also be left over from a crash, so the check asks the registered address for its
// status. If there is no reply and the address is not this server's own, it waits for the registration to expire.
//
// Threads: the loop's. Ownership: loop and session outlive it.
#pragma once

#include <functional>
#include <memory>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/peer.h"

namespace cantle::client {

class CloneCheck {
 public:
  CloneCheck(io::Loop& loop, coord::Session& session, const coord::Layout& layout, rpc::Identity identity);
  // `own` is the registration that this server would make. identity: a copy is running. One check at a time.
  void run(coord::Active own, std::function<void(base::Status)> done);

 private:
  void read();
  void probe(const coord::Active& registered);
  void finish(base::Status status);

  io::Loop& loop_;
  coord::Session& session_;
  rpc::Identity identity_;
  std::string path_;
  coord::Active own_;
  std::function<void(base::Status)> done_;
  std::unique_ptr<rpc::Peer> peer_;
  io::Timer retry_{loop_, [this] { read(); }};
  bool logged_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::client

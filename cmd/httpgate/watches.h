// Watches: the open watch streams. A stream takes events from its watch only while the connection has room for them.
//
// Ownership: destroy it after the HTTP server and before the sessions.
#pragma once

#include <list>

#include "cmd/httpgate/call.h"

namespace cantle::httpgate {

class Watches {
 public:
  // Either returns an error or takes over answering the call.
  base::Status start(const CallPtr& call);
  // Ends every stream with its cursor and this error, so that its client can resume elsewhere.
  void stop_all(const base::Error& why);
  size_t size() const { return streams_.size(); }

 private:
  class Stream;
  std::list<std::shared_ptr<Stream>> streams_;
};

}  // namespace cantle::httpgate

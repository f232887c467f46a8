// Dialer: opens a TCP connection to a host name. Internal to lib/common/io.
//
// It tries the name's addresses in order. The next attempt starts when one fails or after kDialStagger, and the first
// to succeed wins. The owner sets the overall deadline.
// Ownership: `done` is called once, from the loop, and owns the descriptor. It may destroy the Dialer.
#pragma once

#include <functional>
#include <list>
#include <string>
#include <vector>

#include "lib/common/io/resolver.h"
#include "lib/common/io/timer.h"

namespace cantle::io {

constexpr base::Duration kDialStagger = std::chrono::milliseconds(250);

class Dialer {
 public:
  using Done = std::function<void(const base::Result<int>& fd)>;
  Dialer(Loop& loop, const Address& address, Done done);
  ~Dialer();
  Dialer(const Dialer&) = delete;
  Dialer& operator=(const Dialer&) = delete;

 private:
  struct Attempt;
  void resolved(const Resolved& ips);
  void try_next();
  bool start(const std::string& ip);
  void completed(Attempt& attempt);
  void note_failure(const std::string& ip, int error);
  void finish(const base::Result<int>& fd);

  Loop& loop_;
  Address address_;
  Done done_;
  std::vector<std::string> ips_;
  size_t next_ = 0;
  std::list<Attempt> attempts_;
  std::string failures_;
  Timer stagger_;
  Lookup lookup_;
};

}  // namespace cantle::io

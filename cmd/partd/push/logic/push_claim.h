// FillClaim: which server may send its snapshot to a new replica, so that the others wait instead of sending it too.
//
// The first server to ask holds the claim for as long as it keeps sending. The claim only saves traffic: whether the
// replica is complete is decided by push_fill.h alone. It is not stored.
#pragma once

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::proto::push {

class FillClaim {
 public:
  static constexpr base::Duration kLease = std::chrono::seconds(5);

  // Asking again does not renew the claim, so a holder that keeps failing loses it.
  void ask(const model::ServerId& server, bool holder_reachable, base::Instant now) {
    if (server == holder_ || (holder_reachable && now < until_)) return;
    taken_over_ = !holder_.name.empty();
    holder_ = server;
    until_ = now + kLease;
  }
  void renew(const model::ServerId& server, base::Instant now) {
    if (server == holder_) until_ = now + kLease;
  }
  const model::ServerId& holder() const { return holder_; }
  bool taken_over() const { return taken_over_; }

 private:
  model::ServerId holder_;
  base::Instant until_;
  bool taken_over_ = false;
};

}  // namespace cantle::proto::push

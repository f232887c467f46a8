// RollbackCheck: decides whether a push position that another process made has seen writes that were rolled back.
//
// It enters this process in the cluster's history (lib/coord/watch_history.h) before the first push watch, and reads
// that history whenever a watch arrives from elsewhere. Requests that wait at the same time share one read.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "cmd/partd/alive.h"
#include "lib/base/time.h"
#include "lib/coord/watch_history.h"
#include "lib/model/watch_messages.h"
#include "lib/store/disk/data_dir.h"

namespace cantle::partd::watch {

class RollbackCheck {
 public:
  using Waiter = std::function<void(bool fresh)>;

  RollbackCheck(base::Clock& clock, coord::Session& session, const coord::Layout& layout, const store::Identity& self)
      : clock_(clock), session_(session), layout_(layout), self_(self) {}

  // What positions name this process by; 0 while it is not in the history.
  uint64_t run_ms() const { return history_.has_run(started_ms_) ? started_ms_ : 0; }
  bool wants_read(const std::vector<model::WatchPosition>& positions) const;
  // Calls back later. `fresh`: a read that began after this call has succeeded.
  void read(Waiter waiter);
  // Ends the waits that have lasted too long, or all of them.
  void expire(bool all);
  // feed_lost: no server can continue the position. unavailable: it takes a fresh history to tell.
  base::Status check(const model::TableUuid& table, const model::WatchSource& source, bool fresh) const;

 private:
  bool is_own(const model::WatchSource& source) const;
  bool must_enter() const { return run_ms() == 0 && clock_.now() >= enter_at_; }
  void begin();

  base::Clock& clock_;
  coord::Session& session_;
  const coord::Layout& layout_;
  const store::Identity& self_;
  const uint64_t started_ms_ = clock_.wall_ms();
  coord::WatchHistory history_;
  std::vector<Waiter> running_, next_;
  bool busy_ = false;
  base::Instant deadline_{}, enter_at_{};
  Alive alive_;
};

}  // namespace cantle::partd::watch

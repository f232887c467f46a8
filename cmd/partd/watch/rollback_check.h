// RollbackCheck: decides whether a push position that another process made has seen writes that were rolled back.
//
// A position lists how far it has seen the journals of the processes that it followed. Such a point is safe if
//   * this process has seen that one running, because a rollback of the cluster would have ended both; or
//   * that server's directory marker (lib/control/coord/dir_marker.h), which is rolled back with the cluster, reaches
//   it.
// Tables that were rolled back alone are listed in lib/control/coord/watch_history.h. Requests that wait at the same
// time share one read of the coordination service.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "cmd/partd/storage.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/model/messages/watch_messages.h"
#include "lib/control/coord/dir_marker.h"
#include "lib/control/coord/watch_history.h"

namespace cantle::partd::watch {

class RollbackCheck {
 public:
  struct History {
    coord::WatchHistory tables;
    std::map<model::ServerNumber, std::vector<coord::DirRun>> runs;
  };
  using Waiter = std::function<void(std::shared_ptr<const History>)>;  // null: the read failed
  struct Refusal {
    base::Error error;
    bool final = false;  // no other server can continue the position either
  };

  RollbackCheck(base::Clock& clock, coord::Session& session, const coord::Layout& layout, const RunState& run,
                const Storage& storage)
      : clock_(clock), session_(session), layout_(layout), run_(run), storage_(storage) {}

  // The position follows this process.
  bool is_own(const model::WatchSource& source) const;
  // Adds this process to a checked position, or advances its point. `delivered`: the reply has changes.
  void stamp(model::WatchSource& source, bool delivered) const;
  // A point of this process that is later than every position that it has checked.
  model::WatchPoint next_point() const;

  bool wants_read(const std::vector<model::WatchResult>& results) const;
  // Calls back later, with a history that was read after this call.
  void read(const std::vector<model::WatchResult>& results, Waiter waiter);
  // Ends the waits that have lasted too long, or all of them.
  void expire(bool all);
  std::optional<Refusal> check(const model::TableUuid& table, const model::WatchSource& source,
                               const History* history) const;

 private:
  bool witnessed(const model::WatchPoint& point) const;
  void begin();
  void read_markers(const std::shared_ptr<History>& history, std::set<model::ServerNumber> servers);
  void finish(const std::shared_ptr<const History>& history);

  base::Clock& clock_;
  coord::Session& session_;
  const coord::Layout& layout_;
  const RunState& run_;
  const Storage& storage_;
  const store::Identity& self_ = storage_.identity();
  std::vector<Waiter> running_, next_;
  std::set<model::ServerNumber> next_servers_;
  bool busy_ = false;
  base::Instant deadline_{};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::watch

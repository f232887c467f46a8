// NodeWatch: who is registered under nodes/active and what nodes/info says of them, kept fresh by a watch and a timer.
//
// Use
//   NodeWatch nodes(session, layout, timers);
//   nodes.start();
//   nodes.view().mdservers …
//   nodes.refresh([] { … });      // after a read that began after this call
//
// What was learnt stays until it is learnt anew: an outage empties nothing.
// Threads: the loop's. Ownership: session and timers outlive it.
#pragma once

#include <functional>
#include <vector>

#include "cmd/mdserver/meta/host.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/coord.h"
#include "lib/common/coord/directory_cache.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/timers.h"

namespace cantle::meta {

constexpr base::Duration kNodesPoll = std::chrono::seconds(2);

class NodeWatch {
 public:
  NodeWatch(coord::Session& session, coord::Layout layout, coord::Timers& timers);

  void start();
  void refresh(std::function<void(bool read)> done);
  void session_lost() { read_all_ = true; }
  const NodesView& view() const { return view_; }
  // By id, for addresses: of both roles, as last seen alive.
  const std::map<model::ServerId, coord::Active>& actives() const { return actives_; }

 private:
  void update(std::function<void(bool)> done);
  void begin();
  void finish(bool read);
  void poll();

  coord::Session& session_;
  coord::Layout layout_;
  coord::Timers& timers_;
  NodesView view_;
  std::map<model::ServerId, coord::Active> actives_;
  std::vector<std::function<void(bool)>> running_, next_;
  bool busy_ = false, read_all_ = false;
  coord::DirectoryCache active_{session_, layout_.active(), [this] { update([](bool) {}); }};
  coord::DirectoryCache infos_{session_, layout_.infos()};
  base::Lifetime lifetime_;
};

}  // namespace cantle::meta

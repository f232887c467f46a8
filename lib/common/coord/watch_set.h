// WatchSet: repeated reads that keep at most one watch per znode.
//
// A watch cannot be cancelled, so passing a new one with every poll of an unchanged znode eventually exhausts the
// session's watch budget. These reads set a watch only if the previous one has fired or was never set.
//
// Threads: the loop's. `changed` is not called after the set is destroyed; `done` is passed on unguarded.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <utility>

#include "lib/common/coord/coord.h"

namespace cantle::coord {

class WatchSet {
 public:
  explicit WatchSet(Watch changed) { state_->changed = std::move(changed); }

  void get(Session& session, const std::string& path, Done<Node> done) {
    auto watch = arm("get " + path, done);
    session.get(path, std::move(watch), std::move(done));
  }
  void children(Session& session, const std::string& path, Done<Children> done) {
    auto watch = arm("children " + path, done);
    session.children(path, std::move(watch), std::move(done));
  }

 private:
  struct State {
    Watch changed;
    std::set<std::string> armed;
  };

  // Returns null if `key` is already watched. Otherwise also wraps `done`, because a failed read sets no watch.
  template <class T>
  Watch arm(const std::string& key, Done<T>& done) {
    if (!state_->armed.insert(key).second) return nullptr;
    const std::weak_ptr<State> weak = state_;
    done = [weak, key, inner = std::move(done)](base::Result<T> result) {
      if (const auto state = weak.lock(); state && !result) state->armed.erase(key);
      inner(std::move(result));
    };
    return [weak, key] {
      const auto state = weak.lock();
      if (!state) return;
      state->armed.erase(key);
      state->changed();
    };
  }

  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace cantle::coord

// Reachability: which other servers a push server can expect an answer from.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "lib/common/model/ids.h"

namespace cantle::proto::push {

class Reachability {
 public:
  using Servers = std::set<model::ServerId>;

  void set_registered(Servers servers) { registered_ = std::move(servers); }
  void set_connected(const model::ServerId& server, bool up) { connected_[server] = up; }
  void set_silent(Servers servers) { silent_ = std::move(servers); }
  void set_written_off(Servers servers) { written_off_ = std::move(servers); }

  bool registrations_known() const { return registered_.has_value(); }
  bool may_be_running(const model::ServerId& server) const { return !registered_ || registered_->contains(server); }
  // An operator has given up the server, and with it the writes that no other server has.
  bool written_off(const model::ServerId& server) const { return written_off_.contains(server); }
  // A connection counts for more than the coordination service, which may be unreachable. A connection can also stay
  // open long after its packets have stopped arriving.
  bool reachable(const model::ServerId& server) const {
    if (silent_.contains(server)) return false;
    const auto it = connected_.find(server);
    return it != connected_.end() ? it->second : may_be_running(server);
  }

 private:
  std::optional<Servers> registered_;
  std::map<model::ServerId, bool> connected_;
  Servers silent_, written_off_;
};

}  // namespace cantle::proto::push

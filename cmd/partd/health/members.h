// Members: reads which partition servers belong to the cluster, including those that are down but not marked dead.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "cmd/partd/cluster/peers.h"
#include "lib/common/coord/directory_cache.h"

namespace cantle::partd {

class Members {
 public:
  using Servers = std::set<model::ServerId>;
  // Neither set contains this server.
  using Changed = std::function<void(const Servers& members, const Servers& running)>;
  Members(coord::Session& session, const coord::Layout& layout, Peers& peers, Changed changed)
      : peers_(peers), changed_(std::move(changed)), infos_(session, layout.infos()) {}

  // Call whenever the registrations have been read. A failed read reports nothing.
  void live_read(const Peers::Live& live);
  // Servers that are down and that an operator, not a timeout, has marked dead.
  const Servers& written_off() const { return written_off_; }
  const std::map<model::ServerId, std::string>& racks() const { return racks_; }  // of this server too

 private:
  void update();

  Peers& peers_;
  Changed changed_;
  Servers running_, written_off_;
  std::map<model::ServerId, std::string> racks_;
  coord::DirectoryCache infos_;
};

}  // namespace cantle::partd

// Members: reads which partition servers belong to the cluster, including those that are down but not marked dead.
#pragma once

#include <functional>
#include <set>

#include "cmd/partd/cluster/peers.h"
#include "lib/base/lifetime.h"

namespace cantle::partd {

class Members {
 public:
  using Servers = std::set<model::ServerId>;
  // Neither set contains this server.
  using Changed = std::function<void(const Servers& members, const Servers& running)>;
  Members(coord::Session& session, const coord::Layout& layout, Peers& peers, Changed changed)
      : session_(session), layout_(layout), peers_(peers), changed_(std::move(changed)) {}

  // Call whenever the registrations have been read. A failed read reports nothing.
  void live_read(const Peers::Live& live);
  // Servers that are down and that an operator, not a timeout, has marked dead.
  const Servers& written_off() const { return written_off_; }

 private:
  void read();
  void read_one(const model::ServerId& id);
  void finish_one(bool ok);

  coord::Session& session_;
  const coord::Layout& layout_;
  Peers& peers_;
  Changed changed_;
  Servers running_, found_, found_written_off_, written_off_;
  size_t reads_left_ = 0;
  bool failed_ = false, again_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

#include "cmd/partd/health/members.h"

#include "lib/control/hosts/server_hosts.h"

namespace cantle::partd {

void Members::live_read(const Peers::Live& live) {
  running_.clear();
  for (const auto& [id, incarnation] : live)
    if (id != peers_.self()) running_.insert(id);
  infos_.refresh([this](const base::Status& read) {
    if (read) update();
  });
}

void Members::update() {
  Servers members = running_;
  written_off_.clear();
  std::map<model::ServerId, coord::NodeInfo> infos;
  for (const auto& [name, node] : infos_.nodes()) {
    const model::ServerId id{name};
    const auto info = coord::parse_info(node.value);
    if (!info) continue;
    infos[id] = *info;
    if (id == peers_.self() || running_.contains(id)) continue;
    if (info->role == coord::Role::partd && !info->dead) members.insert(id);
    if (info->dead && !info->timed_out) written_off_.insert(id);
  }
  hosts::locate(infos, {});
  racks_.clear();
  for (const auto& [id, info] : infos) racks_[id] = info.rack;
  changed_(members, running_);
}

}  // namespace cantle::partd

#include "lib/client/servers.h"

#include <unistd.h>

#include "lib/common/io/loop.h"
#include "lib/common/rpc/advertised_socket.h"

namespace cantle::client {

base::Result<io::Address> ServerEntry::address() const {
  if (!active.unix_socket.empty() && ::access(active.unix_socket.c_str(), W_OK) == 0)
    return rpc::advertised_socket(active.unix_socket, id.name, active.tcp);
  if (active.tcp.empty()) return base::fail(base::Code::unavailable, "no known address for server " + id.name);
  return io::parse_address(active.tcp);
}

CoordServers::CoordServers(io::Loop& loop, coord::Session& session, coord::Layout layout)
    : loop_(loop), active_(session, layout.active(), [this] { stale_ = true; }) {}
CoordServers::~CoordServers() = default;

const ServerEntry* CoordServers::find(const model::ServerId& id) const {
  const auto it = known_.find(id);
  return it == known_.end() ? nullptr : &it->second;
}

std::vector<ServerEntry> CoordServers::all() const {
  std::vector<ServerEntry> list;
  for (const auto& [id, entry] : known_) list.push_back(entry);
  return list;
}

void CoordServers::refresh(std::function<void()> done) {
  if (waiting_.empty() && !stale_ && loop_.now() < last_ + kServersRefreshMin) return loop_.defer(std::move(done));
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  stale_ = false;
  active_.refresh([this](const base::Status& read) { update(read.has_value()); });
}

void CoordServers::update(bool complete) {
  last_ = loop_.now();
  stale_ = stale_ || !complete;
  if (complete)
    for (auto& [id, entry] : known_) entry.live = false;
  for (const auto& [name, node] : active_.nodes())
    if (auto active = coord::parse_active(node.value)) known_[{name}] = {.id = {name}, .active = std::move(*active)};
  for (auto& done : std::exchange(waiting_, {})) done();
}

}  // namespace cantle::client

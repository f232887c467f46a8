// PeerDelays: how long data waits on its way to each peer and to its disk, so that a leader can tell a delayed block
// from a lost one.
//
// Delays come from this server's connections and from the peers' link.delay reports. Each is remembered for four times
// its length, and at least a second. A silent peer gets no allowance, so congestion does not hide a crash.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::proto {

class PeerDelays {
 public:
  void heard(base::Instant now, const model::ServerId& server) { peers_[server].heard = now; }
  void link_delayed(base::Instant now, const model::ServerId& to, base::Duration delay);
  void sync_delayed(base::Instant now, const model::ServerId& server, base::Duration delay);
  void set_round_trip(const model::ServerId& server, base::Duration time) { peers_[server].round_trip = time; }
  void set_slow(std::set<model::ServerId> servers) { slow_ = std::move(servers); }

  base::Duration round_trip(const model::ServerId& server) const;  // zero if unknown
  bool responsive(base::Instant now, const model::ServerId& server) const;
  bool slow(const model::ServerId& server) const { return slow_.contains(server); }
  bool congested(base::Instant now, const model::ServerId& to) const;
  // Time to add to a deadline, for reaching the server and for its sync.
  base::Duration link_allowance(base::Instant now, const model::ServerId& to) const;
  base::Duration sync_allowance(base::Instant now, const model::ServerId& server) const;
  // True if `a` should clearly come before `b` in a pipeline. Similar servers keep their order.
  bool precedes(base::Instant now, const model::ServerId& a, const model::ServerId& b) const;

 private:
  struct Peak {
    base::Duration value{};
    base::Instant until{};
    base::Duration at(base::Instant now) const { return now < until ? value : base::Duration{}; }
    void add(base::Instant now, base::Duration delay);
  };
  struct Peer {
    std::optional<base::Instant> heard{};
    std::optional<base::Duration> round_trip{};
    Peak link{}, sync{};
    base::Duration known_round_trip() const { return round_trip.value_or(base::Duration{}); }
    bool responsive(base::Instant now) const;
  };
  const Peer& of(const model::ServerId& server) const;

  std::map<model::ServerId, Peer> peers_;
  std::set<model::ServerId> slow_;
};

}  // namespace cantle::proto

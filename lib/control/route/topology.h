// Topology: the servers a table may use, their failure domains, and each server's share of the replicas.
//
// A partition has at most one replica per server. The limits per rack and per host are the smallest that still leave
// room for all replicas, hosts first. Servers without a rack are constrained by their host only. A host's servers must
// all have the same rack, as hosts::locate() ensures.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "lib/common/model/ids.h"
#include "lib/common/model/verdict.h"

namespace cantle::route {

constexpr uint32_t kWeightMax = 100000;
constexpr size_t kServersMax = 4096;  // refine() keeps a matrix of server pairs

// An unconfirmed clock does not count. Every server starts with one, and if no majority agrees on a time, all have one.
inline bool unfit_for_placement(const model::ServerVerdict& verdict) {
  return !verdict.keeps_up() || verdict.memory_short || verdict.clock == model::ClockState::wrong;
}

struct Server {
  model::ServerId id;
  std::string rack = {}, host = {};  // empty: not shared with any other server
  uint32_t weight = 100;
  uint32_t number = 0;  // position in the arrivals log
  bool live = true;     // a server that is down keeps its replicas and receives no new ones
  bool drain = false, dead = false, reserve = false;
  bool timed_out = false;  // marked dead by `routegen watch` rather than by an operator
  bool readonly = false;   // serves as a source but receives nothing
  model::ServerVerdict verdict = {};
  friend bool operator==(const Server&, const Server&) = default;

  bool member() const { return !drain && !dead && !reserve && weight > 0; }
  // plan_table() and place_new_table() still use a slow server as a last resort.
  bool unfit() const { return live && (unfit_for_placement(verdict) || verdict.slow); }
  bool receives() const { return member() && live && !readonly && !unfit(); }
  bool receives_if_needed() const { return member() && live && !readonly && !unfit_for_placement(verdict); }
};

using Index = uint32_t;  // position in the server list
constexpr Index kNone = UINT32_MAX;

// A server's exact share, rounded down and up.
struct Share {
  int64_t low = 0, high = 0;
  int64_t distance(int64_t load) const { return load < low ? low - load : load > high ? load - high : 0; }
};

class Topology {
 public:
  Topology(std::span<const Server> servers, uint32_t replicas);

  Index size() const { return static_cast<Index>(nodes_.size()); }
  uint32_t replicas() const { return replicas_; }
  bool member(Index s) const { return s != kNone && nodes_[s].weight > 0; }
  bool receives(Index s) const { return nodes_[s].receives; }
  // There are enough members, and all of them can receive replicas.
  bool can_balance() const;
  uint32_t rack_limit() const { return rack_limit_; }
  uint32_t host_limit() const { return host_limit_; }

  // Domains are numbered from 0 to 3 * size(): servers, then hosts, then racks.
  uint32_t host(Index s) const { return nodes_[s].host; }
  uint32_t rack(Index s) const { return nodes_[s].rack; }
  // The widest domain of `server` that the other slots of `row` have filled, or kNone.
  uint32_t full_domain(std::span<const Index> row, size_t slot, Index server) const;
  bool fits(std::span<const Index> row, size_t slot, Index server) const {
    return full_domain(row, slot, server) == kNone;
  }

  // Proportional to weight. What a full server, host or rack cannot hold is shared among the others.
  std::vector<Share> shares(size_t partitions) const;

 private:
  struct Node {
    uint32_t host, rack;
    uint32_t weight;  // 0: not a member
    bool receives, has_rack;
  };
  uint32_t domain(Index s, int level) const { return level == 0 ? s : level == 1 ? host(s) : rack(s); }
  uint32_t limit(int level) const { return level == 0 ? 1 : level == 1 ? host_limit_ : rack_limit_; }
  uint32_t capacity() const;
  void divide(const std::vector<Index>& group, int levels, int64_t total, int64_t partitions,
              std::vector<Share>& shares) const;

  std::vector<Node> nodes_;
  std::vector<Index> members_;
  uint32_t replicas_, rack_limit_, host_limit_ = 1;
};

}  // namespace cantle::route

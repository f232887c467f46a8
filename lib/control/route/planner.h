// The planner: a pure function from a routing table and a server list to the next routing table.
//
// It uses integers and a seeded generator only, so equal inputs give equal outputs on every machine. Any change to
// its results must raise kAlgorithm, which plan files record.
//
// Guarantees of a balancing `spread` plan
//   * Every partition respects the limits of Topology.
//   * Every server's replica count and leader count is its exact share rounded up or down.
//   * No table with these properties needs fewer copies.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/control/route/topology.h"

namespace cantle::route {

constexpr uint32_t kAlgorithm = 3;

// One row of servers per partition. kNone is an empty slot or an unknown leader.
struct Table {
  uint32_t width = 0;
  std::vector<Index> cells, leaders;

  Table() = default;
  Table(size_t partitions, uint32_t slots)
      : width(slots), cells(partitions * slots, kNone), leaders(partitions, kNone) {}
  size_t size() const { return leaders.size(); }
  std::span<Index> row(size_t p) { return {cells.data() + p * width, width}; }
  std::span<const Index> row(size_t p) const { return {cells.data() + p * width, width}; }
  bool holds(size_t p, Index server) const {
    for (size_t cell = p * width; cell < (p + 1) * width; ++cell)
      if (cells[cell] == server) return true;
    return false;
  }
  friend bool operator==(const Table&, const Table&) = default;
};

enum class Placement : uint8_t {
  spread,    // each partition's servers are chosen independently
  ring,      // followers are the leader's neighbours in the server list; only leaders are balanced by weight
  copysets,  // each partition is on one of the sets of copysets.h
};
// `name` is a value of the table option.
Placement placement_named(std::string_view name);

struct Copyset {
  std::vector<Index> servers;
  int64_t weight = 0;  // its part of the partitions, relative to the other sets
};

struct Policy {
  uint32_t replicas = 3;
  Placement placement = Placement::spread;
  bool repair_only = false;       // fill empty slots and move nothing else; implied unless Topology::can_balance()
  std::vector<Index> heirs = {};  // servers that get every empty slot they fit; implies repair_only
  uint64_t seed = 0;              // breaks ties, so that small tables do not all choose the same servers
  std::vector<std::string> leader_racks = {};  // applied by goals.h, not by plan()
  std::vector<Copyset> copysets = {};          // for Placement::copysets; empty: list_copysets() of the servers
};

struct Plan {
  Table table;         // a slot stays empty if no server can take it
  int64_t copies = 0;  // replicas placed on a server that did not hold them
  // A lower bound on `copies` from the replica counts alone. It is out of reach when the servers that must grow
  // already hold, or share a rack with, the partitions that must move.
  int64_t minimum = 0;
  bool repair_only = false;
};

// `before` may be wider or narrower than policy.replicas; keeping any server of a row is free.
Plan plan(const Table& before, std::span<const Server> servers, const Policy& policy);

// How often each server occurs in `cells`.
std::vector<int64_t> tally(std::span<const Index> cells, size_t servers);

}  // namespace cantle::route

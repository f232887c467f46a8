// Overview: what zkctl status has learned about the cluster.
#pragma once

#include "cmd/zkctl/reach.h"
#include "cmd/zkctl/stale.h"
#include "cmd/zkctl/world.h"

namespace cantle::zkctl {

struct TableSummary {
  TableEntry entry;
  MapPtr map;
  std::string error;
  std::vector<Reach> reach;      // of each partition, in map order
  size_t short_of_replica = 0;   // partitions with a replica that is down or bootstrapping
  size_t short_of_majority = 0;  // partitions that cannot be read or written at level majority
  size_t unavailable = 0;        // of these, those that work at no level
  bool unhealthy = false;        // a server reports a problem with one of its replicas
  std::vector<std::string> why;  // what the first partition without a majority lacks
};

// A problem with stored data. Unlike the others, it sets the exit status without -x too.
struct DataCondition {
  model::ServerId server;
  model::StatusProblem problem;
};

struct Overview {
  coord::Format format;
  Nodes nodes;
  Partds partds;
  std::vector<TableSummary> tables;
  std::vector<OpEntry> operations;
  StaleNodes stale;
  std::vector<DataCondition> conditions;
  std::vector<std::string> problems;
};

// The states listed in zkctl(8).
const char* table_state(const TableSummary& t);
const char* server_state(const Overview& o, const NodeEntry& node);

}  // namespace cantle::zkctl

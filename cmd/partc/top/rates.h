// Turns two samples of the servers' load counters into rates per partition.
#pragma once

#include <map>

#include "lib/control/model/load_messages.h"

namespace cantle::partc {

using LoadSample = std::map<model::ServerId, model::LoadReply>;

// Per second, summed over the partition's replicas.
struct PartitionRate {
  model::PartitionId id;
  std::string table, keys;
  model::Region region;
  double reads = 0, writes = 0, bytes = 0, time_us = 0;
  model::ServerId busiest;
  double busiest_requests = 0;

  double requests() const { return reads + writes; }
  double mean_ms() const { return time_us / requests() / 1000; }
};

// Leaves out idle partitions, and servers that restarted or are missing from either sample.
std::vector<PartitionRate> rates_between(const LoadSample& before, const LoadSample& after);

}  // namespace cantle::partc

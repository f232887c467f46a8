// HorizonGuard: keeps deleted records from returning to push replicas after their tombstones were collected.
// The rules are in cmd/partd/tombstones/logic/fence.h and opening.h.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cmd/partd/push/push_host.h"
#include "cmd/partd/tombstones/logic/fence.h"
#include "cmd/partd/tombstones/logic/opening.h"
#include "lib/common/io/task.h"

namespace cantle::partd {

class HorizonGuard {
 public:
  HorizonGuard(store::Engine& engine, PushHost& push) : engine_(engine), push_(push) {}

  // Refuses a client's write whose explicit version is at or below the floor.
  base::Status check_write(const model::Metadata& map, std::string_view key, const model::Version& version) const;
  // Removes the records that must be dropped. Returns true if that left none. A malformed payload is not changed.
  bool filter(const model::Envelope& envelope, bool snapshot, std::string& records, uint32_t& count);
  // Removes from `lacking` the offered entries that would be dropped.
  void filter(const model::Digest& digest, std::vector<uint32_t>& lacking);
  // Adopts the horizon of a serving sender before its stream starts, or refuses the stream. An outdated replica first
  // discards its own records up to that horizon; the stream then brings those that still exist. May call back at once.
  void open_stream(const model::BulkBegin& message, const store::Done& done);
  void report(model::StatusReply& reply) const { reply.counts.push_back({"horizon_dropped", dropped_}); }

 private:
  proto::tombstones::Standing standing(const model::Envelope& envelope) const;
  void count_dropped(const model::Envelope& envelope, proto::tombstones::Standing standing, size_t records);
  io::Task<> adopt(model::PartitionId partition, model::Horizon horizon, model::Interval keys, bool outdated);
  void finish(const model::PartitionId& partition, const base::Status& status);

  store::Engine& engine_;
  PushHost& push_;
  // Requests by partition; the first is being handled, and the others start again after it.
  std::map<model::PartitionId, std::vector<std::pair<model::BulkBegin, store::Done>>> opening_;
  // By local replica; only for those that were restored or have refused a stream.
  std::map<model::AssignmentId, proto::tombstones::Announcements> heard_;
  uint64_t dropped_ = 0;
  model::AssignmentId warned_;  // the last removed replica that was logged
  io::Tasks tasks_;
};

}  // namespace cantle::partd

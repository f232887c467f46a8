// Groups: reads distribution groups (lib/control/route/group.h) from a running cluster, for the tools.
//
// Every call runs the event loop until it has its answer, so none may be made from a callback.
// Ownership: the session and the client outlive it.
#pragma once

#include "lib/control/cluster/rebalancer.h"
#include "lib/control/route/group.h"

namespace cantle::client {

class Groups {
 public:
  Groups(coord::SyncSession& coord, MdClient& md) : coord_(coord), md_(md), cluster_(coord, md) {}

  // The primary first. Empty if no table is in the group.
  base::Result<route::Maps> members(const std::string& group);
  // The members of the table's group, or only the table if it has none.
  base::Result<route::Maps> with(const std::string& table);
  // The map to change in order to split, merge or move the table.
  base::Result<MdClient::MapPtr> primary(const std::string& table);

  // conflict: a table in the group of `primary` cannot have this replica count.
  base::Status check_replicas(const model::Metadata& primary, uint32_t replicas);
  // For Rebalancer::wait_until: the secondaries that do not yet have the primary's layout within `keys`.
  base::Result<std::string> remaining(const std::string& group, const model::Interval& keys = {});

 private:
  base::Result<std::set<route::GroupMember>> list(const std::string& group);

  coord::SyncSession& coord_;
  MdClient& md_;
  Rebalancer cluster_;
};

}  // namespace cantle::client

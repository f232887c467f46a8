// Finds the tables that refuse the writes of ordinary clients (lib/common/model/fence.h).
#pragma once

#include <algorithm>
#include <map>

#include "cmd/zkctl/poll.h"
#include "cmd/zkctl/reach.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::zkctl {

// The replies to `fence.list`.
using FenceLists = std::map<model::ServerId, base::Result<model::FencedTables>>;

// True if any partition is fenced.
inline bool is_fenced(const FenceLists& lists, const model::Metadata& map) {
  return std::ranges::any_of(
      lists, [&](const auto& list) { return list.second && std::ranges::count(list.second->tables, map.table) > 0; });
}

// Asks the servers that answered in `partds`.
inline FenceLists ask_fences(Tool& tool, const Nodes& nodes, const Partds& partds, base::Duration timeout) {
  FenceLists lists;
  Poll poll(tool, timeout);
  for (const auto& [id, status] : partds)
    if (status) poll.ask(nodes.at(id), kRpc.fence_list, model::NoFields{}, lists);
  poll.wait();
  return lists;
}

inline Reach with_fence(Reach reach, bool fenced) {
  if (!fenced) return reach;
  reach.writes.reset();
  reach.why.emplace_back("the table is fenced");
  return reach;
}

}  // namespace cantle::zkctl

// Derives one server's disk usage, and the reasons why space is not freed, from its replies. No I/O.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/storage_messages.h"

namespace cantle::zkctl::space {

struct ClusterFacts {
  std::set<model::ServerId> down;  // not registered, or silent
  // Null if the map is unavailable. Called only for tables with tombstones or replication lag.
  std::function<std::shared_ptr<const model::Metadata>(const std::string& table)> map;
};

struct Hold {
  std::string space, reason;  // stable names, listed in zkctl(8)
  std::string text, fix;
  std::set<std::string> tables{};
};

using Figure = std::optional<uint64_t>;  // nothing: unknown

struct Report {
  Figure index_bytes, free_page_bytes, journal_bytes, trash_file_bytes, disk_free_bytes;  // stored
  Figure records, live_logical_bytes, tombstones, trash_logical_bytes;                    // in the index
  bool exact = false;
  std::vector<Hold> holds;
};

Report make_report(const model::StatusReply& status, const model::StorageUsage& usage, const ClusterFacts& cluster);

}  // namespace cantle::zkctl::space

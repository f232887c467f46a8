// Records whether a user chose a table's low replica count, or the cluster was too small for the default.
//
// The record is the value of the table's directory znode. Release 0.9.0 ignores that value, so it needs no cluster
// format, and it is deleted with the table.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/coord/layout.h"
#include "lib/common/coord/sync_session.h"

namespace cantle::client {

constexpr uint32_t kReplicasDefault = 3;

enum class ReplicaChoice : uint8_t {
  unknown,    // the table is from an earlier release, a restore or a rebuild
  automatic,  // routegen watch raises the count once there are enough servers
  chosen,
};

struct ReplicaRecord {
  ReplicaChoice choice = ReplicaChoice::unknown;
  int64_t created_zxid = 0;  // of the table
};

base::Result<ReplicaRecord> read_replica_choice(coord::SyncSession& session, const coord::Layout& at,
                                                const std::string& table);
base::Status write_replica_choice(coord::SyncSession& session, const coord::Layout& at, const std::string& table,
                                  ReplicaChoice choice);

}  // namespace cantle::client

// Reads the replicas that are in the trash. They have no memtable, so one snapshot of the index has all their records.
// Threads: any.
#pragma once

#include "lib/common/model/messages/trash_messages.h"
#include "lib/store/index/index.h"

namespace cantle::store {

base::Result<model::TrashListReply> list_trash(Source& index, const model::TrashListRequest& request);
// One page, with tombstones. not_found: the replica is not in the trash, or belongs to another table.
base::Result<model::TrashReadReply> read_trash(Source& index, const model::TrashReadRequest& request);

}  // namespace cantle::store

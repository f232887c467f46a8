#include "cmd/partd/engine/index/trash_reader.h"

#include <utility>

#include "lib/store/index/rows.h"
#include "lib/store/index/scan.h"

namespace cantle::store {

constexpr size_t kTrashedReplicasPerReply = 1000;
constexpr uint32_t kTrashPageRecords = 4096;
constexpr size_t kTrashPageBytes = size_t{512} << 10;

base::Result<model::TrashListReply> list_trash(Source& index, const model::TrashListRequest& request) {
  TRY_ASSIGN(const auto rows, read_tenures(index));
  model::TrashListReply reply;
  uint64_t seen = 0;
  for (const auto& row : rows) {
    if (row.state != RowState::trash || row.table != request.table_uuid || seen++ < request.skip) continue;
    reply.more = reply.replicas.size() == kTrashedReplicasPerReply;
    if (reply.more) break;
    const bool intact = row.whole && !(row.quorum && row.quorum->lacking);
    reply.replicas.push_back({row.partition, row.assignment, row.interval, row.applied, intact});
  }
  return reply;
}

base::Result<model::TrashReadReply> read_trash(Source& index, const model::TrashReadRequest& request) {
  TRY_ASSIGN(const auto row, read_tenure(index, {request.partition, request.assignment}));
  if (!row || row->state != RowState::trash || row->table != request.table_uuid)
    return base::fail(base::Code::not_found, "the replica is not in the trash; it has expired or was purged");
  ScanRange range;
  range.from = request.interval.begin;
  range.to = request.interval.end;
  range.tombstones = true;
  range.records_max = kTrashPageRecords;
  range.bytes_max = kTrashPageBytes;
  model::TrashReadReply reply;
  const auto take = [&](std::string_view key, const Found& found) {
    reply.records.push_back(
        {std::string(key), std::string(found.value), found.version, found.deleted, found.expires_ms});
    return true;
  };
  TRY_ASSIGN(auto end, merge(index, plan_scan(row->parts, range), take));
  if (end.more) reply.next = std::move(end.resume);
  return reply;
}

}  // namespace cantle::store

#include "cmd/partd/engine/index/trash_reader.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/index/txn_rows.h"
#include "lib/store/index/rows.h"
#include "lib/store/index/scan.h"

namespace cantle::store {

constexpr size_t kTrashedReplicasPerReply = 1000;
constexpr uint32_t kTrashPageRecords = 4096;
constexpr size_t kTrashPageBytes = size_t{512} << 10;

namespace {

base::Result<model::TrashReadReply> read_trashed_txns(Source& index, const TenureRow& row,
                                                      const model::TrashReadRequest& request) {
  model::TrashReadReply reply{.txns = true};
  size_t bytes = 0;
  const auto take = [&](std::string_view row_key, model::ExtentId extent, const model::RecordView& record) {
    const auto holds = [&](const Part& part) { return part.extent == extent && part.interval.contains(record.key); };
    if (!request.interval.contains(record.key) || std::ranges::none_of(row.parts, holds)) return true;
    reply.records.push_back(
        {std::string(record.key), std::string(record.value), record.version, false, record.expires_ms});
    bytes += record.key.size() + record.value.size();
    if (bytes >= kTrashPageBytes || reply.records.size() == kTrashPageRecords) reply.next = row_key;
    return reply.next.empty();
  };
  TRY(each_txn_row(index, request.after, take));
  return reply;
}

}  // namespace

base::Result<model::TrashListReply> list_trash(Source& index, const model::TrashListRequest& request) {
  TRY_ASSIGN(const auto rows, read_tenures(index));
  model::TrashListReply reply;
  uint64_t seen = 0;
  for (const auto& row : rows) {
    if (row.state != RowState::trash || row.table != request.table_uuid || seen++ < request.skip) continue;
    reply.more = reply.replicas.size() == kTrashedReplicasPerReply;
    if (reply.more) break;
    const bool intact = row.whole && !(row.quorum && row.quorum->lacking);
    const bool unapplied = row.quorum && row.quorum->from_sequence != 0;
    reply.replicas.push_back({row.partition, row.assignment, row.interval, row.applied, intact, unapplied});
  }
  return reply;
}

base::Result<model::TrashReadReply> read_trash(Source& index, const model::TrashReadRequest& request) {
  TRY_ASSIGN(const auto row, read_tenure(index, {request.partition, request.assignment}));
  if (!row || row->state != RowState::trash || row->table != request.table_uuid)
    return base::fail(base::Code::not_found, "the replica is not in the trash; it has expired or was purged");
  if (request.txns) return read_trashed_txns(index, *row, request);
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

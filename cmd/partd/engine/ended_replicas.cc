#include "cmd/partd/engine/ended_replicas.h"

#include <algorithm>
#include <vector>

#include "lib/common/base/check.h"

namespace cantle::store {
namespace {

// Until the index has the split or merge, it has a live row, from which the successors' rows will be made.
base::Result<TenureRow> read_ended_row(WriteTxn& txn, const TenureId& id) {
  TRY_ASSIGN(auto row, read_tenure(txn, id));
  if (!row || row->state != RowState::ended) return base::fail(base::Code::not_found, "the replica has not ended");
  return std::move(*row);
}

}  // namespace

void EndedReplicas::collect() {
  if (health_.closing() || health_.low_space() || health_.index_full()) return;
  const auto linked = ancestors();
  const auto retention_ms = static_cast<uint64_t>(base::to_ms(env_.config.retention_time));
  for (const auto& [id, row] : catalog_.others()) {
    if (row.state != RowState::ended || catalog_.busy().contains(id.partition)) continue;
    const uint64_t ended_ms = row.trash_until_ms;
    const bool expired = ended_ms != 0 && ended_ms + retention_ms < health_.expiry_ms();
    const bool released = ended_ms < segments_.oldest_ms();
    const bool parent = std::any_of(row.children.begin(), row.children.end(),
                                    [this](const auto& child) { return catalog_.find_log(child) != nullptr; });
    if (!linked.contains(id) || (expired && released && !parent))
      erase(id);
    else if (ended_ms == 0)
      stamp(id);
  }
}

// Of all replicas that have not ended.
std::set<TenureId> EndedReplicas::ancestors() const {
  std::vector<model::PartitionId> queue;
  queue.reserve(catalog_.live().size());
  for (const auto& [partition, log] : catalog_.live()) queue.push_back(partition);
  for (const auto& [id, row] : catalog_.others())
    if (row.state != RowState::ended) queue.push_back(id.partition);
  std::set<TenureId> found;
  while (!queue.empty()) {
    const auto parents = catalog_.parents_of(queue.back());
    queue.pop_back();
    for (const auto* parent : parents)
      if (found.insert({parent->partition, parent->assignment}).second) queue.push_back(parent->partition);
  }
  return found;
}

void EndedReplicas::stamp(const TenureId& id) {
  const uint64_t now_ms = health_.expiry_ms();
  if (now_ms == 0) return;
  index_writer_.group_txn(
      [id, now_ms](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(auto row, read_ended_row(txn, id));
        row.trash_until_ms = now_ms;
        return write_tenure(txn, row);
      },
      [this, id, now_ms](const base::Status& stored) {
        if (stored) catalog_.update_metadata(id, [&](TenureRow& row) { row.trash_until_ms = now_ms; });
      });
}

void EndedReplicas::erase(const TenureId& id) {
  index_writer_.group_txn(
      [id](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(const auto row, read_ended_row(txn, id));
        if (row.tombstones) {  // after a restart, new versions must still exceed its floor
          TRY_ASSIGN(auto meta, read_meta(txn));
          CHECK(meta);
          meta->highest = std::max(meta->highest, row.tombstones->floor);
          TRY(write_meta(txn, *meta));
        }
        return txn.del(Db::partitions, tenure_key(id));
      },
      [this, id](const base::Status& erased) {
        if (!erased) return;
        catalog_.erase_other(id);
        segments_.forget_needed(id);
        deduplication_.want_sweep();
      });
}

}  // namespace cantle::store

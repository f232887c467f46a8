#include "cmd/partd/repair/logic/comparison.h"

#include <algorithm>

#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::repair {

Comparison::Comparison(Replica local, Page page, base::Instant now)
    : Exchange(std::move(local), page.lsn, now), page_(std::move(page)) {
  const auto hash = page_.hashes(1);
  for (size_t peer = 0; peer < replica().peers.size(); peer++)
    if (replica().peers[peer].serving) ask(peer, page_.range, hash);
}

void Comparison::answered(size_t peer, const model::RepairRead& request, model::RepairReadReply reply) {
  if (!reply.resume.empty()) {
    page_.range = page_.range.intersect({"", reply.resume});
    std::erase_if(page_.rows, [&](const auto& row) { return !page_.range.contains(row.key); });
  }
  if (!reply.resume.empty() || (reply.differs && request.hashes.size() == 1))
    return ask(peer, page_.range, page_.hashes(model::kRepairBuckets));
  if (!reply.intact) return;  // it may hold records that the others have deleted
  const auto slot = replica().peers[peer].slot;
  compared_.insert(slot);
  for (const auto& row : reply.rows)
    if (matters(row)) offers_[row.key][slot] = row;
}

bool Comparison::matters(const model::RepairRow& row) const {
  if (replica().quorum && model::quorum_lsn(row.version) > page_.lsn) return false;
  const auto* own = page_.find(row.key);
  if (own == nullptr) return !row.deleted;
  if (own->version != row.version) return own->version < row.version;
  return own->deleted != row.deleted || own->value != row.value || own->expires_ms != row.expires_ms;
}

Comparison::Differences Comparison::differences() const {
  Differences out;
  const size_t majority = push::write_majority(replica().slots);
  for (const auto& [key, offers] : offers_) {
    if (!page_.range.contains(key)) break;
    const auto rank = [&all = offers](const model::RepairRow& row) {
      const auto holders = std::count_if(all.begin(), all.end(), [&](const auto& o) { return o.second == row; });
      return std::pair(row.version, static_cast<size_t>(holders));
    };
    const auto* best = &offers.begin()->second;
    for (const auto& [slot, row] : offers)
      if (rank(*best) < rank(row)) best = &row;
    const auto* own = page_.find(key);
    if (best->deleted && own != nullptr && own->deleted) continue;
    const bool newer = best->version > (own != nullptr ? own->version : replica().horizon);
    const bool own_has_majority = own != nullptr && 1 + compared_.size() >= majority + offers.size();
    if (newer)
      out.newer.push_back(*best);
    else if (rank(*best).second >= majority)
      out.outvoted.push_back(*best);
    else if (!own_has_majority)
      out.conflicts.push_back(key);
  }
  return out;
}

bool in_flight(const Rows& rows, base::WallMs now, base::Duration settle) {
  const auto settle_ms = static_cast<uint64_t>(base::to_ms(settle));
  // The version of an expired record's tombstone does not tell when that was written.
  return std::any_of(rows.begin(), rows.end(), [&](const auto& row) {
    return row.version.ms() + settle_ms > now || (row.deleted && row.expires_ms);
  });
}

}  // namespace cantle::proto::repair

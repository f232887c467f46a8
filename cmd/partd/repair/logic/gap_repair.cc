#include "cmd/partd/repair/logic/gap_repair.h"

#include "lib/control/proto/push/push_plan.h"

namespace cantle::proto::repair {

GapRepair::GapRepair(Replica local, const model::Interval& gap, model::Lsn lsn, bool accept_loss, base::Instant now)
    : Exchange(std::move(local), lsn, now), accept_loss_(accept_loss) {
  for (size_t peer = 0; peer < replica().peers.size(); peer++) ask(peer, gap, {});
}

void GapRepair::answered(size_t peer, const model::RepairRead& request, model::RepairReadReply reply) {
  if (!reply.intact) damaged_peers_.insert(peer);
  if (replica().quorum) newest_ = std::max(newest_, reply.lsn);
  for (auto& row : reply.rows) {
    // An incomplete peer may hold a record whose tombstone the others have collected.
    if (!reply.intact && (replica().quorum || row.version <= replica().horizon)) continue;
    const auto [it, added] = rows_.try_emplace(row.key);
    if (added) bytes_ += sizeof(row) + row.key.size() + row.value.size();
    if (added || it->second.version < row.version) it->second = std::move(row);
  }
  if (bytes_ > kGapBytesMax) return give_up(peer, "the damaged range is larger than 64 MiB; replace this replica");
  if (!reply.resume.empty()) return ask(peer, {reply.resume, request.range.end}, {});
  if (!damaged_peers_.contains(peer)) intact_slots_.insert(replica().peers[peer].slot);
}

bool GapRepair::decide(const Now& now) {
  const bool enough = intact_slots_.size() >= (replica().quorum ? 1 : push::read_quorum(replica().slots));
  if (!enough && waiting()) return false;
  if (now.visible < newest_) return overdue(now);
  if (enough || (failures().empty() && !intact_slots_.empty()))
    verdict_ = Verdict::repair;
  else if (accept_loss_)
    verdict_ = Verdict::discard;
  else if (failures().empty())
    verdict_ = Verdict::no_good_copy;
  return true;
}

Rows GapRepair::take_rows() {
  Rows rows;
  for (auto& [key, row] : rows_) rows.push_back(std::move(row));
  return rows;
}

}  // namespace cantle::proto::repair

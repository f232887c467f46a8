// GapRepair fetches the rows that replace a gap: a key range in which the local replica has damaged rows.
//
// Invariants
//   * Quorum tables: the rows come from a peer at or past the LSN at which the damage was seen, and are released only
//     when the local log is visible up to the peer's LSN. They are neither stale nor ahead of the replica.
//   * Push tables: the damaged row may have counted toward a majority, so the rows are the newest from enough intact
//     peers to overlap every majority. Fewer intact peers suffice only if every peer has answered.
//   * Without an intact peer the gap stays, unless the operator accepts the loss.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/repair/logic/exchange.h"

namespace cantle::proto::repair {

constexpr size_t kGapBytesMax = size_t{64} << 20;

class GapRepair final : public Exchange {
 public:
  enum class Verdict : uint8_t { repair, discard, retry, no_good_copy };

  GapRepair(Replica local, const model::Interval& gap, model::Lsn lsn, bool accept_loss, base::Instant now);

  // After done().
  Verdict verdict() const { return verdict_; }
  Rows take_rows();

 private:
  void answered(size_t peer, const model::RepairRead& request, model::RepairReadReply reply) override;
  bool decide(const Now& now) override;

  bool accept_loss_;
  std::map<std::string, model::RepairRow> rows_;
  size_t bytes_ = 0;
  model::Lsn newest_;
  std::set<size_t> damaged_peers_;
  std::set<uint32_t> intact_slots_;
  Verdict verdict_ = Verdict::retry;
};

}  // namespace cantle::proto::repair

// Comparison finds the records of one page that a peer has and the local replica lacks (anti-entropy).
//
// Each peer gets one hash of the page. If that differs it gets bucket hashes, and returns the rows of the buckets that
// differ. A replica only pulls: what a peer lacks is found by the peer's own comparison.
//
// Invariants
//   * Quorum tables: rows past the page's LSN are ignored, so concurrent writes never count as differences. For push
//     tables the caller waits out writes in flight with in_flight().
//   * Where versions cannot decide, only a majority's row is copied: for equal versions with different values, and for
//     a key whose tombstone may have been collected. Otherwise the key is reported as a conflict.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/repair/logic/exchange.h"

namespace cantle::proto::repair {

class Comparison final : public Exchange {
 public:
  struct Differences {
    Rows newer;     // to copy because of their version
    Rows outvoted;  // to copy because a majority has them
    std::vector<std::string> conflicts;
  };

  Comparison(Replica local, Page page, base::Instant now);

  // After done(). The page is shortened if a peer has too many rows in its range.
  const Page& page() const { return page_; }
  Differences differences() const;

 private:
  void answered(size_t peer, const model::RepairRead& request, model::RepairReadReply reply) override;
  bool decide(const Now&) override { return !waiting(); }
  bool matters(const model::RepairRow& row) const;

  Page page_;
  std::map<std::string, std::map<uint32_t, model::RepairRow>> offers_;  // by key and slot
  std::set<uint32_t> compared_;                                         // slots
};

// Whether ordinary replication may still deliver one of these rows of a push table.
bool in_flight(const Rows& rows, base::WallMs now, base::Duration settle);

}  // namespace cantle::proto::repair

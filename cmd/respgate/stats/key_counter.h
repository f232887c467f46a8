// KeyCounter: feeds a KeySample for INFO, at a cost that does not grow with the table.
#pragma once

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/stats/logic/key_sample.h"

namespace cantle::respgate {

class KeyCounter {
 public:
  // Scans further unless it has just done so, then calls `done`, possibly from inside the call. An error leaves the
  // earlier counts.
  void refresh(const Table& table, const std::function<void()>& done);
  const KeySample& sample() const { return sample_; }

 private:
  static constexpr size_t kSampleKeys = 20'000;

  void read_page(const Table& table);
  base::Status add_page(const Table& table, const model::ScanReply& page);

  KeySample sample_{kSampleKeys};
  std::vector<std::function<void()>> waiting_;  // not empty while it scans
  uint64_t goal_ = 0;
  size_t cost_ = 0;  // of this scan, in records
  base::Instant deadline_, next_scan_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate

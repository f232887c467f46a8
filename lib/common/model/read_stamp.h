// ReadStamp: the state of a partition that a read saw. Clients keep it as opaque bytes, for the check `unchanged`.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"

namespace cantle::model {

// What a scan page covered.
struct ScannedRange {
  Interval routing_keys{};
  Interval user_keys{};  // hash tables: the scan's bounds
  std::string box{};     // spatial tables; empty: none
  friend bool operator==(const ScannedRange&, const ScannedRange&) = default;
};

struct ReadStamp {
  PartitionId partition{};
  Epoch epoch{};
  Lsn lsn{};
  std::optional<ScannedRange> range{};  // absent for a get
  base::WallMs expired_by = 0;          // the scan left out records that had expired by this time
  friend bool operator==(const ReadStamp&, const ReadStamp&) = default;

  // Only the leader that issued a stamp knows which tombstones have been collected since.
  bool issued_by(const PartitionId& led, Epoch current) const { return partition == led && epoch == current; }
};

std::string encode_stamp(const ReadStamp& stamp);
base::Result<ReadStamp> decode_stamp(std::string_view bytes);
// The first routing key of an encoded stamp's range, as a view into it. Empty if it has no range.
std::string_view stamp_begin(std::string_view bytes);

}  // namespace cantle::model

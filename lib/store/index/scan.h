// Scan: the records of a tenure in key order, the overlay's and the index's merged; shared by Engine,
// its read threads and DirectReader.
//
// The overlay's part is taken first, as pointers: entries never change, and the halves that hold them are
// kept. So a read thread can merge it with a snapshot of the index that was taken at the same time.
//
// Threads: collect() the loop; merge() any.
#pragma once

#include <absl/functional/function_ref.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/store/index/content.h"
#include "lib/store/index/overlay.h"
#include "lib/store/index/tenure.h"
#include "lib/store/index/tombstone_runs.h"

namespace cantle::store {

struct OverlayRows {
  std::vector<const Entry*> entries;  // in the order of the scan, one a key
  // Where taking stopped, because the scan will not get further: nothing is known of the overlay behind this key.
  std::optional<std::string> bound;
  uint32_t gaps = 0;  // entries that were read and found outside the box
};

// What a scan goes over.
struct ScanPlan {
  ScanRange range;
  std::vector<Part> parts;           // clipped to the range, in the order of the scan
  std::vector<OverlayRows> overlay;  // one a part; empty: no overlay
  std::vector<std::shared_ptr<Half>> held;
  std::vector<std::shared_ptr<const TombstoneRuns::Ranges>> runs;  // one a part; empty: none are skipped or reported
};

ScanPlan plan_scan(const std::vector<Part>& parts, const ScanRange& range);
// Call before collect(). Has no effect on a scan with a box, with tombstones, or that leaves out damaged records.
using RunsOf = absl::FunctionRef<std::shared_ptr<const TombstoneRuns::Ranges>(model::ExtentId)>;
void skip_tombstones(ScanPlan& plan, RunsOf runs_of);
void collect(ScanPlan& plan, const Overlay& overlay);
void collect(ScanPlan& plan, const OverlaySnapshot& overlay);

using EachFound = std::function<bool(std::string_view key, const Found& found)>;
// Views given to `each` are valid during the call.
base::Result<ScanEnd> merge(Source& source, const ScanPlan& plan, const EachFound& each);
// The same, and appends the long runs of tombstones that it had to read. They are invalid after an error.
base::Result<ScanEnd> merge(Source& source, const ScanPlan& plan, const EachFound& each,
                            std::vector<TombstoneRun>& found);

}  // namespace cantle::store

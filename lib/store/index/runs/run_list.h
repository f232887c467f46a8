// The list of an index's sorted runs, and the policy that decides which of them to merge. See design/store.md.
//
// Threads: any; no state.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/fields.h"

namespace cantle::store {

constexpr size_t kSortedRunsMax = 48;             // with this many, flushes write to the tree
constexpr std::string_view kRunListKey = "runs";  // in Db::meta

struct Run {
  uint64_t id = 0;
  std::string first, last;  // keys, inclusive; stored rows before `first` have moved to the run `into`
  uint64_t bytes = 0;       // of its rows
  uint64_t erased = 0;      // bytes of rows that were deleted from it
  uint64_t shadows = 0;     // bytes of older rows that its rows replace
  uint64_t into = 0;        // if not 0, it is being merged into this run
  bool purges = false;      // its merge also deletes the rows of the tree that it replaces
  CANTLE_FIELDS(id, first, last, bytes, erased, shadows, into, purges)

  bool covers(std::string_view key) const { return first <= key && key <= last; }
};

struct RunList {
  std::vector<Run> runs;  // newest first; the output of a merge comes directly before its inputs
  uint64_t next_id = 1;
  uint64_t flushed = 0;  // bytes that flushes have ever written to runs
  CANTLE_FIELDS(runs, next_id, flushed)

  bool is_output(size_t i) const { return i + 1 < runs.size() && runs[i + 1].into == runs[i].id; }
  bool in_merge(size_t i) const { return runs[i].into != 0 || is_output(i); }
  bool merging() const;
  bool covers(std::string_view key) const;
};

std::string encode_run_list(const RunList& list);
base::Result<RunList> decode_run_list(std::string_view bytes);

struct MergeConditions {
  uint64_t index_bytes = 0;  // in use
  bool flushing = false;     // the newest run may still grow
  bool idle = false;         // no run was flushed for some seconds
  bool low_space = false;
};

// Adjacent runs.
struct MergePlan {
  size_t from = 0, count = 0;
  bool purge = false;
  friend bool operator==(const MergePlan&, const MergePlan&) = default;
};
std::optional<MergePlan> plan_merge(const RunList& list, const MergeConditions& now);

// One transaction's share of the merges.
struct MergeStep {
  MergeConditions conditions;
  uint64_t bytes = 0;
  uint32_t block_bytes = 0;
};

}  // namespace cantle::store

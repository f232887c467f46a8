#include "lib/store/index/runs/run_list.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/wire/codec.h"

namespace cantle::store {
namespace {

// A merge must produce a run this many times as large as its largest input, which limits how often a row is rewritten.
// Every run also costs reads a filter lookup, so the factor is lower where rewriting is cheap or runs pile up.
uint64_t growth_needed(const RunList& list, const MergeConditions& now, uint64_t output_bytes) {
  constexpr uint64_t kSmallOutput = uint64_t{16} << 20;
  if (now.idle || list.runs.size() >= kSortedRunsMax / 2) return 2;
  return output_bytes < kSmallOutput ? 4 : 8;
}

// Replaced rows are freed only by a merge that includes the run that holds them.
bool too_much_replaced(const RunList& list, const MergeConditions& now) {
  uint64_t shadows = 0;
  for (size_t i = now.flushing ? 1 : 0; i < list.runs.size(); i++) shadows += list.runs[i].shadows;
  return shadows != 0 && shadows * (now.low_space ? 16 : 3) >= now.index_bytes;
}

}  // namespace

bool RunList::covers(std::string_view key) const {
  return std::ranges::any_of(runs, [&](const Run& run) { return run.covers(key); });
}

bool RunList::merging() const {
  return std::ranges::any_of(runs, [](const Run& run) { return run.into != 0; });
}

std::string encode_run_list(const RunList& list) {
  const auto body = wire::encode(list);
  std::string out;
  base::put_u32_be(out, base::crc32c(body));
  return out + body;
}

base::Result<RunList> decode_run_list(std::string_view bytes) {
  if (bytes.size() < 4 || base::get_u32_be(bytes.data()) != base::crc32c(bytes.substr(4)))
    return base::fail(base::Code::corrupt, "index: list of runs: wrong checksum");
  auto list = wire::decode<RunList>(bytes.substr(4));
  if (!list) return base::fail(base::Code::corrupt, "index: list of runs: " + list.error().text);
  return list;
}

std::optional<MergePlan> plan_merge(const RunList& list, const MergeConditions& now) {
  const auto& runs = list.runs;
  const size_t newest = now.flushing ? 1 : 0;
  if (!list.merging() && too_much_replaced(list, now)) return MergePlan{newest, runs.size() - newest, true};
  std::optional<MergePlan> best;
  for (size_t from = newest; from < runs.size(); from++) {
    uint64_t total = 0, largest = 0;
    for (size_t i = from; i < runs.size() && !list.in_merge(i); i++) {
      total += runs[i].bytes;
      largest = std::max(largest, runs[i].bytes);
      const size_t count = i - from + 1;
      // The slack lets runs of nearly the same size count as equal.
      const bool due = count == 1 ? runs[i].erased >= 3 * runs[i].bytes
                                  : largest * growth_needed(list, now, total) <= total + total / 8;
      if (due && (!best || count > best->count)) best = MergePlan{from, count, false};
    }
  }
  return best;
}

}  // namespace cantle::store

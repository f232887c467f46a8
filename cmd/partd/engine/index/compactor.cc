#include "cmd/partd/engine/index/compactor.h"

#include <algorithm>
#include <utility>

namespace cantle::store {

MergeConditions Compactor::conditions() const {
  constexpr base::Duration kIdleAfter = std::chrono::seconds(5);
  const auto& space = health_.index_space();
  return {space.file_bytes - std::min(space.file_bytes, space.free_bytes), memtable_.job() != nullptr,
          env_.clock.now() - last_flush_ >= kIdleAfter, health_.wants_space()};
}

// A step runs once per tick. During a flush, steps alternate with its slices, and several run in a row when runs
// pile up, which slows the writers down.
void Compactor::tick() {
  const auto list = catalog_.index()->runs();
  const bool crowded = list && list->runs.size() >= kSortedRunsMax / 2;
  crowded_since_ = crowded ? std::optional(crowded_since_.value_or(env_.clock.now())) : std::nullopt;
  if (busy_ || health_.failed() || health_.closing() || health_.index_full()) return;
  if (!list || list->runs.empty()) return;
  if (std::exchange(flushed_, list->flushed) != list->flushed) last_flush_ = env_.clock.now();
  MergeStep step{conditions(), env_.config.slice_bytes, env_.config.run_block_bytes};
  if (!list->merging() && !plan_merge(*list, step.conditions)) return;
  // While an old snapshot keeps LMDB from reusing pages, the file grows by all that is merged.
  constexpr uint64_t kReaderLagMax = 32;
  if (health_.reader_lag() > kReaderLagMax && (step.conditions.low_space || !crowded)) return;
  // A transaction needs new pages before it releases the old ones.
  if (step.conditions.low_space) step.bytes = step.bytes / 16 + 1;
  // A transaction keeps its pages in memory, so more work takes more transactions instead of a larger one.
  constexpr int kCrowdedSteps = 4;
  const auto merge = [step](WriteTxn& txn) { return txn.merge_runs(step); };
  if (crowded && !step.conditions.low_space)
    for (int i = 1; i < kCrowdedSteps; i++) index_writer_.index_txn(merge, nullptr);
  busy_ = true;
  index_writer_.index_txn(merge, [this](const base::Status& merged) {
    busy_ = false;
    if (merged && memtable_.job()) tick();
  });
}

void Compactor::report(EngineStatus& status) const {
  const auto list = catalog_.index()->runs();
  if (!list) return;
  status.runs = list->runs.size();
  // Merges that wait for the flushes to stop count too.
  auto later = conditions();
  later.flushing = false;
  later.idle = true;
  const auto plan = plan_merge(*list, later).value_or(MergePlan{});
  for (size_t i = 0; i < list->runs.size(); i++) {
    const Run& run = list->runs[i];
    status.run_bytes += run.bytes;
    if (run.into != 0 || (i >= plan.from && i < plan.from + plan.count)) status.merge_bytes += run.bytes;
  }
  constexpr base::Duration kBehindAfter = std::chrono::seconds(30);
  status.merges_behind =
      status.runs >= kSortedRunsMax || (crowded_since_ && env_.clock.now() - *crowded_since_ >= kBehindAfter);
}

}  // namespace cantle::store

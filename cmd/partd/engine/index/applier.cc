#include "cmd/partd/engine/index/applier.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/common/base/check.h"

namespace cantle::store {

using base::Code;
using base::ok;

namespace {

constexpr base::Duration kStreamPause = std::chrono::milliseconds(100);  // without a block: the stream has ended
constexpr base::Duration kApplyGapMax = std::chrono::seconds(10);
constexpr int kBusyAgeFactor = 6;
constexpr uint64_t kBusyMemtableBytes = uint64_t{1} << 20;
constexpr uint64_t kSlicePartRecords = 1024, kSlicePartBytes = uint64_t{512} << 10;
constexpr base::Duration kSlicePartPause = std::chrono::milliseconds(4), kSlowStep = std::chrono::milliseconds(200);

// A flush is paced while the memtable and the unapplied journal are smaller than this.
uint64_t paced_max(const EngineConfig& config) { return config.overlay_bytes / 4 * 3; }

// LMDB reuses the pages that a transaction freed only after a later commit. In a full map, no slice may fit without
// those pages, so a minimal transaction goes first.
base::Result<bool> step_in_full_map(Index& index, ApplyJob& job, uint32_t parts) {
  TRY_ASSIGN(auto txn, index.begin());
  TRY_ASSIGN(const auto meta, read_meta(*txn));
  if (meta) TRY(write_meta(*txn, *meta));
  TRY(txn->commit());
  txn.reset();
  return job.step(parts);
}

}  // namespace

void Applier::maybe_seal() {
  if (health_.failed() || memtable_.overlay().sealed() || (memtable_.pending().empty() && !tails_.rows_due())) return;
  const bool full = memtable_.pending().empty() || memtable_.active_bytes() >= env_.config.overlay_bytes / 2 ||
                    memtable_.backlog() >= backlog_max() / 2 || has_many_new_locks();
  // Under load each round is at least as long as the one before took: larger halves rewrite fewer pages for a record.
  const auto now = env_.clock.now();
  // Under heavy writes, each flush rewrites the same pages and the rows of every partition and client. So it waits
  // longer, but starts while the memtable has enough room for it to be paced. Large values count only in the backlog.
  const bool busy = writes_continue() && memtable_.active_bytes() >= kBusyMemtableBytes &&
                    memtable_.active_bytes() < paced_max(env_.config) / 2 &&
                    memtable_.backlog() < env_.config.overlay_bytes / 2 && !health_.wants_space();
  const bool old = now - memtable_.active_since() >= env_.config.overlay_age * (busy ? kBusyAgeFactor : 1) &&
                   now - apply_ended_ >= std::min(apply_took_, kApplyGapMax);
  const bool asked = !drains_.empty() && (drains_.front().mark > sealed_n_ || drains_.front().flushes > flushes_) &&
                     drains_.front().mark <= queue_.durable_n();
  if (full || old || asked) seal();
}

// A flush writes all new locks in one transaction, and holds two more copies of them meanwhile.
bool Applier::has_many_new_locks() const {
  return catalog_.txn_entries().unindexed_lock_bytes() >= env_.config.overlay_bytes / 4;
}

bool Applier::writes_continue() const { return env_.clock.now() - queue_.last_block() < kStreamPause; }

// While there is room, slices are spread out: the journal's syncs go first. What a stream has left behind is worked
// off as soon as it pauses.
bool Applier::may_pause() const {
  const bool room = memtable_.overlay_bytes() < paced_max(env_.config) && memtable_.backlog() < backlog_max() / 2 &&
                    !has_many_new_locks();
  return drains_.empty() && !health_.closing() && !health_.low_space() && room &&
         ((journal_.streaming() && writes_continue()) || memtable_.backlog() < paced_max(env_.config));
}

// A sync of the journal waits for the pages that the index is writing. While clients wait for such syncs, a slice is
// therefore committed in several parts, unless each commit is slow.
uint32_t Applier::slice_parts() const {
  if (!may_pause() || !writes_continue() || journal_.streaming() || step_took_ > kSlowStep) return 1;
  const auto parts = std::min(env_.config.slice_records / kSlicePartRecords, env_.config.slice_bytes / kSlicePartBytes);
  return std::max(static_cast<uint32_t>(parts), 1U);
}

// On a full disk, a write must free the row that it replaces at once, which a write to a run does not.
RunUse Applier::run_use() const {
  if (health_.wants_space() || health_.index_full()) return RunUse::none;
  if (env_.config.runs_from == 0) return RunUse::all;
  return health_.index_space().file_bytes >= env_.config.runs_from ? RunUse::scattered : RunUse::none;
}

// A tombstone in the tree frees no page if the value was small, and can be larger than a row that it replaces in a run.
// Packing continues for a while, so that the rest of a mass delete does not fill the index again.
void Applier::begin_job() {
  constexpr base::Duration kPackFor = std::chrono::minutes(1);
  const auto now = env_.clock.now();
  if (health_.wants_space() || health_.index_full()) pack_tombstones_until_ = now + kPackFor;
  memtable_.begin_job(run_use(), now < pack_tombstones_until_);
}

void Applier::seal() {
  sealed_n_ = queue_.durable_n();
  apply_began_ = env_.clock.now();
  tails_.gather_rows();
  begin_job();
  job_records_ = 0;
  parts_left_ = 0;
  step_took_ = {};
  run_apply();
}

void Applier::run_apply() {
  CHECK(memtable_.job() && !job_running_);
  index_writer_.close_group();
  job_running_ = true;
  job_waits_ = false;
  const uint32_t parts = slice_parts();
  parts_left_ = (parts_left_ == 0 ? parts : std::min(parts_left_, parts)) - 1;
  auto result = std::make_shared<base::Result<bool>>(false);
  const auto full_index = health_.index_full() && health_.map_full() ? catalog_.index() : nullptr;
  env_.executor.run(
      Lane::apply,
      [job = memtable_.job(), result, parts, full_index] {
        *result = full_index ? step_in_full_map(*full_index, *job, parts) : job->step(parts);
      },
      env_.lifetime.guard([this, result, began = env_.clock.now()] {
        step_took_ = env_.clock.now() - began;
        applied_step(*result);
      }));
}

void Applier::resume() {
  parts_left_ = slice_parts();  // each tick allows a whole slice
  if (memtable_.job() && job_waits_ && !job_running_) run_apply();
}

void Applier::applied_step(const base::Result<bool>& result) {
  job_running_ = false;
  if (health_.failed()) return;
  if (!result && result.error().code == Code::corrupt) return superblock_.fail_damaged(result.error());
  if (!result && result.error().code != Code::no_space) return health_.fail(result.error());
  for (const auto& change : memtable_.job()->take_expiries()) catalog_.expiries().apply(change);
  health_.set_index_full(!result);
  if (health_.index_full()) {  // the overlay keeps what it has; the tick tries again
    job_waits_ = true;
    memtable_.job()->shrink_slices();
    health_.set_read_only();
    return check_drains();
  }
  applied_records_ += memtable_.job()->records() - job_records_;
  job_records_ = memtable_.job()->records();
  if (*result) {
    // The loop's readers must see the last commit before the overlay lets go of what it holds, and views handed out in
    // this turn must stay: so at its end.
    env_.executor.defer(env_.lifetime.guard([this] { finish_apply(); }));
    return;
  }
  job_waits_ = may_pause();
  if (!job_waits_) return run_apply();
  if (parts_left_ == 0) return;
  env_.executor.after(kSlicePartPause, env_.lifetime.guard([this] {
    if (parts_left_ != 0 && job_waits_ && !health_.index_full() && !health_.failed()) run_apply();
  }));
}

void Applier::finish_apply() {
  readers_.end_turn();
  apply_ended_ = env_.clock.now();
  apply_took_ = apply_ended_ - apply_began_;
  health_.check_space(true);  // the job no longer counts as backlog, so the space that it took must be known
  release_half();
  maybe_seal();
  check_drains();
}

base::Status Applier::apply_now() {
  memtable_.overlay().settle();
  if (memtable_.pending().empty() && memtable_.overlay().active()->empty()) return ok();
  sealed_n_ = queue_.durable_n();
  tails_.gather_rows();
  begin_job();
  for (bool last = false; !last;) {
    TRY_ASSIGN(last, memtable_.job()->step());
    for (const auto& change : memtable_.job()->take_expiries()) catalog_.expiries().apply(change);
  }
  release_half();
  return ok();
}

void Applier::release_half() {
  applied_n_ = sealed_n_;
  flushes_++;
  catalog_.job_applied(*memtable_.job());
  memtable_.end_job();
  tails_.let_in_waiting();
}

bool Applier::has_unapplied(const model::PartitionId& partition) const {
  return memtable_.pending().points.contains(partition) ||
         (memtable_.job() && memtable_.job()->pending().points.contains(partition));
}

void Applier::drain(Done done, bool or_full) {
  const uint64_t flushes = flushes_ + (memtable_.job() ? 1 : 0) + (memtable_.pending().empty() ? 0 : 1);
  drains_.push_back({queue_.added_n(), flushes, std::move(done), or_full});
  env_.executor.defer(env_.lifetime.guard([this] {
    maybe_seal();
    check_drains();
    if (memtable_.job() && job_waits_ && !health_.index_full()) run_apply();
  }));
}

void Applier::end_stalled_drains() {
  // A split or merge needs the rows of its replicas until it is in the index.
  if (!health_.index_full() || !memtable_.job() || !memtable_.job()->pending().reshapes.empty() ||
      !memtable_.pending().reshapes.empty())
    return;
  std::vector<Done> ended;
  for (auto& d : drains_)
    if (d.or_full && d.done && d.mark <= queue_.durable_n()) ended.push_back(std::exchange(d.done, nullptr));
  for (const auto& done : ended) done(ok());
}

void Applier::check_drains() {
  end_stalled_drains();
  while (!drains_.empty() && !health_.failed()) {
    // Blocks without records or rows need no apply: then being durable is enough.
    const bool applied = applied_n_ >= drains_.front().mark && flushes_ >= drains_.front().flushes;
    const bool nothing_left =
        queue_.durable_n() >= drains_.front().mark && !memtable_.overlay().sealed() && memtable_.pending().empty();
    if (!applied && !nothing_left) return;
    const auto done = std::move(drains_.front().done);
    drains_.pop_front();
    if (done) done(ok());
  }
}

}  // namespace cantle::store

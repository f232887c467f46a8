#include "cmd/partd/health/timed_executor.h"

#include <algorithm>

namespace cantle::partd {
namespace {

base::Status write_sync_test(store::Disk& disk) {
  TRY_ASSIGN(const auto file, disk.open("sync-test", store::OpenMode::create));
  TRY(file->write(0, "\n"));
  return file->sync();
}

}  // namespace

void TimedExecutor::run(store::Lane lane, Fn task, Fn done) {
  if (lane == store::Lane::journal) return run_timed(std::move(task), std::move(done), false);
  inner_->run(lane, std::move(task), std::move(done));
}

// A loop timer wakes no other thread. Delays seldom overlap, so there is only one.
void TimedExecutor::after(base::Duration delay, Fn fn) {
  if (delayed_) return inner_->after(delay, std::move(fn));
  delayed_ = std::move(fn);
  timer_.start(delay);
}

void TimedExecutor::measure() {
  collect();
  // Only the time matters. The journal reports a disk that is full or failing.
  if (speed_.wants_test_sync(host_.loop().now()))
    run_timed([disk = &host_.disk()] { (void)write_sync_test(*disk); }, nullptr, true);
}

void TimedExecutor::run_timed(Fn task, Fn done, bool test) {
  const auto sync = std::make_shared<Sync>();
  sync->queued = host_.thread_now().value_or(host_.loop().now());
  sync->test = test;
  if (syncs_.empty()) speed_.sync_started(sync->queued, test);
  syncs_.push_back(sync);
  auto timed = [machine = &host_, sync, work = std::move(task)] {
    work();
    if (const auto now = machine->thread_now()) sync->ended_ns = now->since_boot.count();
  };
  auto finished = lifetime_.guard([this, sync, then = std::move(done)] {
    if (sync->ended_ns == 0) sync->ended_ns = host_.loop().now().since_boot.count();
    collect();
    if (then) then();
  });
  if (!rounds_.in_sync_step()) return inner_->run(store::Lane::journal, std::move(timed), std::move(finished));
  awaited_syncs_++;
  inner_->run_and_wait(store::Lane::journal, std::move(timed), std::move(finished), kSyncWaitMax);
  host_.loop().refresh_now();
}

void TimedExecutor::collect() {
  while (!syncs_.empty() && syncs_.front()->ended_ns != 0) {
    const base::Instant ended{base::Duration(syncs_.front()->ended_ns.load())};
    speed_.sync_finished(ended);
    rounds_.sync_finished(ended - syncs_.front()->queued);
    syncs_.pop_front();
    if (!syncs_.empty()) speed_.sync_started(std::max(ended, syncs_.front()->queued), syncs_.front()->test);
  }
}

}  // namespace cantle::partd

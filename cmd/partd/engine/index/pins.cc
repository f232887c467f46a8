#include "cmd/partd/engine/index/pins.h"

#include <deque>
#include <map>
#include <set>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "lib/store/index/scan.h"

namespace cantle::store {

using base::Code;

namespace {

struct PinnedRead {
  std::function<void()> prepare, task, done;
};
using PinnedReads = std::deque<PinnedRead>;

// Runs the reads one after another. The running one is at the front, and owns the queue.
void run_pinned_reads(Executor& executor, const base::Lifetime& lifetime, const std::shared_ptr<PinnedReads>& reads) {
  std::exchange(reads->front().prepare, nullptr)();
  executor.run(Lane::read, std::move(reads->front().task), lifetime.guard([&executor, &lifetime, reads] {
    const auto done = std::move(reads->front().done);
    reads->pop_front();
    if (!reads->empty()) run_pinned_reads(executor, lifetime, reads);
    done();
  }));
}

}  // namespace

// One snapshot of the index and the overlay, for all pins that were taken together.
struct PinnedIndex {
  std::shared_ptr<Index> index;
  std::unique_ptr<Reader> reader;
  std::weak_ptr<PinnedReads> reads;  // the reader serves one thread at a time
  OverlaySnapshot overlay;
  uint64_t moment = 0;

  ~PinnedIndex() {
    if (reader) reader->reset();
  }
};

struct Pin::State {
  std::shared_ptr<PinnedIndex> shared;
  std::vector<Part> parts;
  std::map<model::ExtentId, std::shared_ptr<const TombstoneRuns::Ranges>> runs;
  model::Interval interval;
  model::Lsn at;
};

model::Lsn Pin::at() const { return state_->at; }

const model::Interval& Pin::interval() const { return state_->interval; }

const std::vector<Part>& Pin::parts() const { return state_->parts; }

uint64_t Pin::moment() const { return state_->shared->moment; }

// Durable blocks go into the index first, if there is room, so that little of the memtable has to be kept.
void Pins::pin(const model::PartitionId& partition, std::function<void(base::Result<Pin>)> done) {
  const auto take = [this, partition, done = std::move(done)](base::Status drained) {
    if (!drained) return done(base::fail(std::move(drained).error()));
    done(pin_together({partition}).transform([](const std::vector<Pin>& pins) { return pins.front(); }));
  };
  applier_.drain(take, /*or_full=*/true);
}

base::Result<std::vector<Pin>> Pins::pin_together(const std::vector<model::PartitionId>& partitions) {
  std::vector<const Log*> logs;
  for (const auto& partition : partitions) {
    TRY_ASSIGN(logs.emplace_back(), catalog_.readable(partition));
  }
  std::erase_if(open_, [](const auto& pinned) { return pinned.expired(); });
  if (open_.size() >= kPinsMax) {
    base::Error full(Code::overloaded,
                     "too many snapshots open on this server (limit " + std::to_string(kPinsMax) + "); retry later");
    full.retry_after_ms = kPinRetryMs;
    return base::fail(full);
  }
  auto shared = std::make_shared<PinnedIndex>();
  open_.push_back(shared);
  shared->index = catalog_.index();
  shared->reader = catalog_.index()->reader();
  TRY(shared->reader->renew());
  shared->overlay = memtable_.overlay().snapshot();
  shared->moment = memtable_.range_counts().now();
  std::vector<Pin> pins;
  for (const auto* log : logs) {
    Pin::State state{shared, log->row().parts, {}, log->row().interval, log->seen()};
    for (const auto& part : state.parts) state.runs[part.extent] = memtable_.tombstone_runs().view(part.extent);
    pins.push_back(Pin(std::make_shared<Pin::State>(std::move(state))));
  }
  return pins;
}

void Pins::report(EngineStatus& status) const {
  status.scanned_rows += scanned_rows_;
  if (open_.empty()) return;
  std::set<const Half*> counted{memtable_.overlay().active().get(), memtable_.overlay().sealed().get()};
  for (const auto& each : open_) {
    const auto pinned = each.lock();
    if (!pinned) continue;
    status.pins++;
    for (const auto& half : {pinned->overlay.active, pinned->overlay.sealed})
      if (half && counted.insert(half.get()).second) status.pinned_bytes += half->bytes();
  }
}

void Pins::scan_async(const Pin& pin, const ScanRange& range, std::function<void(base::Result<ScanRows>)> done) {
  struct Work {
    std::shared_ptr<Pin::State> state;
    ScanPlan plan;
    base::Result<ScanRows> rows = ScanRows{};
  };
  auto work = std::make_shared<Work>();
  work->state = pin.state_;
  // The plan is made when the page's turn comes, so it takes no memory while it waits.
  auto prepare = [work, range] {
    work->plan = plan_scan(work->state->parts, range);
    skip_tombstones(work->plan, [&](model::ExtentId extent) { return work->state->runs.at(extent); });
    collect(work->plan, work->state->shared->overlay);
  };
  auto task = [work] {
    auto end = merge(*work->state->shared->reader, work->plan, [&](std::string_view key, const Found& f) {
      work->rows->rows.push_back(
          {std::string(key), {f.deleted, f.version, std::string(f.value), f.flags, f.expires_ms}});
      return true;
    });
    if (end)
      work->rows->end = std::move(*end);
    else
      work->rows = base::fail(std::move(end).error());
  };
  auto finish = [this, work, done] {
    if (work->rows) scanned_rows_ += work->rows->end.examined;
    if (work->rows) work->rows->end.at = work->state->at;
    work->plan = {};
    work->state.reset();
    done(std::move(work->rows));
  };
  auto& shared = *pin.state_->shared;
  auto reads = shared.reads.lock();
  if (!reads) shared.reads = reads = std::make_shared<PinnedReads>();
  reads->push_back({std::move(prepare), std::move(task), std::move(finish)});
  if (reads->size() == 1) run_pinned_reads(env_.executor, env_.lifetime, reads);
}

}  // namespace cantle::store

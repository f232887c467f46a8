#include "cmd/partd/engine/index/pins.h"

#include <algorithm>
#include <deque>
#include <set>
#include <utility>

#include "lib/store/index/scan.h"

namespace cantle::store {

using base::Code;

namespace {

// The overlay's rows that a page of `range` can reach in `interval`, in the order of the scan.
OverlayRows rows_in(const OverlayRows& all, const model::Interval& interval, const ScanRange& range) {
  const auto at = [&](const std::string& key) {
    return std::lower_bound(all.entries.begin(), all.entries.end(), key,
                            [](const Entry* e, const std::string& k) { return e->key() < k; });
  };
  const auto begin = at(interval.begin), end = interval.end.empty() ? all.entries.end() : at(interval.end);
  constexpr std::ptrdiff_t kSkippedRowsMax = 16384;  // deleted or outside the box; more make the page short
  const auto count = std::min<std::ptrdiff_t>(end - begin, range.records_max + kSkippedRowsMax);
  OverlayRows rows;
  rows.entries.assign(range.reverse ? end - count : begin, range.reverse ? end : begin + count);
  if (range.reverse) std::reverse(rows.entries.begin(), rows.entries.end());
  if (count < end - begin) rows.bound = std::string(rows.entries.back()->key());
  return rows;
}

struct PinnedRead {
  std::function<void()> task, done;
};
using PinnedReads = std::deque<PinnedRead>;

// Runs the reads one after another. The running one is at the front, and owns the queue.
void run_pinned_reads(Executor& executor, const base::Lifetime& lifetime, const std::shared_ptr<PinnedReads>& reads) {
  executor.run(Lane::read, std::move(reads->front().task), lifetime.guard([&executor, &lifetime, reads] {
    const auto done = std::move(reads->front().done);
    reads->pop_front();
    if (!reads->empty()) run_pinned_reads(executor, lifetime, reads);
    done();
  }));
}

}  // namespace

// One snapshot of the index, for all pins that were taken together.
struct PinnedIndex {
  std::shared_ptr<Index> index;
  std::unique_ptr<Reader> reader;
  std::weak_ptr<PinnedReads> reads;  // the reader serves one thread at a time
  std::set<std::shared_ptr<Half>> held;
  uint64_t row_bytes = 0;  // of the pins' lists of entries

  ~PinnedIndex() {
    if (reader) reader->reset();
  }
};

// What is in the snapshot of the index, and what the overlay held besides, in key order. Both are never changed: the
// entries stay where they are as long as their halves are kept.
struct Engine::Pin::State {
  std::shared_ptr<PinnedIndex> shared;
  std::vector<Part> parts;
  std::vector<OverlayRows> overlay;  // one a part
  model::Interval interval;
  model::Lsn at;
};

model::Lsn Engine::Pin::at() const { return state_->at; }

const model::Interval& Engine::Pin::interval() const { return state_->interval; }

base::Result<Engine::Pin> Pins::pin_now(const model::PartitionId& partition) {
  TRY_ASSIGN(const auto pins, pin_together({partition}));
  return pins.front();
}

base::Result<std::vector<Engine::Pin>> Pins::pin_together(const std::vector<model::PartitionId>& partitions) {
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
  ScanRange all;
  all.tombstones = true;
  all.records_max = UINT32_MAX;
  all.bytes_max = SIZE_MAX;
  std::vector<Engine::Pin> pins;
  for (const auto* log : logs) {
    auto plan = plan_scan(log->row().parts, all);
    collect(plan, memtable_.overlay());
    shared->held.insert(plan.held.begin(), plan.held.end());
    for (const auto& rows : plan.overlay) shared->row_bytes += rows.entries.capacity() * sizeof(void*);
    pins.push_back(Engine::Pin(std::make_shared<Engine::Pin::State>(
        Engine::Pin::State{shared, std::move(plan.parts), std::move(plan.overlay), log->row().interval, log->seen()})));
  }
  return pins;
}

void Pins::report(EngineStatus& status) const {
  if (open_.empty()) return;
  std::set<const Half*> counted{memtable_.overlay().active().get(), memtable_.overlay().sealed().get()};
  for (const auto& each : open_) {
    const auto pinned = each.lock();
    if (!pinned) continue;
    status.pins++;
    status.pinned_bytes += pinned->row_bytes;
    for (const auto& half : pinned->held)
      if (counted.insert(half.get()).second) status.pinned_bytes += half->bytes();
  }
}

void Pins::scan_pin(const Engine::Pin& pin, const ScanRange& range,
                    std::function<void(base::Result<Engine::ScanRows>)> done) {
  struct Work {
    std::shared_ptr<Engine::Pin::State> state;
    base::Result<Engine::ScanRows> rows = Engine::ScanRows{};
  };
  auto work = std::make_shared<Work>();
  work->state = pin.state_;
  // The plan is made on the read thread, so a page takes no memory while it waits.
  auto task = [work, range] {
    const auto& state = *work->state;
    auto plan = plan_scan(state.parts, range);
    for (const auto& part : plan.parts) {
      const auto whole = std::find_if(state.parts.begin(), state.parts.end(),
                                      [&](const Part& p) { return p.interval.contains(part.interval.begin); });
      const auto& rows = state.overlay[static_cast<size_t>(whole - state.parts.begin())];
      plan.overlay.push_back(rows_in(rows, part.interval, plan.range));
    }
    auto end = merge(*state.shared->reader, plan, [&](std::string_view key, const Found& f) {
      work->rows->rows.push_back(
          {std::string(key), {f.deleted, f.version, std::string(f.value), f.flags, f.expires_ms}});
      return true;
    });
    if (end)
      work->rows->end = std::move(*end);
    else
      work->rows = base::fail(std::move(end).error());
  };
  auto finish = [work, done] {
    if (work->rows) work->rows->end.at = work->state->at;
    work->state.reset();
    done(std::move(work->rows));
  };
  auto& shared = *pin.state_->shared;
  auto reads = shared.reads.lock();
  if (!reads) shared.reads = reads = std::make_shared<PinnedReads>();
  reads->push_back({std::move(task), std::move(finish)});
  if (reads->size() == 1) run_pinned_reads(env_.executor, env_.lifetime, reads);
}

}  // namespace cantle::store

#include "lib/client/watch/start_gate.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "lib/common/io/loop.h"

namespace cantle::client {

namespace {
constexpr base::Duration kStartGateSweep = std::chrono::milliseconds(50);
}  // namespace

bool StartGate::Starting::blocks(const Ranges& written) const {
  return std::ranges::any_of(written, [this](const Range& range) {
    const auto overlaps = [&range](const model::Interval& keys) { return !keys.intersect(range.keys).empty(); };
    return range.table == table && std::ranges::any_of(unstarted, overlaps);
  });
}

uint64_t StartGate::add(std::string table) {
  watches_.emplace(++last_, Starting{std::move(table), {model::Interval{}}});
  return last_;
}

void StartGate::update(uint64_t watch, std::vector<model::Interval> unstarted) {
  auto& entry = watches_.at(watch);
  auto writes = std::exchange(entry.writes, {});
  entry.unstarted = std::move(unstarted);
  if (entry.unstarted.empty()) watches_.erase(watch);
  const auto alive = lifetime_.token();
  for (auto& write : writes)
    if (alive) pass(watch, std::move(write.ranges), write.deadline, std::move(write.resume));
}

// Every write goes from newer watches to older ones, so it cannot overtake an earlier write that waits further on.
void StartGate::pass(uint64_t last_watch, Ranges written, base::Instant deadline, Resume resume) {
  const auto blocker = std::find_if(std::make_reverse_iterator(watches_.upper_bound(last_watch)), watches_.rend(),
                                    [&](const auto& entry) { return entry.second.blocks(written); });
  if (blocker == watches_.rend()) return resume(base::ok());
  blocker->second.writes.push_back({std::move(written), deadline, std::move(resume)});
  if (!expiry_.active()) expiry_.start(kStartGateSweep);
}

void StartGate::expire() {
  const auto is_late = [now = loop_.now()](const Write& write) { return now >= write.deadline; };
  std::vector<std::pair<Resume, std::string>> late;  // with the table of the watch
  bool waiting = false;
  for (auto& [number, watch] : watches_) {
    for (auto& write : watch.writes)
      if (is_late(write)) late.emplace_back(std::move(write.resume), watch.table);
    std::erase_if(watch.writes, is_late);
    waiting = waiting || !watch.writes.empty();
  }
  if (waiting) expiry_.start(kStartGateSweep);
  const auto alive = lifetime_.token();
  for (const auto& [resume, table] : late)
    if (alive)
      resume(base::fail(base::Code::unavailable,
                        "the write timed out waiting for this client's new watch of table " + table + " to start"));
}

}  // namespace cantle::client

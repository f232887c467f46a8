#include "cmd/respgate/server/executor.h"

#include <algorithm>

#include "cmd/respgate/server/plain_request.h"
#include "cmd/respgate/server/transaction.h"
#include "cmd/respgate/txn/prefetch.h"
#include "lib/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr int kDeadlineLossDivisor = 10;
constexpr int kQueueGraceDivisor = 4;

bool only_overwrites(const Unit* unit) {
  return !unit->exec && !unit->steps[0].ready && is_blind_write(*unit->steps[0].command, unit->steps[0].args);
}

// Whether all units are plain reads of one collection or other key that is costly to load.
bool read_one_key(const std::vector<Unit*>& units) {
  return std::ranges::all_of(units, [&](const Unit* unit) {
    if (unit->exec || may_write(*unit) || unit->steps[0].ready) return false;
    const auto& step = unit->steps[0];
    return step.command->keys.last == 1 && step.command->name != "get" && step.args[1] == units[0]->steps[0].args[1];
  });
}

}  // namespace

void Executor::submit(const Table& table, std::vector<Unit*> units, std::function<void()> done) {
  trim_to_group(units);
  const auto deadline = table.client().loop().now() + table.timeout();
  if (const Key plain{&table.client(), units.size() == 1 ? plain_request_key(table, *units[0]) : ""};
      !plain.second.empty() && !(may_write(*units[0]) && holders_.contains(plain)))
    return send_plain_request(table, plain.second, *units[0], [this, table, plain, unit = units[0], deadline, done] {
      if (unit->wrote && on_written) on_written(plain.second);
      unit->finished ? done() : start(table, {unit}, deadline, done);
    });
  if (read_one_key(units)) return batch_read({table, std::move(units), {}, deadline, std::move(done)});
  std::vector<Key> keys;
  for (const auto* unit : units)
    if (may_write(*unit))
      for (auto& key : declared_keys(*unit, true)) keys.emplace_back(&table.client(), std::move(key));
  const auto held = std::ranges::find_if(keys, [this](const Key& key) { return holders_.contains(key); });
  const bool wait = held != keys.end();
  // A blind write cannot be aborted, so nothing needs to wait for it.
  if (!wait && (keys.empty() || std::ranges::all_of(units, only_overwrites)))
    return start(table, units, deadline, done);
  const auto queue = wait ? holders_[*held] : std::make_shared<Queue>();
  queue->waiting.push_back({table, std::move(units), std::move(keys), deadline, std::move(done)});
  if (!wait) run_next(queue);
}

void Executor::batch_read(Job job) {
  if (reads_.empty())
    job.table.client().loop().defer(lifetime_.guard([this] {
      open_reads_.clear();
      for (const auto& batch : std::exchange(reads_, {}))
        start(batch->jobs[0].table, batch->units, batch->jobs[0].deadline, [batch] {
          for (const auto& finished : batch->jobs) finished.done();
        });
    }));
  auto& batch = open_reads_[{&job.table.client(), job.units[0]->steps[0].args[1]}];
  if (!batch || batch->units.size() + job.units.size() > kUnitsPerTransaction)
    batch = reads_.emplace_back(std::make_shared<ReadBatch>());
  batch->units.insert(batch->units.end(), job.units.begin(), job.units.end());
  batch->jobs.push_back(std::move(job));
}

void Executor::run_next(const std::shared_ptr<Queue>& queue) {
  for (const auto& job : std::exchange(queue->running, {}))
    for (const auto& key : job.keys)
      if (const auto held = holders_.find(key); held != holders_.end() && held->second == queue) holders_.erase(held);
  auto& waiting = queue->waiting;
  if (waiting.empty()) return;

  const auto table = waiting.front().table;
  auto& loop = table.client().loop();
  // The previous transaction may have used up the time because of an unrelated key.
  const auto grace = table.timeout() / kQueueGraceDivisor;
  const auto deadline = std::clamp(loop.now() + grace, waiting.front().deadline, waiting.front().deadline + grace);
  // The oldest job's deadline applies, so another joins only if it loses little time.
  std::vector<Unit*> units;
  do {
    const auto& job = queue->running.emplace_back(std::move(waiting.front()));
    waiting.pop_front();
    units.insert(units.end(), job.units.begin(), job.units.end());
    for (const auto& key : job.keys) holders_.emplace(key, queue);
  } while (!waiting.empty() && units.size() + waiting.front().units.size() <= kUnitsPerTransaction &&
           waiting.front().deadline - deadline < table.timeout() / kDeadlineLossDivisor);
  start(table, units, deadline, [this, queue, &loop] {
    for (auto& job : queue->running) std::exchange(job.done, nullptr)();
    loop.defer(lifetime_.guard([this, queue] { run_next(queue); }));
  });
}

void Executor::start(const Table& table, const std::vector<Unit*>& units, base::Instant deadline,
                     const std::function<void()>& done) {
  struct Run {
    Table served;
    std::vector<Unit*> group;
    base::Instant end;
    std::function<void()> finished;
    std::vector<std::string> written{};
  };
  const auto run = std::make_shared<Run>(Run{table, units, deadline, done});
  const auto started = fibers_.start(
      [this, &state = *run](Fiber& fiber) {
        ClusterStore store(state.served, fiber, resources, state.end);
        state.written = run_transaction(store, std::move(state.group));
      },
      [this, run] {
        // First, so that blocked clients are served before the writer's next command.
        if (on_written) std::ranges::for_each(run->written, std::ref(on_written));
        run->finished();
      });
  if (started) return;
  for (auto* unit : units) fail_unit(*unit, resp_error(started.error(), false).text);
  done();
}

}  // namespace cantle::respgate

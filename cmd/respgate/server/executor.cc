#include "cmd/respgate/server/executor.h"

#include <algorithm>

#include "cmd/respgate/server/transaction.h"
#include "lib/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr int kDeadlineLossDivisor = 10;

bool is_blind_write(const Unit* unit) {
  return unit->name == "mset" || unit->name == "setex" || (unit->name == "set" && unit->steps[0].args.size() == 3);
}

}  // namespace

void Executor::submit(const Table& table, std::vector<Unit*> units, std::function<void()> done) {
  const auto deadline = table.client().loop().now() + table.timeout();
  std::vector<Key> keys;
  for (const auto* unit : units)
    for (const auto& step : unit->steps)
      if (!step.ready && !step.command->has(Command::read))
        for (const auto at : step.command->key_positions(step.args)) keys.emplace_back(&table.client(), step.args[at]);
  const auto held = std::ranges::find_if(keys, [this](const Key& key) { return holders_.contains(key); });
  const bool wait = held != keys.end();
  // A blind write cannot be aborted, so nothing needs to wait for it.
  if (!wait && (keys.empty() || std::ranges::all_of(units, is_blind_write)))
    return run_transaction(table, std::move(units), deadline, std::move(done));
  const auto queue = wait ? holders_[*held] : std::make_shared<Queue>();
  queue->waiting.push_back({table, std::move(units), std::move(keys), deadline, std::move(done)});
  if (!wait) run_next(queue);
}

void Executor::run_next(const std::shared_ptr<Queue>& queue) {
  for (const auto& job : std::exchange(queue->running, {}))
    for (const auto& key : job.keys)
      if (const auto held = holders_.find(key); held != holders_.end() && held->second == queue) holders_.erase(held);
  auto& waiting = queue->waiting;
  if (waiting.empty()) return;

  // The oldest job's deadline applies, so another joins only if it loses little time.
  const auto table = waiting.front().table;
  const auto deadline = waiting.front().deadline;
  std::vector<Unit*> units;
  do {
    const auto& job = queue->running.emplace_back(std::move(waiting.front()));
    waiting.pop_front();
    units.insert(units.end(), job.units.begin(), job.units.end());
    for (const auto& key : job.keys) holders_.emplace(key, queue);
  } while (!waiting.empty() && units.size() + waiting.front().units.size() <= kUnitsPerTransaction &&
           waiting.front().deadline - deadline < table.timeout() / kDeadlineLossDivisor);
  run_transaction(table, std::move(units), deadline, [this, queue, &loop = table.client().loop()] {
    for (auto& job : queue->running) std::exchange(job.done, nullptr)();
    loop.defer(lifetime_.guard([this, queue] { run_next(queue); }));
  });
}

}  // namespace cantle::respgate

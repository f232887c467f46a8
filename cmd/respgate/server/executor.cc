#include "cmd/respgate/server/executor.h"

#include "cmd/respgate/server/transaction.h"
#include "lib/io/loop.h"

namespace cantle::respgate {

namespace {

// Null if there is none.
const std::string* first_written_key(const std::vector<Unit*>& units) {
  for (const auto* unit : units) {
    for (const auto& step : unit->steps) {
      if (step.ready || step.command->has(Command::read)) continue;
      const auto positions = step.command->key_positions(step.args);
      if (!positions.empty()) return &step.args[positions[0]];
    }
  }
  return nullptr;
}

bool is_plain_set(const std::vector<Unit*>& units) {
  return units.size() == 1 && !units[0]->exec && units[0]->name == "set" && units[0]->steps[0].args.size() == 3;
}

}  // namespace

void Executor::submit(const Table& table, std::vector<Unit*> units, std::function<void()> done) {
  const auto deadline = table.client().loop().now() + table.timeout();
  const auto* key = first_written_key(units);
  // A plain SET cannot be aborted, so it waits only to avoid aborting others.
  if (key == nullptr || (is_plain_set(units) && !queues_.contains({&table.client(), *key})))
    return run_transaction(table, std::move(units), deadline, std::move(done));
  const auto [queue, idle] = queues_.try_emplace({&table.client(), *key});
  queue->second.push_back({table, std::move(units), deadline, std::move(done)});
  if (idle) run_next(queue);
}

void Executor::run_next(Queues::iterator queue) {
  auto& waiting = queue->second;
  if (waiting.empty()) {
    queues_.erase(queue);
    return;
  }
  // The oldest job's deadline applies, so a job joins only if it loses little time.
  const auto table = waiting.front().table;
  const auto deadline = waiting.front().deadline;
  std::vector<Unit*> units;
  std::vector<std::function<void()>> callbacks;
  do {
    auto& job = waiting.front();
    units.insert(units.end(), job.units.begin(), job.units.end());
    callbacks.push_back(std::move(job.done));
    waiting.pop_front();
  } while (!waiting.empty() && units.size() + waiting.front().units.size() <= kUnitsPerTransaction &&
           waiting.front().deadline - deadline < table.timeout() / 10);
  run_transaction(table, std::move(units), deadline,
                  [this, queue, &loop = table.client().loop(), callbacks = std::move(callbacks)] {
                    for (const auto& done : callbacks) done();
                    loop.defer([this, queue, alive = std::weak_ptr(alive_)] {
                      if (!alive.expired()) run_next(queue);
                    });
                  });
}

}  // namespace cantle::respgate

#include "cmd/partd/change_batcher.h"

#include <algorithm>
#include <utility>

#include "lib/common/io/loop.h"

namespace cantle::partd {

ChangeBatcher::ChangeBatcher(io::Loop& loop, Submit submit)
    : loop_(loop), submit_(std::move(submit)), timer_(loop, [this] { submit_due(); }) {}

void ChangeBatcher::add(const std::string& table, const model::AssignmentId& replica, model::Operation operation,
                        bool more) {
  Batch& batch = batches_[table];
  if (batch.in_flight.contains(replica)) return;
  if (batch.queued.empty() || !more) {
    batch.due = more ? loop_.now() + kWait : loop_.now();
    timer_.start({});
  }
  batch.queued.insert_or_assign(replica, std::move(operation));
}

void ChangeBatcher::submit_due() {
  std::erase_if(batches_, [](const auto& b) { return b.second.queued.empty() && b.second.in_flight.empty(); });
  auto wait = kWait;
  for (auto& [table, batch] : batches_) {
    if (!batch.in_flight.empty()) continue;
    if (batch.due <= loop_.now())
      submit(table, batch);
    else
      wait = std::min(wait, batch.due - loop_.now());
  }
  if (!batches_.empty()) timer_.start(wait);
}

void ChangeBatcher::submit(const std::string& table, Batch& batch) {
  std::vector<model::Operation> operations;
  while (!batch.queued.empty() && operations.size() < model::kOperationsMax) {
    auto next = batch.queued.extract(batch.queued.begin());
    batch.in_flight.insert(next.key());
    operations.push_back(std::move(next.mapped()));
  }
  submit_(table, std::move(operations), [this, table] {
    batches_[table].in_flight.clear();
    timer_.start({});
  });
}

}  // namespace cantle::partd

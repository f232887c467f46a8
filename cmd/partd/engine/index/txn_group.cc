#include "cmd/partd/engine/index/txn_group.h"

namespace cantle::store {

bool TxnGroup::add(const Task& task, size_t bytes) {
  const std::lock_guard lock(mutex_);
  if (started_ || entries_.size() >= kTasksMax || bytes_ >= kBytesMax) return false;
  bytes_ += bytes;
  entries_.push_back({task});
  return true;
}

void TxnGroup::run(Index& index) {
  {
    const std::lock_guard lock(mutex_);
    started_ = true;
  }
  auto finished = attempt(index);
  while (finished && !*finished) finished = attempt(index);
  for (auto& entry : entries_) {
    entry.task = nullptr;
    if (!finished) entry.result = base::fail(finished.error());
  }
}

base::Result<bool> TxnGroup::attempt(Index& index) {
  std::unique_ptr<WriteTxn> txn;
  for (auto& entry : entries_) {
    if (!entry.result) continue;
    if (!txn) {
      TRY_ASSIGN(txn, index.begin());
    }
    entry.result = entry.task(*txn);
    if (entry.result) continue;
    const auto& error = entry.result.error();
    if (error.code == base::Code::io_error || error.code == base::Code::corrupt) return base::fail(error);
    return false;
  }
  if (txn) TRY(txn->commit());
  return true;
}

}  // namespace cantle::store

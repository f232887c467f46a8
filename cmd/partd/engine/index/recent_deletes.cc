#include "cmd/partd/engine/index/recent_deletes.h"

#include <algorithm>

namespace cantle::store {

void RecentDeletes::add(const model::PartitionId& partition, model::Lsn lsn, std::string_view key) {
  auto& added = partitions_[partition];
  bytes_ += bytes_of(added.deletes.emplace_back(Delete{lsn, std::string(key)}));
  order_.push_back(&added);
  for (; bytes_ > kBytesMax; order_.pop_front()) {
    auto& oldest = *order_.front();
    oldest.forgotten = std::max(oldest.forgotten, oldest.deletes.front().lsn);
    bytes_ -= bytes_of(oldest.deletes.front());
    oldest.deletes.pop_front();
  }
}

std::optional<bool> RecentDeletes::any_after(const model::PartitionId& partition, model::Lsn lsn,
                                             absl::FunctionRef<bool(std::string_view)> matches) const {
  const auto found = partitions_.find(partition);
  if (found == partitions_.end()) return false;
  const auto& deletes = found->second.deletes;
  for (auto it = deletes.rbegin(); it != deletes.rend() && it->lsn > lsn; ++it)
    if (matches(it->key)) return true;
  return found->second.forgotten > lsn ? std::nullopt : std::optional(false);
}

void RecentDeletes::prune(absl::FunctionRef<bool(const model::PartitionId&)> exists) {
  if (partitions_.size() <= 2 * pruned_size_) return;
  std::erase_if(partitions_, [&](const auto& entry) { return entry.second.deletes.empty() && !exists(entry.first); });
  pruned_size_ = partitions_.size();
}

}  // namespace cantle::store

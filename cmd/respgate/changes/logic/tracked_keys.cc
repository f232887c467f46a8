#include "cmd/respgate/changes/logic/tracked_keys.h"

#include <algorithm>

#include "lib/base/bytes.h"

namespace cantle::respgate {

namespace {

constexpr size_t kChangeHashes = size_t{1} << 16, kTrackedKeyBytes = 160;

size_t change_hash(const std::string& stored) { return base::crc32c(stored) % kChangeHashes; }

}  // namespace

bool TrackedKeys::remember(uint64_t client, const std::string& stored, const std::string& name, uint64_t read_at) {
  if (!changed_at_.empty() && changed_at_[change_hash(stored)] > read_at) return false;
  const auto [entry, is_new] = keys_.try_emplace(stored, Readers{name});
  if (is_new) bytes_ += kTrackedKeyBytes + stored.size() + name.size();
  auto& clients = entry->second.clients;
  if (const auto at = std::lower_bound(clients.begin(), clients.end(), client); at == clients.end() || *at != client) {
    clients.insert(at, client);
    bytes_ += sizeof(client);
  }
  return true;
}

TrackedKeys::Readers TrackedKeys::changed(const std::string& stored) {
  changed_at_.resize(kChangeHashes);
  changed_at_[change_hash(stored)] = ++changes_;
  const auto entry = keys_.find(stored);
  return entry == keys_.end() ? Readers() : take(entry);
}

std::optional<TrackedKeys::Readers> TrackedKeys::evict() {
  if (bytes_ <= bytes_max_) return std::nullopt;
  auto next = keys_.upper_bound(evicted_);
  if (next == keys_.end()) next = keys_.begin();
  evicted_ = next->first;
  return take(next);
}

TrackedKeys::Readers TrackedKeys::take(Keys::iterator entry) {
  auto readers = std::move(entry->second);
  bytes_ -= kTrackedKeyBytes + entry->first.size() + readers.name.size() + readers.clients.size() * sizeof(uint64_t);
  keys_.erase(entry);
  return readers;
}

void TrackedKeys::clear() {
  keys_.clear();
  bytes_ = 0;
}

}  // namespace cantle::respgate

#include "cmd/respgate/changes/logic/tracked_keys.h"

#include <algorithm>

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {
constexpr size_t kChangeHashes = size_t{1} << 16, kTrackedKeyBytes = 160;
}

bool TrackedKeys::missed_change(const std::string& stored, uint64_t read_at, const KeyState& read) const {
  if (recent_.empty()) return false;
  const auto hash = base::hash128(stored).low;
  const auto& recent = recent_[hash % kChangeHashes];
  if (recent.other_position > read_at) return true;
  return recent.position > read_at && recent.hash == hash && !read.includes(recent.state);
}

bool TrackedKeys::remember(uint64_t client, const std::string& stored, const std::string& name, uint64_t read_at,
                           const KeyState& read) {
  if (missed_change(stored, read_at, read)) return false;
  const auto [entry, is_new] = keys_.try_emplace(stored, Entry{name});
  if (is_new) bytes_ += kTrackedKeyBytes + stored.size() + name.size();
  auto& readers = entry->second.readers;
  auto* at = std::ranges::lower_bound(readers, client, {}, &Reader::client);
  if (at == readers.end() || at->client != client) {
    readers.insert(at, {client, read});
    bytes_ += sizeof(Reader);
  } else if (!read.known()) {
    at->read = {};  // otherwise the first read counts, because the client may still hold its reply
  }
  return true;
}

bool TrackedKeys::has(uint64_t client, const std::string& stored) const {
  const auto entry = keys_.find(stored);
  return entry != keys_.end() && std::ranges::binary_search(entry->second.readers, client, {}, &Reader::client);
}

// Each token has its own watch, so an older change can follow a newer one.
void TrackedKeys::note_change(const std::string& stored, const KeyState& change) {
  recent_.resize(kChangeHashes);
  const auto hash = base::hash128(stored).low;
  auto& recent = recent_[hash % kChangeHashes];
  ++changes_;
  if (change.lsn == 0)
    recent.other_position = changes_;
  else if (recent.hash != hash)
    recent = {hash, changes_, change, std::max(recent.other_position, recent.position)};
  else if (change.lsn > recent.state.lsn)
    recent = {hash, changes_, change, recent.other_position};
}

TrackedKeys::Readers TrackedKeys::changed(const std::string& stored, const KeyState& change) {
  note_change(stored, change);
  const auto entry = keys_.find(stored);
  return entry == keys_.end() ? Readers() : take(entry, change);
}

std::optional<TrackedKeys::Readers> TrackedKeys::evict() {
  if (bytes_ <= bytes_max_) return std::nullopt;
  auto next = keys_.upper_bound(evicted_);
  if (next == keys_.end()) next = keys_.begin();
  evicted_ = next->first;
  return take(next, {});
}

TrackedKeys::Readers TrackedKeys::take(Keys::iterator entry, const KeyState& change) {
  auto& [name, readers] = entry->second;
  Readers told{name};
  auto* kept = readers.begin();
  for (const auto& reader : readers)
    if (reader.read.includes(change))
      *kept++ = reader;
    else
      told.clients.push_back(reader.client);
  readers.erase(kept, readers.end());
  bytes_ -= told.clients.size() * sizeof(Reader);
  if (!readers.empty()) return told;
  bytes_ -= kTrackedKeyBytes + entry->first.size() + name.size();
  keys_.erase(entry);
  return told;
}

void TrackedKeys::forget_keys() {
  keys_.clear();
  bytes_ = 0;
}

// The table may be replaced before the next watch begins, and its LSNs then start again.
void TrackedKeys::clear() {
  forget_keys();
  recent_.clear();
}

}  // namespace cantle::respgate

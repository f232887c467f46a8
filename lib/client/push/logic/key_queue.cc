#include "lib/client/push/logic/key_queue.h"

#include <algorithm>
#include <utility>

namespace cantle::client {

KeyQueue::Place KeyQueue::enter(KeyHashes keys) {
  last_id_++;
  for (const auto key : keys) writes_[key].push_back(last_id_);
  return {last_id_, std::move(keys)};
}

bool KeyQueue::first(const Place& place) const {
  return std::ranges::all_of(place.keys, [&](auto key) { return writes_.at(key).front() == place.id; });
}

bool KeyQueue::followed(const Place& place) const {
  return std::ranges::any_of(place.keys, [&](auto key) { return writes_.at(key).back() != place.id; });
}

std::set<KeyQueue::Id> KeyQueue::leave(Place& place) {
  std::set<Id> advanced;
  for (const auto key : place.keys) {
    const auto entry = writes_.find(key);
    auto& ids = entry->second;
    const bool was_first = ids.front() == place.id;
    ids.erase(std::ranges::find(ids, place.id));
    if (ids.empty())
      writes_.erase(entry);
    else if (was_first)
      advanced.insert(ids.front());
  }
  place.keys.clear();
  return advanced;
}

}  // namespace cantle::client

#include "cmd/partd/watch/feeds.h"

#include <utility>

#include "lib/common/model/map/buckets.h"
#include "lib/common/model/space/point.h"
#include "lib/common/wire/block.h"

namespace cantle::partd::watch {

size_t name_offset(const model::Metadata& map) {
  if (const auto dimensions = model::dimensions(map.keyspace); dimensions > 0)
    return model::point_code_size(dimensions);
  return map.keyspace == model::Keyspace::hash ? model::kKeyHashBytes : 0;
}

void Feed::remove_waiter(const std::string& prefix, uint64_t waiter) {
  auto& prefixes = waiters[prefix.size()];
  const auto entry = prefixes.try_emplace(prefix).first;
  entry->second.erase(waiter);
  if (entry->second.empty()) prefixes.erase(entry);
  if (prefixes.empty()) waiters.erase(prefix.size());
}

std::vector<uint64_t> Feed::waiters_for(std::string_view routing_key) const {
  const auto name = routing_key.substr(std::min(routing_key.size(), name_offset));
  std::vector<uint64_t> matching;
  for (const auto& [length, prefixes] : waiters)
    if (const auto match = prefixes.find(name.substr(0, length)); match != prefixes.end())
      matching.insert(matching.end(), match->second.begin(), match->second.end());
  return matching;
}

Feed& Feeds::open(const model::Metadata& map, const model::PartitionId& partition, const model::Interval& keys,
                  model::Lsn end, base::Instant now) {
  const auto [entry, added] = feeds_.try_emplace(partition);
  auto& feed = entry->second;
  feed.used = now;
  if (added) {
    feed.table = map.table;
    feed.keys = keys;
    feed.name_offset = name_offset(map);
  }
  if (added || feed.end != end) restart(feed, end);
  return feed;
}

Feed* Feeds::find(const model::PartitionId& partition) {
  const auto entry = feeds_.find(partition);
  return entry == feeds_.end() ? nullptr : &entry->second;
}

void Feeds::publish(const model::BlockHeader& header, std::string_view payload) {
  const auto entry = feeds_.find(header.partition);
  if (entry == feeds_.end()) return;
  auto& feed = entry->second;
  if (header.prev_lsn != feed.end) restart(feed, header.prev_lsn);
  feed.end = header.last();
  if (header.kind == model::BlockKind::data) {
    wake_matching(feed, payload);
    feed.last_record = point_of(header);
  }
  feed.blocks.push_back({header, std::string(payload)});
  bytes_ += sizeof(model::Block) + payload.size();
  while (bytes_ > bytes_max_)
    for (auto& [partition, each] : feeds_) evict(each, (each.blocks.size() + 15) / 16);
}

// For a log that does not continue where the feed ends, as after a snapshot.
void Feeds::restart(Feed& feed, model::Lsn end) {
  wake_all(feed);
  evict(feed, feed.blocks.size());
  feed.after = feed.end = end;
  feed.last_record = {};
}

void Feeds::wake_all(Feed& feed) {
  while (!feed.waiters.empty()) wake_(*feed.waiters.begin()->second.begin()->second.begin());
}

void Feeds::wake_matching(Feed& feed, std::string_view payload) {
  wire::RecordReader records(payload);
  for (model::RecordView record; !feed.waiters.empty() && records.next(record);)
    if (model::changes_record(record.op))
      for (const auto waiter : feed.waiters_for(record.key)) wake_(waiter);
}

void Feeds::evict(Feed& feed, size_t blocks) {
  for (; blocks > 0; blocks--) {
    bytes_ -= sizeof(model::Block) + feed.blocks.front().payload.size();
    feed.after = feed.blocks.front().header.last();
    feed.blocks.pop_front();
  }
}

void Feeds::check(base::Instant now, const std::function<bool(const model::PartitionId&, const Feed&)>& current) {
  for (auto entry = feeds_.begin(); entry != feeds_.end();) {
    auto& feed = entry->second;
    if (!feed.waiters.empty()) {
      feed.used = now;
      if (!current(entry->first, feed)) wake_all(feed);
    }
    const bool unused = now - feed.used > kLinger;
    if (std::exchange(feed.checked_end, feed.end) != feed.end) feed.changed = now;
    if (unused || now - feed.changed > 3 * kLinger) evict(feed, feed.blocks.size());
    entry = unused ? feeds_.erase(entry) : std::next(entry);
  }
}

}  // namespace cantle::partd::watch

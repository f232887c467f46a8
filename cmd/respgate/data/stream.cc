#include "cmd/respgate/data/stream.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/model/prefix.h"

namespace cantle::respgate {

namespace {

constexpr size_t kStreamCountersBytes = 40;

std::string packed_numbers(std::initializer_list<uint64_t> numbers) {
  std::string out;
  for (const auto number : numbers) base::put_u64_be(out, number);
  return out;
}

std::string packed_id(StreamId id) { return packed_numbers({id.ms, id.seq}); }

// Decodes a key or value of `tree`.
struct StreamItemReader {
  const Tree& tree;
  std::string_view rest;

  uint64_t number() {
    if (rest.size() < 8) tree.damaged();
    const auto value = base::get_u64_be(rest.data());
    rest.remove_prefix(8);
    return value;
  }
  int64_t signed_number() { return static_cast<int64_t>(number()); }
  StreamId id() { return {number(), number()}; }
  Stream::Group group(Stream::Name name) { return {std::string(name), id(), signed_number()}; }
  Stream::Consumer consumer(Stream::Name name) {
    Stream::Consumer out{std::string(name), signed_number()};
    if (!rest.empty()) out.active_ms = signed_number();
    return out;
  }
  Stream::Pending pending(StreamId entry) {
    Stream::Pending out{.id = entry, .delivered_ms = signed_number(), .deliveries = number()};
    out.consumer = rest;
    return out;
  }
  Stream::Fields fields() {
    Stream::Fields out;
    while (!rest.empty() || out.size() % 2 != 0) {
      const auto text = take_sized(rest);
      if (!text) tree.damaged();
      out.emplace_back(*text);
    }
    return out;
  }
};

// The keys of the second tree. All items of a group, except its own, share one prefix.
std::string stream_group_key(Stream::Name group) { return std::string("g").append(group); }

std::string group_items_prefix(Stream::Name group) {
  std::string prefix = "i";
  put_sized(prefix, group);
  return prefix;
}

std::string consumer_key(Stream::Name group, Stream::Name consumer) {
  return group_items_prefix(group).append("c").append(consumer);
}

std::string pending_prefix(Stream::Name group, std::optional<Stream::Name> consumer = {}) {
  auto prefix = group_items_prefix(group) + (consumer ? 'o' : 'p');
  if (consumer) put_sized(prefix, *consumer);
  return prefix;
}

struct StreamRanks {
  uint64_t begin = 0, end = 0;
  uint64_t size() const { return end > begin ? end - begin : 0; }
};

// `prefix` starts with a letter.
StreamRanks ranks_with_prefix(const Tree& tree, const std::string& prefix) {
  return {tree.lower_bound(prefix), tree.lower_bound(model::prefix_keys(prefix).end)};
}

// Visits the keys without their prefix, and the values.
void visit_suffixes(const Tree& tree, const std::string& prefix, StreamRanks ranks, Direction direction,
                    Visitor<std::string_view, std::string_view> visit) {
  tree.visit(ranks.begin, ranks.end, direction, [&](std::string_view key, std::string_view value) {
    if (!key.starts_with(prefix)) tree.damaged();
    return visit(key.substr(prefix.size()), value);
  });
}

// Visits the items whose keys consist of `prefix` and an ID in `range`.
void visit_stream_ids(const Tree& tree, const std::string& prefix, Stream::Range range, size_t limit, bool reverse,
                      Visitor<StreamId, std::string_view> visit) {
  const StreamRanks all{tree.lower_bound(prefix + packed_id(range.first)),
                        tree.lower_bound(prefix + packed_id(range.last) + '\0')};
  const auto count = std::min<uint64_t>(all.size(), limit);
  const auto begin = reverse ? all.end - count : all.begin;
  visit_suffixes(tree, prefix, {begin, begin + count}, reverse ? Direction::backward : Direction::forward,
                 [&](std::string_view key, std::string_view value) {
                   return visit(StreamItemReader{tree, key}.id(), value);
                 });
}

}  // namespace

std::optional<StreamId> StreamId::next() const {
  if (*this == max()) return std::nullopt;
  return seq == UINT64_MAX ? StreamId{ms + 1, 0} : StreamId{ms, seq + 1};
}

std::optional<StreamId> StreamId::previous() const {
  if (*this == StreamId{}) return std::nullopt;
  return seq == 0 ? StreamId{ms - 1, UINT64_MAX} : StreamId{ms, seq - 1};
}

std::string StreamId::text() const { return std::to_string(ms) + '-' + std::to_string(seq); }

Stream::Stream() : Collection(2) { set_counters({}); }

bool Stream::valid() const { return metadata_.size() == kStreamCountersBytes; }

Stream::Counters Stream::counters() const {
  StreamItemReader in{entry_tree(), metadata_};
  return {in.id(), in.id(), in.number()};
}

void Stream::set_counters(const Counters& updated) {
  const auto& [last, deleted, added] = updated;
  metadata_ = packed_numbers({last.ms, last.seq, deleted.ms, deleted.seq, added});
}

void Stream::append(StreamId id, std::span<const std::string> fields) {
  std::string value;
  for (const auto& text : fields) put_sized(value, text);
  entry_tree().put(packed_id(id), value);
  const auto old = counters();
  set_counters({id, old.max_deleted_id, old.entries_added + 1});
}

bool Stream::erase(StreamId id) {
  if (!entry_tree().erase(packed_id(id))) return false;
  const auto old = counters();
  set_counters({old.last_id, std::max(old.max_deleted_id, id), old.entries_added});
  return true;
}

void Stream::erase_oldest(size_t count) { entry_tree().erase_range(0, count); }

std::optional<Stream::Fields> Stream::find(StreamId id) const {
  const auto value = entry_tree().get(packed_id(id));
  if (!value) return std::nullopt;
  return StreamItemReader{entry_tree(), *value}.fields();
}

void Stream::prefetch(std::span<const StreamId> ids) const {
  std::vector<std::string> keys(ids.size());
  std::ranges::transform(ids, keys.begin(), packed_id);
  entry_tree().prefetch(std::move(keys));
}

size_t Stream::count_before(StreamId id) const { return entry_tree().lower_bound(packed_id(id)); }

StreamId Stream::id_at(size_t rank) const { return StreamItemReader{entry_tree(), entry_tree().at(rank).key}.id(); }

void Stream::each_entry(Range range, Visitor<StreamId, Fields> visit, size_t limit, bool reverse) const {
  visit_stream_ids(entry_tree(), {}, range, limit, reverse, [&](StreamId id, std::string_view value) {
    return visit(id, StreamItemReader{entry_tree(), value}.fields());
  });
}

std::vector<Stream::Group> Stream::groups() const {
  std::vector<Group> out;
  const auto prefix = stream_group_key({});
  visit_suffixes(group_tree(), prefix, ranks_with_prefix(group_tree(), prefix), Direction::forward,
                 [&](Name name, std::string_view value) {
                   out.push_back(StreamItemReader{group_tree(), value}.group(name));
                   return true;
                 });
  return out;
}

size_t Stream::group_count() const { return ranks_with_prefix(group_tree(), stream_group_key({})).size(); }

std::optional<Stream::Group> Stream::find_group(Name name) const {
  const auto value = group_tree().get(stream_group_key(name));
  if (!value) return std::nullopt;
  return StreamItemReader{group_tree(), *value}.group(name);
}

void Stream::put_group(const Group& group) {
  const auto& [name, last, entries_read] = group;
  group_tree().put(stream_group_key(name), packed_numbers({last.ms, last.seq, static_cast<uint64_t>(entries_read)}));
}

bool Stream::erase_group(Name name) {
  if (!group_tree().erase(stream_group_key(name))) return false;
  const auto items = ranks_with_prefix(group_tree(), group_items_prefix(name));
  group_tree().erase_range(items.begin, items.end);
  return true;
}

std::vector<Stream::Consumer> Stream::consumers(Name group) const {
  std::vector<Consumer> out;
  const auto prefix = consumer_key(group, {});
  visit_suffixes(group_tree(), prefix, ranks_with_prefix(group_tree(), prefix), Direction::forward,
                 [&](Name name, std::string_view value) {
                   out.push_back(StreamItemReader{group_tree(), value}.consumer(name));
                   return true;
                 });
  return out;
}

size_t Stream::consumer_count(Name group) const {
  return ranks_with_prefix(group_tree(), consumer_key(group, {})).size();
}

bool Stream::has_consumer(Name group, Name name) const { return group_tree().contains(consumer_key(group, name)); }

std::optional<Stream::Consumer> Stream::find_consumer(Name group, Name name) const {
  const auto value = group_tree().get(consumer_key(group, name));
  if (!value) return std::nullopt;
  return StreamItemReader{group_tree(), *value}.consumer(name);
}

void Stream::put_consumer(Name group, const Consumer& consumer) {
  auto value = packed_numbers({static_cast<uint64_t>(consumer.seen_ms)});
  if (consumer.active_ms != consumer.seen_ms) base::put_u64_be(value, static_cast<uint64_t>(consumer.active_ms));
  group_tree().put(consumer_key(group, consumer.name), value);
}

void Stream::erase_consumer(Name group, Name name) {
  constexpr size_t kBatch = 1000;
  const auto owned = pending_prefix(group, name), all = pending_prefix(group);
  std::vector<std::string> keys;
  do {
    keys.clear();
    visit_stream_ids(group_tree(), owned, {}, kBatch, false, [&](StreamId id, std::string_view) {
      keys.push_back(all + packed_id(id));
      return true;
    });
    const auto first = group_tree().lower_bound(owned);
    group_tree().erase_range(first, first + keys.size());
    group_tree().prefetch(keys);
    for (const auto& key : keys)
      if (!group_tree().erase(key)) group_tree().damaged();
  } while (keys.size() == kBatch);
  group_tree().erase(consumer_key(group, name));
}

size_t Stream::pending_count(Name group, std::optional<Name> consumer) const {
  return ranks_with_prefix(group_tree(), pending_prefix(group, consumer)).size();
}

void Stream::each_pending(Name group, std::optional<Name> consumer, Range range, Visitor<Pending> visit, size_t limit,
                          bool reverse) const {
  visit_stream_ids(group_tree(), pending_prefix(group, consumer), range, limit, reverse,
                   [&](StreamId id, std::string_view value) {
                     if (!consumer) return visit(StreamItemReader{group_tree(), value}.pending(id));
                     auto pending = find_pending(group, id);
                     if (!pending) group_tree().damaged();
                     return visit(std::move(*pending));
                   });
}

std::optional<Stream::Pending> Stream::find_pending(Name group, StreamId id) const {
  const auto value = group_tree().get(pending_prefix(group) + packed_id(id));
  if (!value) return std::nullopt;
  return StreamItemReader{group_tree(), *value}.pending(id);
}

void Stream::put_pending(Name group, const Pending& pending) {
  const auto id = packed_id(pending.id);
  if (const auto old = find_pending(group, pending.id); !old || old->consumer != pending.consumer) {
    if (old) group_tree().erase(pending_prefix(group, old->consumer) + id);
    group_tree().put(pending_prefix(group, pending.consumer) + id, {});
  }
  group_tree().put(
      pending_prefix(group) + id,
      packed_numbers({static_cast<uint64_t>(pending.delivered_ms), pending.deliveries}) + pending.consumer);
}

bool Stream::erase_pending(Name group, StreamId id) {
  const auto old = find_pending(group, id);
  if (!old) return false;
  group_tree().erase(pending_prefix(group, old->consumer) + packed_id(id));
  return group_tree().erase(pending_prefix(group) + packed_id(id));
}

}  // namespace cantle::respgate

#include "cmd/respgate/data/value_items.h"

#include <algorithm>
#include <utility>

namespace cantle::respgate {

namespace {

struct ItemCounter {
  uint64_t operator()(const std::monostate&) const { return 0; }
  uint64_t operator()(const auto& value) const { return value.size(); }
  uint64_t operator()(const Hash& hash) const { return hash.stored_size(); }
  uint64_t operator()(const Stream& stream) const {
    uint64_t count = stream.size() + 1;
    for (const auto& group : stream.groups())
      count += 1 + stream.consumer_count(group.name) + stream.pending_count(group.name);
    return count;
  }
};

class ItemWalk {
 public:
  ItemWalk(View& view, ItemCursor& cursor, Visitor<const rdb::Item&> visitor)
      : view_(view), cursor_(cursor), visitor_(visitor), to_skip_(cursor.rank) {}

  bool open() const { return open_; }

  void operator()(const std::monostate&) {}
  void operator()(const Schedule&) {}
  void operator()(const std::string& text) {
    chunks(text.size(), [&](uint64_t at) { return text.substr(at, rdb::kStringChunkBytes); });
  }
  void operator()(const LongString& text) {
    chunks(text.size(), [&](uint64_t at) { return text.read(at, rdb::kStringChunkBytes); });
  }
  void operator()(const List& list) {
    elements(list, [&](std::string_view value) { return offer(rdb::ListElement{std::string(value)}); });
  }
  void operator()(const Set& set) {
    elements(set, [&](std::string_view member) { return offer(rdb::SetMember{std::string(member)}); });
  }
  void operator()(const Hash& hash) {
    if (hash.has_ttls() || cursor_.field) return expiring_fields(hash);
    elements(hash, [&](std::string_view field, std::string_view value) {
      return offer(rdb::HashField{std::string(field), std::string(value)});
    });
  }
  void operator()(const SortedSet& set) {
    elements(set, [&](std::string_view member, double score) {
      return offer(rdb::ScoredMember{std::string(member), score});
    });
  }
  void operator()(const Stream& stream) {
    if (const auto first = enter(stream.size())) {
      stream.each_entry({stream.id_at(*first)}, [&](StreamId id, Stream::Fields fields) {
        return offer(rdb::StreamEntry{id, std::move(fields)});
      });
    }
    if (enter(1)) offer(stream.counters());
    for (const auto& group : stream.groups())
      if (open_) group_items(stream, group);
  }

 private:
  void chunks(uint64_t size, const auto& read) {
    do {
      auto bytes = read(std::min(cursor_.rank, size));
      const auto length = bytes.size();
      offer(rdb::Chunk{std::move(bytes)}, length);
    } while (open_ && cursor_.rank < size);
  }

  void elements(const auto& collection, const auto& each) {
    if (const auto first = enter(collection.size()))
      collection.visit(*first, collection.size(), Direction::forward, each);
  }

  void expiring_fields(const Hash& hash) {
    const auto first = cursor_.field ? hash.rank_from(*cursor_.field) : cursor_.rank;
    hash.visit(first, hash.stored_size(), Direction::forward, [&](std::string_view field, std::string_view value) {
      cursor_.field = field;
      return offer(rdb::ExpiringField{std::string(field), std::string(value), hash.expiry_of(field)});
    });
  }

  void group_items(const Stream& stream, const Stream::Group& group) {
    if (enter(1)) offer(group);
    for (const auto& consumer : stream.consumers(group.name))
      if (enter(1)) offer(rdb::GroupConsumer{group.name, consumer});
    const auto first = enter(stream.pending_count(group.name));
    if (!first) return;
    stream.each_pending(group.name, {}, {*first == 0 ? StreamId() : cursor_.pending_id}, [&](Stream::Pending pending) {
      cursor_.pending_id = pending.id;
      return offer(rdb::GroupPending{group.name, std::move(pending)});
    });
  }

  // The first of the next `count` items to visit, if any.
  std::optional<uint64_t> enter(uint64_t count) {
    const auto skipped = std::min(to_skip_, count);
    to_skip_ -= skipped;
    return open_ && skipped < count ? std::optional(skipped) : std::nullopt;
  }

  bool offer(const rdb::Item& item, uint64_t units = 1) {
    view_.check_time();
    open_ = visitor_(item);
    if (open_) cursor_.rank += units;
    return open_;
  }

  View& view_;
  ItemCursor& cursor_;
  Visitor<const rdb::Item&> visitor_;
  uint64_t to_skip_;
  bool open_ = true;
};

// Each call returns false if the item does not fit the value.
struct ItemAppender {
  Value& value;

  template <class T>
  T* as() const {
    return value.index() == 0 ? &value.emplace<T>() : std::get_if<T>(&value);
  }

  bool operator()(const rdb::Chunk& item) const {
    if (item_count(value) + item.bytes.size() > rdb::kStringBytesMax) return false;
    auto* flat = as<std::string>();
    auto* paged = as<LongString>();
    if (flat != nullptr) flat->append(item.bytes);
    if (paged != nullptr) paged->write(paged->size(), item.bytes);
    return flat != nullptr || paged != nullptr;
  }
  bool operator()(const rdb::ListElement& item) const {
    auto* list = as<List>();
    if (list != nullptr) list->push_back(item.value);
    return list != nullptr;
  }
  bool operator()(const rdb::SetMember& item) const {
    auto* set = as<Set>();
    return set != nullptr && set->insert(item.member);
  }
  bool operator()(const rdb::HashField& item) const {
    auto* hash = as<Hash>();
    return hash != nullptr && hash->set(item.member, item.value);
  }
  bool operator()(const rdb::ExpiringField& item) const {
    auto* hash = as<Hash>();
    // Only a hash that is being built can take a time that has passed.
    if (hash == nullptr || item.at_ms < 0 || !hash->can_expire_at(item.at_ms) || !hash->set(item.member, item.value))
      return false;
    hash->set_expiry(item.member, item.at_ms);
    return true;
  }
  bool operator()(const rdb::ScoredMember& item) const {
    auto* set = as<SortedSet>();
    return set != nullptr && set->set(item.member, item.score);
  }
  bool operator()(const auto& item) const {
    auto* stream = as<Stream>();
    return stream != nullptr && add(*stream, item);
  }

  static bool add(Stream& stream, const rdb::StreamEntry& item) {
    if (item.id <= stream.counters().last_id) return false;
    stream.append(item.id, item.fields);
    return true;
  }
  static bool add(Stream& stream, const Stream::Counters& item) {
    if (item.last_id < stream.counters().last_id || item.entries_added > INT64_MAX) return false;
    stream.set_counters(item);
    return true;
  }
  static bool add(Stream& stream, const Stream::Group& item) {
    if (item.entries_read < -1 || stream.find_group(item.name)) return false;
    stream.put_group(item);
    return true;
  }
  static bool add(Stream& stream, const rdb::GroupConsumer& item) {
    if (item.consumer.seen_ms < 0 || !stream.find_group(item.group) ||
        stream.has_consumer(item.group, item.consumer.name))
      return false;
    stream.put_consumer(item.group, {item.consumer.name, item.consumer.seen_ms});  // items have no active time
    return true;
  }
  static bool add(Stream& stream, const rdb::GroupPending& item) {
    if (item.pending.delivered_ms < 0 || !stream.has_consumer(item.group, item.pending.consumer) ||
        stream.find_pending(item.group, item.pending.id))
      return false;
    stream.put_pending(item.group, item.pending);
    return true;
  }
};

}  // namespace

uint64_t item_count(const Value& value) { return std::visit(ItemCounter(), value); }

bool visit_items(View& view, const Value& value, ItemCursor& cursor, Visitor<const rdb::Item&> visitor) {
  ItemWalk walk(view, cursor, visitor);
  std::visit(walk, value);
  return walk.open();
}

base::Status append_item(View& view, Value& value, const rdb::Item& item) {
  view.check_time();
  if (std::visit(ItemAppender{value}, item)) return base::ok();
  return base::fail(base::Code::corrupt, "an element is repeated, out of order or invalid");
}

void prefetch_items(const Value& value, std::span<const rdb::Item> items) {
  std::vector<std::string> members;
  std::vector<double> scores;
  for (const auto& item : items) {
    const auto* member = rdb::member_of(item);
    if (member == nullptr) return;
    const auto* scored = std::get_if<rdb::ScoredMember>(&item);
    members.push_back(*member);
    scores.push_back(scored != nullptr ? scored->score : 0);
  }
  if (const auto* hash = std::get_if<Hash>(&value)) hash->prefetch(members);
  if (const auto* set = std::get_if<Set>(&value)) set->prefetch(members);
  if (const auto* set = std::get_if<SortedSet>(&value)) set->prefetch_changes(members, scores);
}

}  // namespace cantle::respgate

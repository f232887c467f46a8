// Stream: a Redis stream with its consumer groups, on two B-trees. lib/design/redis.md specifies their items.
//
// Every operation takes logarithmic time per element that it visits, and can suspend to fetch a page.
// A visitor returns false to stop, and must not change the stream.
//
// Invariants
//   * Every pending entry is listed under its group and under its consumer.
//   * A stream without entries still exists.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/data/collection.h"

namespace cantle::respgate {

struct StreamId {
  uint64_t ms = 0, seq = 0;

  static constexpr StreamId max() { return {UINT64_MAX, UINT64_MAX}; }
  std::optional<StreamId> next() const;
  std::optional<StreamId> previous() const;
  std::string text() const;
  auto operator<=>(const StreamId&) const = default;  // NOLINT(modernize-use-nullptr)
};

class Stream : public Collection {
 public:
  using Name = std::string_view;
  using Fields = std::vector<std::string>;  // names and values alternate
  struct Range {
    StreamId first{}, last = StreamId::max();  // inclusive
  };
  struct Counters {
    StreamId last_id{}, max_deleted_id{};
    uint64_t entries_added = 0;
  };
  struct Group {
    std::string name{};
    StreamId last_delivered{};
    int64_t entries_read = -1;  // -1: unknown
  };
  struct Consumer {
    std::string name{};
    int64_t seen_ms = 0;          // of its last read or claim, even one that found nothing
    int64_t active_ms = seen_ms;  // when it last got a pending entry; -1: never
  };
  // An entry that was delivered but not acknowledged.
  struct Pending {
    StreamId id{};
    std::string consumer{};
    int64_t delivered_ms = 0;
    uint64_t deliveries = 1;
  };

  Stream();
  bool valid() const;  // checks a decoded head

  Counters counters() const;
  void set_counters(const Counters& updated);

  size_t size() const { return entry_tree().size(); }
  // `id` must be above last_id. Updates last_id and entries_added.
  void append(StreamId id, std::span<const std::string> fields);
  bool erase(StreamId id);  // updates max_deleted_id
  void erase_oldest(size_t count);
  std::optional<Fields> find(StreamId id) const;
  void prefetch(std::span<const StreamId> ids) const;
  size_t count_before(StreamId id) const;
  StreamId id_at(size_t rank) const;
  void each_entry(Range range, Visitor<StreamId, Fields> visit, size_t limit = SIZE_MAX, bool reverse = false) const;

  std::vector<Group> groups() const;  // by name
  size_t group_count() const;
  std::optional<Group> find_group(Name name) const;
  void put_group(const Group& group);
  bool erase_group(Name name);  // with its consumers and pending entries

  std::vector<Consumer> consumers(Name group) const;  // by name
  size_t consumer_count(Name group) const;
  bool has_consumer(Name group, Name name) const;
  std::optional<Consumer> find_consumer(Name group, Name name) const;
  void put_consumer(Name group, const Consumer& consumer);
  void erase_consumer(Name group, Name name);  // with its pending entries

  // Without a consumer, these cover the whole group.
  size_t pending_count(Name group, std::optional<Name> consumer = {}) const;
  void each_pending(Name group, std::optional<Name> consumer, Range range, Visitor<Pending> visit,
                    size_t limit = SIZE_MAX, bool reverse = false) const;
  std::optional<Pending> find_pending(Name group, StreamId id) const;
  void put_pending(Name group, const Pending& pending);  // takes it from its previous consumer
  bool erase_pending(Name group, StreamId id);

 private:
  Tree& entry_tree() { return trees_[0]; }
  Tree& group_tree() { return trees_[1]; }
  const Tree& entry_tree() const { return trees_[0]; }
  const Tree& group_tree() const { return trees_[1]; }
};

}  // namespace cantle::respgate

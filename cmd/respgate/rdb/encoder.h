// Encoder: turns the items of one value into RDB, in encodings that Redis 7.0 and later load. Field TTLs need Redis
// 7.4 or Valkey 9, which encode them differently.
//
// The value is head() followed by `body`. The caller may drain `body` at any time, but head() is known only after
// finish(). Consumer groups stay in memory until then.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "cmd/respgate/rdb/item.h"
#include "cmd/respgate/rdb/packed.h"

namespace cantle::respgate::rdb {

class Encoder {
 public:
  explicit Encoder(Dialect dialect = Dialect::redis_7, Tag ttl_hash = Tag::redis_hash_ttls)
      : dialect_(dialect), ttl_hash_(ttl_hash) {}

  void expect_field_ttls() { type_ = ttl_hash_; }  // for a hash whose first item may be a HashField
  base::Status add(const Item& item);              // fails if the item belongs to another type
  void finish();
  Tag type() const { return type_.value_or(Tag::string); }
  std::string head() const;

  std::string body;

 private:
  struct Consumer {
    int64_t seen_ms = 0;
    std::string ids{};
  };
  struct Group {
    Stream::Group position{};
    uint64_t pending_count = 0;
    std::string pending{};
    std::map<std::string, Consumer> consumers{};
  };
  struct Node {
    StreamId origin{};
    Stream::Fields names{};
    ListpackWriter entries{};
    int64_t count = 0;
  };

  void put(const Chunk& chunk);
  void put(const ListElement& element) { put_element(element.value); }
  void put(const SetMember& element) { put_element(element.member); }
  void put(const HashField& field) { put_field(field.member, field.value, 0); }
  void put(const ExpiringField& field) { put_field(field.member, field.value, field.at_ms); }
  void put(const ScoredMember& element);
  void put(const StreamEntry& entry);
  void put(const Stream::Counters& counters) { counters_ = counters; }
  void put(const Stream::Group& group) { groups_[group.name].position = group; }
  void put(const GroupConsumer& item);
  void put(const GroupPending& item);
  void put_element(std::string_view text);
  void put_field(std::string_view member, std::string_view value, int64_t at_ms);
  void end_node();

  Dialect dialect_;
  Tag ttl_hash_;
  std::optional<Tag> type_;
  uint64_t count_ = 0;  // bytes, elements or stream nodes
  uint64_t entries_ = 0;
  StreamId first_id_;
  Node node_;
  Stream::Counters counters_;
  std::map<std::string, Group> groups_;
};

}  // namespace cantle::respgate::rdb

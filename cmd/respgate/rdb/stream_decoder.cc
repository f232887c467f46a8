// The part of Decoder that reads streams.
#include <algorithm>
#include <deque>
#include <vector>

#include "cmd/respgate/rdb/decoder.h"

namespace cantle::respgate::rdb {

namespace {

constexpr const char* kBadNode = "invalid stream node";

StreamId raw_id(Input& in) { return {in.big(8), in.big(8)}; }
StreamId length_id(Input& in) { return {in.length(), in.length()}; }

Stream::Fields interleave(const Stream::Fields& names, Stream::Fields& values) {
  Stream::Fields fields;
  for (size_t i = 0; i < values.size(); ++i) {
    fields.push_back(names[i]);
    fields.push_back(std::move(values[i]));
  }
  return fields;
}

}  // namespace

void Decoder::stream(Tag tag) {
  StreamBounds bounds;
  repeat([&] { stream_node(bounds); });
  const auto entries = in_.length();
  Stream::Counters counters{.last_id = length_id(in_), .entries_added = entries};
  if (tag != Tag::stream_v1) {
    length_id(in_);  // of the first entry
    counters.max_deleted_id = length_id(in_);
    counters.entries_added = in_.length();
  }
  in_.require(!unsupported_.empty() || (entries == bounds.entries && counters.last_id >= bounds.last),
              "the stream's length or last ID does not match its entries");
  emit(counters);
  repeat([&] { stream_group(tag, bounds, counters.last_id); });
  if (tag >= Tag::stream_v4) skip_producers();
}

// The state of XADD's IDMP option, which the gateway does not have.
void Decoder::skip_producers() {
  for (int setting = 0; setting < 2; ++setting) in_.length();
  repeat([&] {
    text();
    repeat([&] {
      text();
      length_id(in_);
    });
  });
  for (int counter = 0; counter < 2; ++counter) in_.length();
}

// A node starts with its entry counts and with field names that its entries can share. IDs are relative to its key.
void Decoder::stream_node(StreamBounds& bounds) {
  const auto key = text(), bytes = text();
  if (!unsupported_.empty()) return;
  in_.require(key.size() == 16, kBadNode);
  Input key_input(key);
  const auto origin = raw_id(key_input);
  PackedReader node(Packing::listpack, bytes, in_);
  const auto read_strings = [&](uint64_t pairs, size_t per_pair) {
    in_.require(pairs > 0 && pairs <= bytes.size(), kBadNode);
    if (pairs > kEntryStringsMax / 2) unsupported_ = "a stream entry has more than 500000 fields";
    Stream::Fields strings;
    while (in_.ok() && unsupported_.empty() && strings.size() < pairs * per_pair) strings.push_back(node.text());
    return strings;
  };
  uint64_t live = node.integer(), deleted = node.integer();
  const auto names = read_strings(node.integer(), 1);
  if (!unsupported_.empty()) return;
  in_.require(node.integer() == 0, kBadNode);
  while (node.more()) {
    const auto flags = node.integer();
    const StreamId id{origin.ms + node.integer(), origin.seq + node.integer()};
    const bool shared = (flags & kEntrySameFields) != 0;
    auto strings = shared ? read_strings(names.size(), 1) : read_strings(node.integer(), 2);
    if (!unsupported_.empty()) return;
    in_.require(std::cmp_equal(node.integer(), strings.size() + (shared ? 3 : 4)), kBadNode);
    if ((flags & kEntryDeleted) != 0) {
      --deleted;
      continue;
    }
    --live;
    in_.require(id > bounds.last, "stream entries are out of order");
    bounds = {bounds.entries == 0 ? id : bounds.first, id, bounds.entries + 1};
    emit(StreamEntry{id, shared ? interleave(names, strings) : std::move(strings)});
  }
  in_.require(live == 0 && deleted == 0, kBadNode);
}

void Decoder::stream_group(Tag tag, const StreamBounds& bounds, StreamId last_id) {
  Stream::Group group{text(), length_id(in_)};
  // Redis 6 does not count the entries read, but the count is known at both ends of the stream.
  if (tag != Tag::stream_v1) {
    group.entries_read = static_cast<int64_t>(in_.length());
  } else if (bounds.entries == 0 || group.last_delivered == last_id) {
    group.entries_read = static_cast<int64_t>(bounds.entries);
  } else if (group.last_delivered <= bounds.first) {
    group.entries_read = group.last_delivered == bounds.first ? 1 : 0;
  }
  emit(group);
  group_members(tag, group.name);
}

// The pending entries come first. Each consumer then lists the IDs that it owns.
void Decoder::group_members(Tag tag, const std::string& group) {
  constexpr size_t kNoOwner = SIZE_MAX;
  struct Delivery {
    StreamId id;
    int64_t time_ms;
    uint64_t count;
    size_t owner;
  };
  std::deque<Delivery> deliveries;
  repeat([&] {
    const auto id = raw_id(in_);
    in_.require(deliveries.empty() || id > deliveries.back().id, "pending entries are out of order");
    deliveries.push_back({id, in_.signed_little(8), in_.length(), kNoOwner});
  });
  std::vector<std::string> consumers;
  const auto read_owned_id = [&] {
    const auto id = raw_id(in_);
    const auto found = std::ranges::lower_bound(deliveries, id, {}, &Delivery::id);
    if (found == deliveries.end() || found->id != id || found->owner != kNoOwner)
      return in_.fail("a consumer's pending entries do not match those of its group");
    found->owner = consumers.size() - 1;
  };
  repeat([&] {
    consumers.push_back(text());
    emit(GroupConsumer{group, {consumers.back(), in_.signed_little(8)}});
    if (tag >= Tag::stream_v3) in_.bytes(8);  // time of the last successful read, which Redis 7.0 does not have
    repeat(read_owned_id);
  });
  // Entries that XNACK has released have no owner. They go to the consumer "", under which XPENDING lists them.
  if (tag >= Tag::stream_v5) {
    if (in_.peek() != 0 && std::ranges::count(consumers, "") == 0) emit(GroupConsumer{group});
    consumers.emplace_back();
    repeat(read_owned_id);
  }
  for (const auto& delivery : deliveries) {
    in_.require(delivery.owner != kNoOwner, "a pending entry has no consumer");
    if (!in_.ok() || !unsupported_.empty()) return;
    emit(GroupPending{group, {delivery.id, consumers[delivery.owner], delivery.time_ms, delivery.count}});
  }
}

}  // namespace cantle::respgate::rdb

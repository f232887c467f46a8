#include "cmd/respgate/rdb/encoder.h"

#include <bit>

namespace cantle::respgate::rdb {

namespace {

// Redis keeps stream nodes as it loads them. These are its default limits.
constexpr int64_t kStreamNodeEntries = 100;
constexpr size_t kStreamNodeBytes = 4096;
constexpr size_t kRawIdBytes = 16;

void put_raw_id(std::string& out, StreamId id) {
  put_big(out, id.ms, 8);
  put_big(out, id.seq, 8);
}

void put_length_id(std::string& out, StreamId id) {
  put_length(out, id.ms);
  put_length(out, id.seq);
}

}  // namespace

base::Status Encoder::add(const Item& item) {
  auto tag = type_of(item);
  if (tag == Tag::redis_hash_ttls || (tag == Tag::hash && type_ == ttl_hash_)) tag = ttl_hash_;
  if (type_ && *type_ != tag) return base::fail(base::Code::conflict, "the value has changed its type");
  type_ = tag;
  std::visit([&](const auto& x) { put(x); }, item);
  return base::ok();
}

std::string Encoder::head() const {
  std::string out;
  // Redis counts the times from this lower bound, starting at 1. With a bound of 1 they are Unix times.
  if (type_ == Tag::redis_hash_ttls) put_little(out, 1, 8);
  put_length(out, count_);
  return out;
}

void Encoder::put(const Chunk& chunk) {
  body += chunk.bytes;
  count_ += chunk.bytes.size();
}

void Encoder::put_element(std::string_view text) {
  put_text(body, text);
  ++count_;
}

void Encoder::put_field(std::string_view member, std::string_view value, int64_t at_ms) {
  if (type_ == Tag::redis_hash_ttls) put_length(body, at_ms);
  put_element(member);
  put_text(body, value);
  if (type_ == Tag::valkey_hash_ttls) put_little(body, at_ms == 0 ? -1 : at_ms, 8);
}

void Encoder::put(const ScoredMember& element) {
  put_element(element.member);
  put_little(body, std::bit_cast<uint64_t>(element.score), 8);
}

void Encoder::put(const StreamEntry& entry) {
  Stream::Fields names;
  for (size_t i = 0; i < entry.fields.size(); i += 2) names.push_back(entry.fields[i]);
  if (entries_++ == 0) first_id_ = entry.id;
  if (node_.count == 0) node_ = {entry.id, names};
  const bool shared = names == node_.names;
  auto& out = node_.entries;
  out.add_integer(shared ? kEntrySameFields : 0);
  out.add_integer(static_cast<int64_t>(entry.id.ms - node_.origin.ms));
  out.add_integer(static_cast<int64_t>(entry.id.seq - node_.origin.seq));
  if (!shared) out.add_integer(std::ssize(names));
  for (size_t i = 0; i < entry.fields.size(); ++i)
    if (!shared || i % 2 == 1) out.add_text(entry.fields[i], dialect_);
  out.add_integer(shared ? std::ssize(names) + 3 : std::ssize(entry.fields) + 4);  // the elements added above
  if (++node_.count == kStreamNodeEntries || out.bytes() >= kStreamNodeBytes) end_node();
}

void Encoder::end_node() {
  ListpackWriter out;
  out.add_integer(std::exchange(node_.count, 0));
  out.add_integer(0);  // deleted entries
  out.add_integer(std::ssize(node_.names));
  for (const auto& name : node_.names) out.add_text(name, dialect_);
  out.add_integer(0);
  out.append(node_.entries);
  put_length(body, kRawIdBytes);
  put_raw_id(body, node_.origin);
  put_element(out.finish());
}

void Encoder::put(const GroupConsumer& item) {
  groups_[item.group].consumers[item.consumer.name].seen_ms = item.consumer.seen_ms;
}

void Encoder::put(const GroupPending& item) {
  auto& group = groups_[item.group];
  ++group.pending_count;
  put_raw_id(group.pending, item.pending.id);
  put_little(group.pending, item.pending.delivered_ms, 8);
  put_length(group.pending, item.pending.deliveries);
  put_raw_id(group.consumers[item.pending.consumer].ids, item.pending.id);
}

void Encoder::finish() {
  if (type() != Tag::stream_v2) return;
  if (node_.count > 0) end_node();
  put_length(body, entries_);
  for (const auto id : {counters_.last_id, first_id_, counters_.max_deleted_id}) put_length_id(body, id);
  put_length(body, counters_.entries_added);
  put_length(body, groups_.size());
  for (const auto& [group_name, group] : groups_) {
    put_text(body, group_name);
    put_length_id(body, group.position.last_delivered);
    put_length(body, group.position.entries_read);
    put_length(body, group.pending_count);
    body += group.pending;
    put_length(body, group.consumers.size());
    for (const auto& [name, consumer] : group.consumers) {
      put_text(body, name);
      put_little(body, consumer.seen_ms, 8);
      put_length(body, consumer.ids.size() / kRawIdBytes);
      body += consumer.ids;
    }
  }
}

}  // namespace cantle::respgate::rdb

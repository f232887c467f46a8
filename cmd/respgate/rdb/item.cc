#include "cmd/respgate/rdb/item.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <concepts>

#include "cmd/respgate/rdb/input.h"

namespace cantle::respgate::rdb {

namespace {

template <class T, class Kind>
constexpr bool kIs = std::same_as<const T, const Kind>;

template <class T, class Codec>
void each_field(T& x, Codec& codec) {
  const auto all = [&](auto&... fields) { (codec(fields), ...); };
  if constexpr (kIs<T, Chunk>) all(x.bytes);
  if constexpr (kIs<T, ListElement>) all(x.value);
  if constexpr (kIs<T, SetMember>) all(x.member);
  if constexpr (kIs<T, HashField>) all(x.member, x.value);
  if constexpr (kIs<T, ExpiringField>) all(x.member, x.value, x.at_ms);
  if constexpr (kIs<T, ScoredMember>) all(x.member, x.score);
  if constexpr (kIs<T, StreamEntry>) all(x.id.ms, x.id.seq, x.fields);
  if constexpr (kIs<T, Stream::Counters>)
    all(x.last_id.ms, x.last_id.seq, x.max_deleted_id.ms, x.max_deleted_id.seq, x.entries_added);
  if constexpr (kIs<T, Stream::Group>) all(x.name, x.last_delivered.ms, x.last_delivered.seq, x.entries_read);
  if constexpr (kIs<T, GroupConsumer>) all(x.group, x.consumer.name, x.consumer.seen_ms);
  if constexpr (kIs<T, GroupPending>)
    all(x.group, x.pending.id.ms, x.pending.id.seq, x.pending.consumer, x.pending.delivered_ms, x.pending.deliveries);
}

struct FieldWriter {
  std::string& out;

  void operator()(std::integral auto number) { put_length(out, number); }
  void operator()(double score) { put_length(out, score == 0 ? 0 : std::bit_cast<uint64_t>(score)); }  // -0 equals 0
  void operator()(const std::string& text) { put_text(out, text); }
  void operator()(const Stream::Fields& fields) {
    put_length(out, fields.size());
    for (const auto& text : fields) put_text(out, text);
  }
};

struct FieldReader {
  Input& in;

  void operator()(std::integral auto& number) { number = in.length(); }
  void operator()(double& score) {
    score = std::bit_cast<double>(in.length());
    in.require(!std::isnan(score), "invalid score");
  }
  void operator()(std::string& text) { text = in.bytes(in.length()); }
  void operator()(Stream::Fields& fields) {
    const auto count = in.length();
    in.require(count > 0 && count % 2 == 0 && count <= kEntryStringsMax, "invalid number of fields");
    while (in.ok() && fields.size() < count) (*this)(fields.emplace_back());
  }
};

struct FieldSizes {
  static constexpr size_t kLengthBytes = 9;
  size_t total = 1;

  void operator()(const auto&) { total += kLengthBytes; }
  void operator()(const std::string& text) { total += kLengthBytes + text.size(); }
  void operator()(const Stream::Fields& fields) {
    total += kLengthBytes;
    for (const auto& text : fields) (*this)(text);
  }
};

template <size_t I = 0>
Item blank_item(size_t index) {
  if constexpr (I + 1 < std::variant_size_v<Item>) {
    if (index != I) return blank_item<I + 1>(index);
  }
  return Item(std::in_place_index<I>);
}

}  // namespace

Tag type_of(const Item& item) {
  if (std::holds_alternative<ExpiringField>(item)) return Tag::redis_hash_ttls;
  constexpr std::array kTags{Tag::string, Tag::list, Tag::set, Tag::hash, Tag::zset, Tag::stream_v2};
  return kTags[std::min(item.index(), kTags.size() - 1)];
}

const std::string* member_of(const Item& item) {
  if (const auto* x = std::get_if<SetMember>(&item)) return &x->member;
  if (const auto* x = std::get_if<HashField>(&item)) return &x->member;
  if (const auto* x = std::get_if<ExpiringField>(&item)) return &x->member;
  if (const auto* x = std::get_if<ScoredMember>(&item)) return &x->member;
  return nullptr;
}

size_t bytes_of(const Item& item) {
  FieldSizes sizes;
  std::visit([&](const auto& x) { each_field(x, sizes); }, item);
  return sizes.total;
}

void put_item(std::string& part, const Item& item) {
  FieldWriter writer{part};
  writer(item.index());
  std::visit([&](const auto& x) { each_field(x, writer); }, item);
}

base::Status read_part(std::string_view part, const ItemSink& sink) {
  Input in(part);
  FieldReader reader{in};
  while (!in.at_end()) {
    const auto index = in.length();
    auto item = blank_item(index);
    in.require(item.index() == index, "unknown item type");
    std::visit([&](auto& x) { each_field(x, reader); }, item);
    if (in.ok()) TRY(sink(item));
  }
  return in.status();
}

std::string Digest::bytes() const {
  auto out = base::to_hex(sum_);
  put_little(out, position_, 8);
  put_little(out, string_checksum_, 8);
  return out;
}

void Digest::add(const Item& item) {
  if (const auto* chunk = std::get_if<Chunk>(&item)) {
    string_checksum_ = crc64(chunk->bytes, string_checksum_);
    position_ += chunk->bytes.size();
    return;
  }
  if (const auto* field = std::get_if<ExpiringField>(&item); field != nullptr && field->at_ms == 0)
    return add(HashField{field->member, field->value});
  std::string encoded;
  put_item(encoded, item);
  if (std::holds_alternative<ListElement>(item)) put_length(encoded, position_++);
  sum_ += base::hash128(encoded);
}

}  // namespace cantle::respgate::rdb

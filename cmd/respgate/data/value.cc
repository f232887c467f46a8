#include "cmd/respgate/data/value.h"

#include <algorithm>
#include <array>
#include <type_traits>

#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

// By index in Value.
constexpr std::string_view kFlatLetters = "-shlez-s-";

// The flat format of these has two strings per element.
template <class T>
constexpr bool kFlatPairs = std::is_same_v<T, Hash> || std::is_same_v<T, SortedSet>;

// The value as a base class of its type, or null.
template <class Base, class V>
Base* value_as(V& value) {
  return std::visit(
      []<class T>([[maybe_unused]] T& held) -> Base* {
        if constexpr (std::is_base_of_v<Base, T>)
          return &held;
        else
          return nullptr;
      },
      value);
}

bool has_flat_pairs(const Value& value) {
  return std::visit([]<class T>(const T&) { return kFlatPairs<T>; }, value);
}

// Visits the strings of the flat encoding of a hash, list, set or sorted set. Members are in no particular order.
bool visit_flat(const Value& value, Visitor<std::string_view> fn) {
  if (const auto* list = std::get_if<List>(&value)) return list->for_each(fn);
  const auto* members = value_as<const Members>(value);
  CHECK(members != nullptr);
  const bool pairs = has_flat_pairs(value);
  return members->visit_members(
      0, members->size(), Direction::forward,
      [&](std::string_view member, std::string_view stored) { return fn(member) && (!pairs || fn(stored)); });
}

// Returns no items if the body is malformed.
std::vector<PageItem> split_flat(std::string_view body, bool pairs) {
  std::vector<PageItem> items;
  items.reserve(std::min<size_t>(body.size() / 2, 64));
  while (!body.empty()) {
    const auto key = take_sized(body);
    const auto stored = pairs ? take_sized(body) : std::string_view();
    if (!key || !stored) return {};
    items.push_back({*key, *stored});
  }
  return items;
}

std::optional<size_t> flat_collection_size(const Value& value) {
  size_t bytes = kValueHeader, largest = 0;
  const bool fits = visit_flat(value, [&](std::string_view element) {
    bytes += sized_bytes(element);
    largest = std::max(largest, element.size());
    return bytes <= 2 * kFlatBytesMax;
  });
  // The lower limit for trees keeps a value from changing its form with every write.
  const size_t limit = tree_of(value) != 0 ? kFlatBytesMax / 2 : kFlatBytesMax;
  // Pages save little if one element takes most of the space, as in the hash of a job.
  if (!fits || (bytes > limit && bytes - largest > limit / 2)) return std::nullopt;
  return bytes;
}

bool has_flat_form(const Value& value) {
  if (const auto* hash = std::get_if<Hash>(&value)) return !hash->has_ttls();
  return !std::holds_alternative<Stream>(value) && !std::holds_alternative<Schedule>(value);
}

std::string save_head(Value& value, const PageTarget& target) {
  return std::visit(
      [&]<class T>([[maybe_unused]] T& held) -> std::string {
        if constexpr (std::is_base_of_v<Collection, T>)
          return held.save_head(target);
        else
          return {};
      },
      value);
}

// The size of the record, if a present value is to be stored flat.
std::optional<size_t> flat_size(const Value& value, size_t record_max) {
  size_t bytes = kValueHeader;
  if (const auto* text = std::get_if<std::string>(&value)) {
    bytes = text->size() + (is_tagged(*text) ? kValueHeader : 0);
  } else if (const auto* chunked = std::get_if<LongString>(&value)) {
    if (chunked->has_stored_pages() || chunked->size() > kSmallStringMax) return std::nullopt;
    bytes += chunked->size();
  } else {
    const auto* collection = value_as<const Collection>(value);
    CHECK(collection != nullptr);
    if (!has_flat_form(value) || collection->has_stored_pages()) return std::nullopt;
    return flat_collection_size(value);
  }
  if (bytes > record_max) return std::nullopt;
  return bytes;
}

template <class T>
Value decode_flat(std::string_view body, PageSource& source) {
  T collection;
  if (!collection.open_flat(split_flat(body, kFlatPairs<T>), source)) return {};
  return collection;
}

template <class T>
Value decode_head(std::string_view body, PageSource& source) {
  T collection;
  if (!collection.open_head(body, source)) return {};
  if constexpr (requires { collection.valid(); })
    if (!collection.valid()) return {};
  return collection;
}

Value decode_tagged(char letter, std::string_view body, PageSource& source) {
  switch (letter) {
    case 's': return is_tagged(body) ? Value(std::string(body)) : Value();
    case 'h': return decode_flat<Hash>(body, source);
    case 'l': return decode_flat<List>(body, source);
    case 'e': return decode_flat<Set>(body, source);
    case 'z': return decode_flat<SortedSet>(body, source);
    case 'H': return decode_head<Hash>(body, source);
    case 'L': return decode_head<List>(body, source);
    case 'E': return decode_head<Set>(body, source);
    case 'Z': return decode_head<SortedSet>(body, source);
    case 'X': return decode_head<Stream>(body, source);
    case 'S': return decode_head<LongString>(body, source);
    case 'Q': return decode_head<Schedule>(body, source);
    default: return {};
  }
}

}  // namespace

bool is_present(const Value& value) {
  if (const auto* list = std::get_if<List>(&value)) return !list->empty();
  if (const auto* hash = std::get_if<Hash>(&value)) return !hash->empty();
  if (const auto* members = value_as<const Members>(value)) return !members->empty();
  return !std::holds_alternative<std::monostate>(value);
}

std::string_view type_name(const Value& value) {
  constexpr std::array<std::string_view, 9> kNames{"none", "string", "hash",   "list", "set",
                                                   "zset", "stream", "string", "none"};
  return kNames.at(is_present(value) ? value.index() : 0);
}

size_t memory_of(const Value& value) {
  if (const auto* text = std::get_if<std::string>(&value)) return text->size();
  const auto* collection = value_as<const Collection>(value);
  return collection != nullptr ? collection->memory() : 0;
}

uint64_t stored_bytes(const Value& value) {
  const auto* collection = value_as<const Collection>(value);
  return collection != nullptr ? collection->estimated_bytes() : memory_of(value);
}

TreeId tree_of(const Value& value) {
  const auto* collection = value_as<const Collection>(value);
  return collection != nullptr ? collection->tree_id() : 0;
}

Value copy_value(const Value& value) {
  return std::visit(
      []<class T>(const T& held) -> Value {
        if constexpr (std::is_base_of_v<Collection, T>) {
          T copy;
          copy.copy_from(held);
          return copy;
        } else {
          return held;
        }
      },
      value);
}

Value decode_value(std::string_view record, PageSource& source) {
  if (record.size() >= kValueHeader && is_tagged(record)) {
    auto value = decode_tagged(record[kValueTag.size()], record.substr(kValueHeader), source);
    if (is_present(value)) return value;
  }
  return std::string(record);
}

std::string encode_value(const Value& value) {
  if (const auto* chunked = std::get_if<LongString>(&value)) return encode_value(chunked->read(0, chunked->size()));
  const auto* text = std::get_if<std::string>(&value);
  if (text != nullptr && !is_tagged(*text)) return *text;
  auto record = std::string(kValueTag) + kFlatLetters[value.index()];
  if (text != nullptr) return record + *text;
  visit_flat(value, [&](std::string_view element) {
    put_sized(record, element);
    return true;
  });
  if (const auto* members = value_as<const Members>(value); members == nullptr || members->size() == 1) return record;
  const auto body = record.substr(kValueHeader);
  const bool pairs = has_flat_pairs(value);
  auto items = split_flat(body, pairs);
  std::sort(items.begin(), items.end(), [](const PageItem& a, const PageItem& b) { return a.key < b.key; });
  record.resize(kValueHeader);
  for (const auto& item : items) {
    put_sized(record, item.key);
    if (pairs) put_sized(record, item.value);
  }
  return record;
}

SavedValue save_value(Value& value, const PageTarget& target, size_t record_max) {
  const bool present = is_present(value), needs_head = present && !flat_size(value, record_max);
  if (const auto* text = std::get_if<std::string>(&value); text != nullptr && needs_head) value = LongString(*text);
  SavedValue saved;
  if (present && !needs_head) saved.record = encode_value(value);
  if (auto* collection = value_as<Collection>(value)) {
    if (needs_head)
      saved.record = std::string(kValueTag) + kHeadLetters[value.index()] + save_head(value, target);
    else
      collection->detach();
    saved.freed = collection->take_freed();
  }
  return saved;
}

PageTotals unsaved_totals(const Value& value, size_t record_max) {
  if (!is_present(value)) return {1, 0};
  if (const auto bytes = flat_size(value, record_max)) return {1, *bytes};
  PageTotals totals;
  if (const auto* collection = value_as<const Collection>(value)) {
    collection->add_unsaved(totals);
    return totals;
  }
  // A string needs a leaf per chunk and far fewer inner pages, each with a key, a tag and an item in its parent.
  const size_t length = std::get<std::string>(value).size(), chunks = length / LongString::kChunkBytes + 1;
  totals.records = chunks + chunks / 8 + 2;
  totals.bytes = length + totals.records * 80;
  return totals;
}

}  // namespace cantle::respgate

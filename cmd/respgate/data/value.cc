#include "cmd/respgate/data/value.h"

#include <array>
#include <bit>
#include <cmath>
#include <optional>
#include <vector>

#include "lib/base/bytes.h"

namespace cantle::respgate {

namespace {

constexpr std::string_view kTag = "\xff\xfeRESP";
constexpr std::string_view kTypeLetters = "-shlez";  // by index in Value
constexpr size_t kElementMemory = 64;

template <class T>
constexpr bool kIsCollection = !std::is_same_v<T, std::monostate> && !std::is_same_v<T, std::string>;

// Calls `fn` with each string of a collection's encoding.
template <class Fn>
void for_each_element(const Value& value, Fn fn) {
  std::visit(
      [&]<class T>(const T& collection) {
        if constexpr (kIsCollection<T>) {
          for (const auto& item : collection) {
            if constexpr (std::is_same_v<T, Hash>) {
              fn(item.first);
              fn(item.second);
            } else if constexpr (std::is_same_v<T, SortedSet>) {
              std::string score;
              base::put_u64_be(score, std::bit_cast<uint64_t>(item.second));
              fn(item.first);
              fn(score);
            } else {
              fn(item);
            }
          }
        }
      },
      value);
}

// Returns no elements if the body is malformed.
std::vector<std::string_view> split_elements(std::string_view body) {
  std::vector<std::string_view> elements;
  while (!body.empty()) {
    size_t length = 0;
    bool more = true;
    for (unsigned shift = 0; more; shift += 7) {
      if (body.empty() || shift > 21) return {};
      const auto byte = static_cast<unsigned char>(body[0]);
      body.remove_prefix(1);
      length |= size_t{byte & 0x7fU} << shift;
      more = byte >= 0x80;
    }
    if (length > body.size()) return {};
    elements.push_back(body.substr(0, length));
    body.remove_prefix(length);
  }
  return elements;
}

Value decode_collection(char letter, const std::vector<std::string_view>& elements) {
  if (letter == 'l') return List(elements.begin(), elements.end());
  if (letter == 'e') return Set(elements.begin(), elements.end());
  if (elements.size() % 2 != 0) return {};
  if (letter == 'h') {
    Hash hash;
    for (size_t i = 0; i < elements.size(); i += 2) hash.emplace_hint(hash.end(), elements[i], elements[i + 1]);
    return hash;
  }
  SortedSet members;
  for (size_t i = 0; letter == 'z' && i < elements.size(); i += 2) {
    if (elements[i + 1].size() != sizeof(double)) return {};
    const auto score = std::bit_cast<double>(base::get_u64_be(elements[i + 1].data()));
    if (std::isnan(score)) return {};
    members.emplace_hint(members.end(), elements[i], score);
  }
  return members;
}

}  // namespace

bool is_present(const Value& value) {
  return std::visit(
      []<class T>([[maybe_unused]] const T& held) {
        if constexpr (kIsCollection<T>)
          return !held.empty();
        else
          return std::is_same_v<T, std::string>;
      },
      value);
}

std::string_view type_name(const Value& value) {
  constexpr std::array<std::string_view, 6> kNames{"none", "string", "hash", "list", "set", "zset"};
  return kNames.at(is_present(value) ? value.index() : 0);
}

size_t memory_of(const Value& value) {
  if (const auto* text = std::get_if<std::string>(&value)) return text->size();
  size_t bytes = 0;
  for_each_element(value, [&](const std::string& element) { bytes += kElementMemory + element.size(); });
  return bytes;
}

std::string encode_value(const Value& value) {
  const auto* text = std::get_if<std::string>(&value);
  if (text != nullptr && !text->starts_with(kTag)) return *text;
  auto record = std::string(kTag) + kTypeLetters[value.index()];
  if (text != nullptr) record += *text;
  for_each_element(value, [&](const std::string& element) {
    size_t length = element.size();
    for (; length >= 0x80; length >>= 7) record += static_cast<char>(length | 0x80);
    record += static_cast<char>(length);
    record += element;
  });
  return record;
}

Value decode_value(std::string_view record) {
  if (record.size() > kTag.size() && record.starts_with(kTag)) {
    const char letter = record[kTag.size()];
    const auto body = record.substr(kTag.size() + 1);
    if (letter == 's' && body.starts_with(kTag)) return std::string(body);
    if (auto value = decode_collection(letter, split_elements(body)); is_present(value)) return value;
  }
  return std::string(record);
}

}  // namespace cantle::respgate

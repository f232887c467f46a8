// Tuple keys; see libcantle(3). Tuples are packed in FoundationDB's tuple encoding, which sorts element by element.
//
//   client.put("tickets", Tuple::of("acme", 17), body);
//   client.scan("tickets", {.prefix = Tuple::of("acme")});
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "result.h"

namespace cantle {
inline namespace v0 {

struct Element;

struct Tuple {
  template <class... Values>
  static Tuple of(Values&&... values);
  // invalid: `key` is not a packed tuple.
  static Result<Tuple> unpack(std::string_view key);
  // invalid: a text is not UTF-8, an integer has more than 255 bytes, or tuples are nested more than 64 deep.
  Result<std::string> pack() const;
  // As pack(), but throws Exception.
  operator std::string() const { return pack().value(); }

  std::vector<Element> elements;
};

struct Element {
  struct Bytes {
    std::string data;
  };
  // unpack() returns this type only for integers that do not fit in int64_t.
  struct BigInteger {
    bool negative = false;
    std::string magnitude;  // most significant byte first
  };
  using Uuid = std::array<uint8_t, 16>;

  Element() = default;  // null
  Element(std::nullptr_t) {}
  Element(Bytes bytes) : value(std::move(bytes)) {}
  Element(const char* text) : value(std::string(text)) {}
  Element(std::string_view text) : value(std::string(text)) {}
  Element(std::string text) : value(std::move(text)) {}
  Element(Tuple nested) : value(std::move(nested)) {}
  Element(BigInteger number) : value(std::move(number)) {}
  Element(float number) : value(number) {}
  Element(double number) : value(number) {}
  Element(Uuid uuid) : value(uuid) {}
  // A template, so that a pointer does not become a bool.
  template <class Integer, std::enable_if_t<std::is_integral_v<Integer> && sizeof(Integer) <= 8, int> = 0>
  Element(Integer number) : value(static_cast<int64_t>(number)) {
    if constexpr (std::is_same_v<Integer, bool>) {
      value = number;
    } else if constexpr (std::is_unsigned_v<Integer> && sizeof(Integer) == 8) {
      if (number <= INT64_MAX) return;
      BigInteger big;
      for (int shift = 56; shift >= 0; shift -= 8) big.magnitude += static_cast<char>(number >> shift);
      value = std::move(big);
    }
  }

  // A std::string is text.
  std::variant<std::nullptr_t, Bytes, std::string, Tuple, int64_t, BigInteger, float, double, bool, Uuid> value;
};

// Clang needs a complete Element here.
template <class... Values>
Tuple Tuple::of(Values&&... values) {
  Tuple tuple;
  (tuple.elements.emplace_back(std::forward<Values>(values)), ...);
  return tuple;
}

// Selects keys by their first bytes or, if it is made from a Tuple, by their first whole elements.
struct Prefix : std::string {
  using std::string::string;
  Prefix() = default;
  Prefix(std::string bytes) : std::string(std::move(bytes)) {}
  Prefix(std::string_view bytes) : std::string(bytes) {}
  Prefix(const Tuple& elements) : std::string(elements.pack().value()), tuple(true) {}

  bool tuple = false;
};

}  // namespace v0
}  // namespace cantle

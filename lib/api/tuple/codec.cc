#include "lib/api/tuple/codec.h"

#include <algorithm>
#include <bit>

#include "lib/api/cantle/tuple.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/utf8.h"

namespace cantle::api {
namespace {

// The first byte of each element. An integer of 1 to 8 bytes has kZero plus or minus its length.
enum TupleCode : uint8_t {
  kNullCode = 0x00,
  kBytesCode = 0x01,
  kTextCode = 0x02,
  kNestedCode = 0x05,
  kLongNegativeCode = 0x0b,
  kZeroCode = 0x14,
  kLongPositiveCode = 0x1d,
  kFloatCode = 0x20,
  kDoubleCode = 0x21,
  kFalseCode = 0x26,
  kTrueCode = 0x27,
  kUuidCode = 0x30,
};
constexpr char kZeroEscape = '\xff';  // follows a zero byte that does not end a string or a nested tuple
constexpr size_t kIntegerBytesMax = 255;

[[noreturn]] void refuse_tuple(const std::string& problem) { throw Exception({ErrorCode::invalid, problem}); }

std::string big_endian(uint64_t number, size_t size) {
  std::string bytes(size, '\0');
  for (; size > 0; number >>= 8) bytes[--size] = static_cast<char>(number);
  return bytes;
}

uint64_t from_big_endian(std::string_view bytes) {
  uint64_t number = 0;
  for (const char byte : bytes) number = number << 8 | static_cast<uint8_t>(byte);
  return number;
}

std::string inverted(std::string_view bytes) {
  std::string result(bytes);
  for (char& byte : result) byte = static_cast<char>(~byte);
  return result;
}

template <class Bits>
constexpr Bits kSignBit = Bits{1} << (8 * sizeof(Bits) - 1);

class TuplePacker {
 public:
  std::string pack(const Tuple& tuple) && {
    put_elements(tuple);
    return std::move(out_);
  }

 private:
  void put_elements(const Tuple& tuple) {
    for (const auto& element : tuple.elements) std::visit([this](const auto& value) { put(value); }, element.value);
  }
  void put_code(size_t code) { out_ += static_cast<char>(code); }

  void put(std::nullptr_t) {
    put_code(kNullCode);
    if (depth_ > 0) out_ += kZeroEscape;
  }
  void put(const Element::Bytes& bytes) { put_string(kBytesCode, bytes.data); }
  void put(const std::string& text) {
    if (!base::is_utf8(text)) refuse_tuple("a text in a tuple is not valid UTF-8; store it as bytes");
    put_string(kTextCode, text);
  }
  void put(const Tuple& nested) {
    check_tuple_depth(++depth_);
    put_code(kNestedCode);
    put_elements(nested);
    out_ += '\0';
    --depth_;
  }
  void put(int64_t number) {
    const auto bits = static_cast<uint64_t>(number);
    put_integer(number < 0, big_endian(number < 0 ? 0 - bits : bits, 8));
  }
  void put(const Element::BigInteger& number) { put_integer(number.negative, number.magnitude); }
  void put(float number) { put_real(kFloatCode, std::bit_cast<uint32_t>(number)); }
  void put(double number) { put_real(kDoubleCode, std::bit_cast<uint64_t>(number)); }
  void put(bool flag) { put_code(flag ? kTrueCode : kFalseCode); }
  void put(const Element::Uuid& uuid) {
    put_code(kUuidCode);
    out_.append(uuid.begin(), uuid.end());
  }

  void put_string(TupleCode code, std::string_view bytes) {
    put_code(code);
    for (const char byte : bytes) {
      out_ += byte;
      if (byte == '\0') out_ += kZeroEscape;
    }
    out_ += '\0';
  }

  // Inverting the bytes of a negative number makes a greater magnitude sort first.
  void put_integer(bool negative, std::string_view magnitude) {
    magnitude.remove_prefix(std::min(magnitude.find_first_not_of('\0'), magnitude.size()));
    const size_t size = magnitude.size();
    if (size > kIntegerBytesMax)
      refuse_tuple("an integer in a tuple has " + std::to_string(size) + " bytes (limit " +
                   std::to_string(kIntegerBytesMax) + ")");
    if (size <= 8) {
      put_code(negative ? kZeroCode - size : kZeroCode + size);
    } else {
      put_code(negative ? kLongNegativeCode : kLongPositiveCode);
      put_code(negative ? ~size : size);
    }
    out_ += negative ? inverted(magnitude) : magnitude;
  }

  template <class Bits>
  void put_real(TupleCode code, Bits bits) {
    put_code(code);
    out_ += big_endian((bits & kSignBit<Bits>) != 0 ? ~bits : bits ^ kSignBit<Bits>, sizeof bits);
  }

  std::string out_;
  size_t depth_ = 0;
};

class TupleUnpacker {
 public:
  explicit TupleUnpacker(std::string_view key) : key_(key), rest_(key) {}

  Tuple unpack() {
    Tuple tuple;
    while (!rest_.empty()) tuple.elements.push_back(take_element(0));
    return tuple;
  }

 private:
  [[noreturn]] void fail(const std::string& problem) const {
    constexpr size_t kShown = 100;
    refuse_tuple("the key " + base::escape(key_.substr(0, kShown)) + " is not a packed tuple: " + problem +
                 " at byte " + std::to_string(key_.size() - rest_.size()));
  }

  std::string_view take(size_t size) {
    if (size > rest_.size()) fail("an element is incomplete");
    const auto bytes = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return bytes;
  }
  uint8_t take_byte() { return static_cast<uint8_t>(take(1)[0]); }
  bool take_if(char byte) { return rest_.starts_with(byte) && !take(1).empty(); }

  Element take_element(size_t depth) {
    const uint8_t code = take_byte();
    if (code >= kLongNegativeCode && code <= kLongPositiveCode) return take_integer(code);
    switch (code) {
      case kNullCode: return nullptr;
      case kBytesCode: return Element::Bytes{take_string()};
      case kTextCode: return take_text();
      case kNestedCode: return take_nested(depth + 1);
      case kFloatCode: return std::bit_cast<float>(take_real<uint32_t>());
      case kDoubleCode: return std::bit_cast<double>(take_real<uint64_t>());
      case kFalseCode: return false;
      case kTrueCode: return true;
      case kUuidCode: return take_uuid();
      default: fail("unknown type code " + std::to_string(code));
    }
  }

  std::string take_string() {
    std::string bytes;
    for (char byte = take(1)[0]; byte != '\0' || take_if(kZeroEscape); byte = take(1)[0]) bytes += byte;
    return bytes;
  }

  std::string take_text() {
    auto text = take_string();
    if (!base::is_utf8(text)) fail("a text is not valid UTF-8");
    return text;
  }

  Tuple take_nested(size_t depth) {
    check_tuple_depth(depth);
    Tuple nested;
    while (true) {
      if (!take_if('\0'))
        nested.elements.push_back(take_element(depth));
      else if (take_if(kZeroEscape))
        nested.elements.emplace_back();
      else
        return nested;
    }
  }

  Element take_integer(uint8_t code) {
    const bool negative = code < kZeroCode, long_form = code == kLongNegativeCode || code == kLongPositiveCode;
    size_t size = negative ? kZeroCode - code : code - kZeroCode;
    if (long_form) size = take_byte() ^ (negative ? 0xffU : 0U);
    auto magnitude = negative ? inverted(take(size)) : std::string(take(size));
    // Each integer has one encoding, except that some of FoundationDB's bindings use the long form for 2^64 - 1.
    if (magnitude.starts_with('\0') || (long_form && size <= 8 && magnitude != std::string(8, '\xff')))
      fail("an integer is not in its shortest form");
    const uint64_t bits = from_big_endian(magnitude);
    if (size > 8 || bits > uint64_t{INT64_MAX} + (negative ? 1 : 0))
      return Element::BigInteger{negative, std::move(magnitude)};
    return static_cast<int64_t>(negative ? 0 - bits : bits);
  }

  template <class Bits>
  Bits take_real() {
    const auto bits = static_cast<Bits>(from_big_endian(take(sizeof(Bits))));
    return (bits & kSignBit<Bits>) != 0 ? bits ^ kSignBit<Bits> : ~bits;
  }

  Element::Uuid take_uuid() {
    Element::Uuid uuid{};
    std::ranges::copy(take(uuid.size()), uuid.begin());
    return uuid;
  }

  std::string_view key_, rest_;
};

template <class T, class Function>
Result<T> catching_refusal(const Function& function) {
  try {
    return function();
  } catch (const Exception& refusal) {
    return Error{refusal.code(), refusal.what()};
  }
}

}  // namespace

void check_tuple_depth(size_t depth) {
  if (depth > kTupleDepthMax) refuse_tuple("tuples are nested more than " + std::to_string(kTupleDepthMax) + " deep");
}

}  // namespace cantle::api

namespace cantle {
inline namespace v0 {

Result<std::string> Tuple::pack() const {
  return api::catching_refusal<std::string>([this] { return api::TuplePacker().pack(*this); });
}

Result<Tuple> Tuple::unpack(std::string_view key) {
  return api::catching_refusal<Tuple>([key] { return api::TupleUnpacker(key).unpack(); });
}

}  // namespace v0
}  // namespace cantle

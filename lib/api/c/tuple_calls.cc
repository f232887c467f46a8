// The tuple keys of the C interface.

#include <algorithm>
#include <memory>
#include <new>

#include "lib/api/c/arguments.h"
#include "lib/api/c/outcome.h"
#include "lib/api/tuple/codec.h"

namespace cantle::capi {
namespace {

Tuple tuple_of(const cantle_element* elements, size_t count, size_t depth);

Element::Uuid uuid_of(cantle_bytes given) {
  Element::Uuid uuid{};
  const auto bytes = bytes_of(given, "a UUID");
  if (bytes.size() != uuid.size()) refuse("a UUID has " + std::to_string(bytes.size()) + " bytes; it needs 16");
  std::ranges::copy(bytes, uuid.begin());
  return uuid;
}

Element element_of(const cantle_element& element, size_t depth) {
  switch (element.type) {
    case CANTLE_ELEMENT_NULL: return nullptr;
    case CANTLE_ELEMENT_BYTES: return Element::Bytes{bytes_of(element.bytes, "an element")};
    case CANTLE_ELEMENT_TEXT: return bytes_of(element.bytes, "an element");
    case CANTLE_ELEMENT_TUPLE: return tuple_of(element.elements, element.count, depth + 1);
    case CANTLE_ELEMENT_INTEGER: return element.integer;
    case CANTLE_ELEMENT_BIG_INTEGER:
      return Element::BigInteger{element.integer < 0, bytes_of(element.bytes, "an element")};
    case CANTLE_ELEMENT_FLOAT: return static_cast<float>(element.real);
    case CANTLE_ELEMENT_DOUBLE: return element.real;
    case CANTLE_ELEMENT_BOOL: return element.integer != 0;
    case CANTLE_ELEMENT_UUID: return uuid_of(element.bytes);
    default: refuse("the type of an element is " + std::to_string(element.type) + "; use a CANTLE_ELEMENT constant");
  }
}

Tuple tuple_of(const cantle_element* elements, size_t count, size_t depth) {
  api::check_tuple_depth(depth);
  const auto given = array_of(elements, count, "the list of elements");
  Tuple tuple;
  tuple.elements.reserve(count);
  for (const auto& element : given) tuple.elements.push_back(element_of(element, depth));
  return tuple;
}

// A cantle_tuple, and the memory that it points to.
struct OwnedTuple : cantle_tuple {
  OwnedTuple() : cantle_tuple{} {}

  cantle_element view(const Tuple& nested) {
    std::vector<cantle_element> views;
    views.reserve(nested.elements.size());
    for (const auto& element : nested.elements) {
      views.push_back(std::visit([this](const auto& value) { return view(value); }, element.value));
      views.back().type = static_cast<cantle_element_type>(element.value.index());
    }
    const auto& kept = lists.emplace_back(std::move(views));
    return {{}, 0, 0, {}, kept.data(), kept.size()};
  }
  static cantle_element scalar(int64_t integer, double real, cantle_bytes bytes) {
    return {{}, integer, real, bytes, nullptr, 0};
  }
  static cantle_element view(std::nullptr_t) { return {}; }
  static cantle_element view(const Element::Bytes& bytes) { return view(bytes.data); }
  static cantle_element view(const std::string& text) { return scalar(0, 0, view_of(text)); }
  static cantle_element view(int64_t number) { return scalar(number, 0, {}); }
  static cantle_element view(const Element::BigInteger& n) {
    return scalar(n.negative ? -1 : 1, 0, view_of(n.magnitude));
  }
  static cantle_element view(double number) { return scalar(0, number, {}); }
  static cantle_element view(bool flag) { return scalar(flag ? 1 : 0, 0, {}); }
  static cantle_element view(const Element::Uuid& uuid) {
    return scalar(0, 0, {reinterpret_cast<const char*>(uuid.data()), uuid.size()});
  }

  std::string text;  // the packed bytes, or the message of an error
  Tuple unpacked;
  std::vector<std::vector<cantle_element>> lists;
};

static_assert(std::variant_size_v<decltype(Element::value)> == CANTLE_ELEMENT_UUID + 1,
              "both interfaces number their element types alike");

template <class Fill>
cantle_tuple* new_tuple(const Fill& fill) noexcept {
  try {
    auto tuple = std::make_unique<OwnedTuple>();
    try {
      fill(*tuple);
      tuple->message = "";
      tuple->packed = view_of(tuple->text);
    } catch (const Exception& refusal) {
      tuple->code = static_cast<cantle_code>(refusal.code());
      tuple->text = refusal.what();
      tuple->message = tuple->text.c_str();
      tuple->packed = {nullptr, 1};  // an empty prefix would select every key, whereas requests refuse this
    }
    return tuple.release();
  } catch (const std::bad_alloc&) {
    return nullptr;
  }
}

}  // namespace

extern "C" {

cantle_tuple* cantle_pack(const cantle_element* elements, size_t count) {
  return new_tuple([&](OwnedTuple& tuple) { tuple.text = tuple_of(elements, count, 0).pack().value(); });
}

cantle_tuple* cantle_unpack(cantle_bytes key) {
  return new_tuple([&](OwnedTuple& tuple) {
    tuple.text = bytes_of(key, "the key");
    tuple.unpacked = Tuple::unpack(tuple.text).value();
    const auto all = tuple.view(tuple.unpacked);
    tuple.elements = all.elements;
    tuple.count = all.count;
  });
}

void cantle_tuple_free(cantle_tuple* tuple) { delete static_cast<OwnedTuple*>(tuple); }

}  // extern "C"
}  // namespace cantle::capi

// Reply: a RESP value, independent of the protocol version in which it is sent.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <vector>

#include "cmd/respgate/protocol/numbers.h"

namespace cantle::respgate {

constexpr size_t kReplyBytesMax = size_t{64} << 20;  // as counted by Reply::bytes()

struct Reply {
  enum class Kind : uint8_t {
    null,
    null_array,
    status,
    error,
    integer,
    boolean,
    bulk,
    real,
    big_number,
    verbatim,  // the text starts with a format such as "txt:"
    array,
    set,
    map,       // keys and values alternate
    push,      // an array in RESP2
    sequence,  // any number of replies to one request
  };

  Kind kind = Kind::null;
  int64_t number = 0;
  std::string text{};
  std::vector<Reply> items{};
  size_t item_bytes = 0;

  // The memory of the running transaction's replies. add() raises it, so no command has to. Workspace resets it, and
  // ClusterStore preserves it while the fiber is suspended.
  static inline thread_local size_t built_bytes = 0;

  static Reply null() { return {}; }
  static Reply null_array() { return {.kind = Kind::null_array}; }
  static Reply status(std::string line) { return {.kind = Kind::status, .text = std::move(line)}; }
  static Reply ok() { return status("OK"); }
  static Reply error(std::string line) { return {.kind = Kind::error, .text = std::move(line)}; }
  template <class T>
  static Reply integer(T value) {
    return {.kind = Kind::integer, .number = static_cast<int64_t>(value)};
  }
  static Reply bulk(std::string value) { return {.kind = Kind::bulk, .text = std::move(value)}; }
  static Reply bulk_or_null(const std::string* value) { return value != nullptr ? bulk(*value) : null(); }
  static Reply real(double value) { return {.kind = Kind::real, .text = format_double(value)}; }
  static Reply array(std::initializer_list<Reply> elements = {}, Kind as = Kind::array);
  static Reply map(std::initializer_list<Reply> elements = {}) { return array(elements, Kind::map); }
  template <class Range>
  static Reply bulks(const Range& values, Kind as = Kind::array) {
    Reply out{.kind = as};
    for (const auto& value : values) out.add(bulk(std::string(value)));
    return out;
  }

  // Returns false and drops the item once the reply is oversized. An oversized reply must not be sent.
  bool add(Reply item);
  // Adds two elements in RESP2, and an array of two in RESP3.
  bool add_pair(Reply first, Reply second, bool resp3);
  size_t bytes() const { return sizeof(Reply) + text.size() + item_bytes; }
  bool oversized() const { return bytes() > kReplyBytesMax; }
};

void encode_reply(const Reply& reply, bool resp3, std::string& out);

}  // namespace cantle::respgate

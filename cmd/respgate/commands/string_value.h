// StringValue: the string at a key, whether it is one record or a LongString. An absent key reads as empty.
//
// Ownership: it is valid during one command, until the key is replaced or erased by other means.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "cmd/respgate/commands/arguments.h"

namespace cantle::respgate {

class StringValue {
 public:
  static base::Result<StringValue> find(View& view, const std::string& key);  // the error is WRONGTYPE

  bool present() const { return entry_ != nullptr; }
  uint64_t size() const;
  std::string read(uint64_t offset, uint64_t length) const;         // clipped to the size
  std::string read_padded(uint64_t offset, uint64_t length) const;  // with zero bytes past the end
  Reply reply(Slice range) const;                                   // reads nothing if the reply is oversized
  Reply reply() const { return present() ? reply({0, size()}) : Reply::null(); }
  // Creates the string or extends it with zero bytes as needed. An error changes nothing.
  base::Status write(uint64_t offset, std::string_view bytes);

 private:
  StringValue(View& view, const std::string& key) : view_(&view), key_(&key), entry_(view.entry(key)) {}

  View* view_;
  const std::string* key_;
  Entry* entry_;
};

// Unlike slice(), an end before the start of the string selects its first element.
Slice string_slice(int64_t start, int64_t stop, size_t size);
// GETRANGE and BITCOUNT find nothing in such a range, even if string_slice() would.
inline bool is_reversed_from_end(int64_t start, int64_t stop) { return start < 0 && start > stop; }

}  // namespace cantle::respgate

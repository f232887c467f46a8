// Item: a bounded piece of a Redis value. Values of any size move between files, payloads and the table as sequences
// of items.
//
// A string has at least one Chunk. A stream has its entries, then its counters, then each group followed by its
// consumers and its pending entries in ID order.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <variant>

#include "cmd/respgate/data/stream.h"
#include "cmd/respgate/rdb/format.h"
#include "lib/common/base/bytes.h"

namespace cantle::respgate::rdb {

constexpr size_t kStringBytesMax = size_t{512} << 20;
constexpr size_t kStringChunkBytes = size_t{256} << 10;
constexpr size_t kEntryStringsMax = 1000000;  // names and values of one stream entry
constexpr size_t kPartItemsMax = 20000;       // for RESTOREPART

struct Chunk {
  std::string bytes{};
};
struct ListElement {
  std::string value{};
};
struct SetMember {
  std::string member{};
};
struct HashField {
  std::string member{}, value{};
};
// A field of a hash with field TTLs. An Encoder needs the first field of such a hash in this form.
struct ExpiringField {
  std::string member{}, value{};
  int64_t at_ms = 0;  // Unix time; 0: never
};
struct ScoredMember {
  std::string member{};
  double score = 0;
};
struct StreamEntry {
  StreamId id{};
  Stream::Fields fields{};
};
struct GroupConsumer {
  std::string group{};
  Stream::Consumer consumer{};
};
struct GroupPending {
  std::string group{};
  Stream::Pending pending{};
};

// The indexes are part of the encoding of parts.
using Item = std::variant<Chunk, ListElement, SetMember, HashField, ScoredMember, StreamEntry, Stream::Counters,
                          Stream::Group, GroupConsumer, GroupPending, ExpiringField>;
using ItemSink = std::function<base::Status(const Item&)>;

Tag type_of(const Item& item);                   // the encoding in which its value is written
const std::string* member_of(const Item& item);  // null unless the order of the items is irrelevant
size_t bytes_of(const Item& item);               // at least what put_item() appends

// A part, as used by DUMPPART and RESTOREPART, is a sequence of items. Each is its index followed by its fields, with
// numbers and strings in the uncompressed RDB encodings.
void put_item(std::string& part, const Item& item);
base::Status read_part(std::string_view part, const ItemSink& sink);

// Equal for equal values, regardless of the order of members and of how a string is divided.
class Digest {
 public:
  void add(const Item& item);
  std::string bytes() const;
  bool operator==(const Digest&) const = default;

 private:
  base::Hash128 sum_;
  uint64_t position_ = 0, string_checksum_ = 0;
};

}  // namespace cantle::respgate::rdb

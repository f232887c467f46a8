#include "cmd/respgate/rdb/packed.h"

#include <algorithm>

#include "cmd/respgate/protocol/numbers.h"
#include "cmd/respgate/rdb/format.h"

namespace cantle::respgate::rdb {

namespace {

constexpr uint64_t kCountUnknown = 0xffff;
constexpr uint8_t kPackedEnd = 0xff;
constexpr unsigned kBackLengthBytesMax = 5;

}  // namespace

PackedReader::PackedReader(Packing packing, std::string_view bytes, Input& outer)
    : packing_(packing), in_(bytes), outer_(outer), size_(bytes.size()) {
  require(in_.little(4) == size_);
  if (packing == Packing::ziplist) in_.bytes(4);  // offset of the last element
  announced_ = in_.little(2);
}

void PackedReader::require(bool condition) {
  outer_.require(condition && in_.ok(), packing_ == Packing::ziplist ? "invalid ziplist" : "invalid listpack");
}

bool PackedReader::more() {
  const bool ended = in_.peek() == kPackedEnd;
  require(!ended || (in_.offset() + 1 == size_ && (announced_ == count_ || announced_ == kCountUnknown)));
  return !ended && outer_.ok();
}

std::string PackedReader::text() {
  require(in_.peek() != kPackedEnd);
  const auto start = in_.offset();
  auto element = packing_ == Packing::ziplist ? ziplist_element() : listpack_element();
  // A listpack element ends with its own size, in groups of 7 bits.
  const uint64_t expected = packing_ == Packing::listpack ? in_.offset() - start : 0;
  uint64_t found = 0;
  for (unsigned i = 0; i < kBackLengthBytesMax && found != expected; ++i) found = found << 7 | (in_.byte() & 0x7f);
  require(found == expected);
  ++count_;
  return element;
}

int64_t PackedReader::integer() {
  const auto number = parse_integer(text());
  require(number.has_value());
  return number.value_or(0);
}

std::string PackedReader::ziplist_element() {
  if (in_.byte() == 0xfe) in_.bytes(4);  // size of the previous element
  if (in_.peek() <= 0x80) return std::string(in_.bytes(in_.length()));
  switch (const int first = in_.byte()) {
    case 0xfe: return std::to_string(in_.signed_little(1));
    case 0xc0: return std::to_string(in_.signed_little(2));
    case 0xf0: return std::to_string(in_.signed_little(3));
    case 0xd0: return std::to_string(in_.signed_little(4));
    case 0xe0: return std::to_string(in_.signed_little(8));
    default: require(first >= 0xf1 && first <= 0xfd); return std::to_string(first - 0xf1);
  }
}

std::string PackedReader::listpack_element() {
  const int first = in_.byte();
  if (first < 0x80) return std::to_string(first);
  if (first < 0xc0) return std::string(in_.bytes(first & 0x3f));
  if (first < 0xe0) return std::to_string(((first & 0x0f) << 8 | in_.byte()) - ((first & 0x10) << 8));
  if (first < 0xf0) return std::string(in_.bytes((first & 0x0f) << 8 | in_.byte()));
  if (first == 0xf0) return std::string(in_.bytes(in_.little(4)));
  require(first <= 0xf4);
  return std::to_string(in_.signed_little(first < 0xf4 ? first - 0xef : 8));
}

bool depends_on_dialect(std::string_view text) {
  const auto size = 5 + text.size();
  return size == 0x3fff || size == 0x1fffff || size == 0xfffffff;
}

void ListpackWriter::add_text(std::string_view text, Dialect dialect) {
  const auto start = body_.size();
  if (text.size() < 0x40) {
    put_big(body_, 0x80 | text.size(), 1);
  } else if (text.size() < 0x1000) {
    put_big(body_, 0xe000 | text.size(), 2);
  } else {
    put_little(body_, text.size() << 8 | 0xf0, 5);
  }
  body_ += text;
  end_element(start, dialect == Dialect::redis_7 && depends_on_dialect(text));
}

void ListpackWriter::add_integer(int64_t number) {
  const auto start = body_.size();
  if (number >= 0 && number < 0x80) {
    put_big(body_, number, 1);
  } else {
    const bool narrow = number >= INT16_MIN && number <= INT16_MAX;
    body_ += narrow ? '\xf1' : '\xf4';
    put_little(body_, number, narrow ? 2 : 8);
  }
  end_element(start);
}

void ListpackWriter::end_element(size_t start, bool extra_group) {
  const uint64_t size = body_.size() - start;
  unsigned groups = 1;
  while (size >> (7 * groups) != 0) ++groups;
  if (extra_group) ++groups;
  put_big(body_, size >> (7 * --groups), 1);
  while (groups-- > 0) put_big(body_, size >> (7 * groups) | 0x80, 1);
  ++count_;
}

void ListpackWriter::append(const ListpackWriter& other) {
  body_ += other.body_;
  count_ += other.count_;
}

std::string ListpackWriter::finish() const {
  std::string out;
  put_little(out, 4 + 2 + body_.size() + 1, 4);
  put_little(out, std::min(count_, kCountUnknown), 2);
  out += body_;
  put_big(out, kPackedEnd, 1);
  return out;
}

}  // namespace cantle::respgate::rdb

#include "lib/redis/page.h"

#include <algorithm>
#include <array>
#include <boost/endian/conversion.hpp>

#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

// The value of an inner item: ID, tag, count and size.
constexpr size_t kRefTagAt = 8, kRefCountAt = 16, kRefSizeAt = 22, kRefBytes = 26;
constexpr uint64_t kPageCountMax = uint64_t{1} << 47;
constexpr size_t kPageBytesMax = size_t{1} << 30;
constexpr uint8_t kPageLevelMax = 64;
constexpr size_t kLengthBytesMax = 5;

char* write_sized(char* out, std::string_view text) {
  size_t length = text.size();
  for (; length >= 0x80; length >>= 7) *out++ = static_cast<char>(length | 0x80);
  *out++ = static_cast<char>(length);
  return std::copy(text.begin(), text.end(), out);
}

// For bytes that have been validated.
std::string_view read_sized(const char* in) {
  size_t length = 0;
  for (unsigned shift = 0;; shift += 7) {
    const auto byte = static_cast<unsigned char>(*in++);
    length |= size_t{byte & 0x7fU} << shift;
    if (byte < 0x80) return {in, length};
  }
}

}  // namespace

void add_children(std::vector<PageRef>& refs, const Page& page) {
  for (size_t i = 0; !page.is_leaf() && i < page.size(); ++i) refs.push_back(page.child(i));
}

size_t sized_bytes(std::string_view text) {
  size_t bytes = 1 + text.size();
  for (size_t length = text.size(); length >= 0x80; length >>= 7) ++bytes;
  return bytes;
}

void put_sized(std::string& out, std::string_view text) {
  const size_t at = out.size();
  out.resize(at + sized_bytes(text));
  write_sized(out.data() + at, text);
}

std::optional<std::string_view> take_sized(std::string_view& in) {
  size_t length = 0;
  for (size_t i = 0; i < std::min(in.size(), kLengthBytesMax); ++i) {
    const auto byte = static_cast<unsigned char>(in[i]);
    length |= size_t{byte & 0x7fU} << (7 * i);
    if (byte >= 0x80) continue;
    if (length > in.size() - i - 1) break;
    const auto text = in.substr(i + 1, length);
    in.remove_prefix(i + 1 + length);
    return text;
  }
  return std::nullopt;
}

std::optional<Page> Page::decode(uint8_t page_level, std::string_view encoding) {
  if (page_level > kPageLevelMax || encoding.size() > kPageBytesMax) return std::nullopt;
  Page page(page_level);
  page.bytes_.assign(encoding.begin(), encoding.end());
  page.ends_.reserve(std::min<size_t>(encoding.size() / 2, 256));
  for (auto rest = encoding; !rest.empty();) {
    const auto key = take_sized(rest), value = take_sized(rest);
    if (!key || !value) return std::nullopt;
    page.ends_.push_back(static_cast<uint32_t>(encoding.size() - rest.size()));
    if (page.is_leaf()) continue;
    if (value->size() != kRefBytes) return std::nullopt;
    const auto ref = page.child(page.size() - 1);
    page.count_ += ref.count;
    if (ref.id == 0 || ref.count == 0 || page.count_ > kPageCountMax || ref.bytes == 0 || ref.bytes > kPageBytesMax)
      return std::nullopt;
  }
  if (!page.is_leaf() && page.ends_.empty()) return std::nullopt;
  page.shrink();
  return page;
}

PageItem Page::item(size_t index) const {
  const auto key = read_sized(bytes_.data() + offset(index));
  return {key, read_sized(key.data() + key.size())};
}

PageRef Page::child(size_t index) const {
  const auto* ref = reinterpret_cast<const unsigned char*>(bytes_.data()) + ends_[index] - kRefBytes;
  return {boost::endian::load_big_u64(ref), boost::endian::load_big_u64(ref + kRefTagAt), child_count(index),
          boost::endian::load_big_u32(ref + kRefSizeAt), static_cast<uint8_t>(level_ - 1)};
}

uint64_t Page::child_count(size_t index) const {
  const auto* ref = reinterpret_cast<const unsigned char*>(bytes_.data()) + ends_[index] - kRefBytes;
  return boost::endian::load_big_u64(ref + kRefCountAt) >> 16;
}

size_t Page::search(std::string_view key) const {
  const size_t skipped = is_leaf() ? 0 : 1;
  size_t low = skipped, high = size();
  while (low < high) {
    const size_t middle = (low + high) / 2;
    const int order = read_sized(bytes_.data() + offset(middle)).compare(key);
    if (order < 0 || (order == 0 && !is_leaf()))
      low = middle + 1;
    else
      high = middle;
  }
  return low - skipped;
}

void Page::insert(size_t index, PageItem added) {
  const size_t at = offset(index);
  const size_t length = sized_bytes(added.key) + sized_bytes(added.value);
  const size_t total = bytes_.size() + length;
  CHECK(total <= kPageBytesMax);
  // Doubling would waste much of the memory of a large transaction.
  if (total > bytes_.capacity()) bytes_.reserve(total + bytes_.size() / 4 + 64);
  bytes_.insert(bytes_.begin() + static_cast<ptrdiff_t>(at), length, 0);
  write_sized(write_sized(bytes_.data() + at, added.key), added.value);
  ends_.insert(ends_.begin() + static_cast<ptrdiff_t>(index), static_cast<uint32_t>(at));
  for (size_t i = index; i < ends_.size(); ++i) ends_[i] += static_cast<uint32_t>(length);
}

void Page::insert_child(size_t index, std::string_view key, const PageRef& ref) {
  constexpr std::array<char, kRefBytes> kBlank{};
  insert(index, {key, {kBlank.data(), kBlank.size()}});
  set_child(index, ref);
}

void Page::set_child(size_t index, const PageRef& ref) {
  count_ = count_ - child_count(index) + ref.count;
  auto* out = reinterpret_cast<unsigned char*>(bytes_.data()) + ends_[index] - kRefBytes;
  boost::endian::store_big_u64(out, ref.id);
  boost::endian::store_big_u64(out + kRefTagAt, ref.tag);
  boost::endian::store_big_u48(out + kRefCountAt, ref.count);
  boost::endian::store_big_u32(out + kRefSizeAt, ref.bytes);
}

void Page::set_child_key(size_t index, std::string_view key) {
  if (item(index).key == key) return;
  const auto ref = child(index);
  erase(index, index + 1);
  insert_child(index, key, ref);
}

void Page::erase(size_t begin, size_t end) {
  for (size_t i = begin; !is_leaf() && i < end; ++i) count_ -= child_count(i);
  const auto from = static_cast<ptrdiff_t>(offset(begin)), to = static_cast<ptrdiff_t>(offset(end));
  bytes_.erase(bytes_.begin() + from, bytes_.begin() + to);
  ends_.erase(ends_.begin() + static_cast<ptrdiff_t>(begin), ends_.begin() + static_cast<ptrdiff_t>(end));
  for (size_t i = begin; i < ends_.size(); ++i) ends_[i] -= static_cast<uint32_t>(to - from);
}

void Page::append(const Page& other, size_t begin) {
  const size_t from = other.offset(begin), to = bytes_.size();
  bytes_.insert(bytes_.end(), other.bytes_.begin() + static_cast<ptrdiff_t>(from), other.bytes_.end());
  ends_.reserve(size() + other.size() - begin);
  for (size_t i = begin; i < other.size(); ++i) {
    ends_.push_back(static_cast<uint32_t>(other.ends_[i] - from + to));
    if (!is_leaf()) count_ += other.child_count(i);
  }
}

Page Page::split(size_t index) {
  Page right(level_);
  right.append(*this, index);
  erase(index, size());
  shrink();
  return right;
}

void Page::reserve(size_t items, size_t length) {
  ends_.reserve(items);
  bytes_.reserve(length);
}

void Page::shrink() {
  bytes_.shrink_to_fit();
  ends_.shrink_to_fit();
}

}  // namespace cantle::respgate

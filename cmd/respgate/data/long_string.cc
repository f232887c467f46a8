#include "cmd/respgate/data/long_string.h"

#include <algorithm>
#include <array>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

constexpr size_t kStringChunk = LongString::kChunkBytes;
constexpr std::array<char, kStringChunk> kZeroChunk{};

uint64_t string_chunks(uint64_t bytes) { return (bytes + kStringChunk - 1) / kStringChunk; }

}  // namespace

LongString::LongString(std::string_view text) : Collection(1) {
  base::put_u64_be(metadata_, 0);
  write(0, text);
}

uint64_t LongString::size() const { return base::get_u64_be(metadata_.data()); }

bool LongString::valid() const {
  return metadata_.size() == sizeof(uint64_t) && size() <= kBytesMax && trees_[0].size() == string_chunks(size());
}

std::string LongString::read(uint64_t offset, uint64_t length) const {
  std::string text;
  if (offset < size()) text.reserve(std::min(length, size() - offset));
  visit(offset, length, [&](std::string_view piece) {
    text += piece;
    return true;
  });
  return text;
}

bool LongString::visit(uint64_t offset, uint64_t length, Visitor<std::string_view> fn) const {
  if (offset >= size() || length == 0) return true;
  const uint64_t end = offset + std::min(length, size() - offset);
  const auto step = [&](std::string_view, std::string_view chunk) {
    const size_t skip = offset % kStringChunk, wanted = std::min(kStringChunk - skip, end - offset);
    const auto stored = chunk.substr(std::min(skip, chunk.size()), wanted);
    offset += wanted;
    if (!stored.empty() && !fn(stored)) return false;
    return stored.size() == wanted || fn({kZeroChunk.data(), wanted - stored.size()});
  };
  return trees_[0].visit(offset / kStringChunk, string_chunks(end), Direction::forward, step);
}

void LongString::write(uint64_t offset, std::string_view bytes) {
  CHECK(offset <= kBytesMax && bytes.size() <= kBytesMax - offset);
  auto& chunks = trees_[0];
  const uint64_t end = offset + bytes.size(), total = std::max(size(), end);
  // Chunks that are overwritten entirely need not be read.
  const uint64_t first_whole = string_chunks(offset), end_whole = end / kStringChunk;
  while (chunks.size() < string_chunks(total)) chunks.insert_at(chunks.size(), {});
  chunks.erase_range(first_whole, end_whole);
  while (!bytes.empty()) {
    const size_t index = offset / kStringChunk, skip = offset % kStringChunk;
    const auto piece = bytes.substr(0, kStringChunk - skip);
    if (piece.size() == kStringChunk) {
      chunks.insert_at(index, piece);
    } else {
      auto chunk = chunks.at(index).value;
      if (chunk.size() < skip) chunk.resize(skip);
      chunks.set_at(index, chunk.replace(skip, piece.size(), piece));
    }
    offset += piece.size();
    bytes.remove_prefix(piece.size());
  }
  metadata_.clear();
  base::put_u64_be(metadata_, total);
}

}  // namespace cantle::respgate

#include "lib/redis/page_records.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

constexpr size_t kPageBatchRecords = 1000;
constexpr size_t kPageBatchBytes = size_t{2} << 20;

size_t page_record_bytes(const PageRef& ref, size_t part) {
  return kPageTagBytes + std::min(kPagePartBytes, ref.bytes - part * kPagePartBytes);
}

}  // namespace

std::string page_key(const PageKey& key) {
  std::string out;
  out.reserve(kPageKeyBytes);
  out += kPageKeyPrefix;
  base::put_u64_be(out, key.tree);
  base::put_u64_be(out, key.page);
  out += static_cast<char>(key.part >> 8);
  out += static_cast<char>(key.part);
  return out;
}

std::string owner_key(TreeId tree) {
  std::string out(kOwnerKeyPrefix);
  base::put_u64_be(out, tree);
  return out;
}

std::optional<PageKey> parse_page_key(std::string_view key) {
  if (key.size() != kPageKeyBytes || !key.starts_with(kPageKeyPrefix)) return std::nullopt;
  const char* ids = key.data() + kPageKeyPrefix.size();
  return PageKey{base::get_u64_be(ids), base::get_u64_be(ids + sizeof(TreeId)),
                 static_cast<uint16_t>(base::get_u32_be(key.data() + key.size() - sizeof(uint32_t)))};
}

std::optional<TreeId> parse_owner_key(std::string_view key) {
  if (key.size() != kOwnerKeyPrefix.size() + sizeof(TreeId) || !key.starts_with(kOwnerKeyPrefix)) return std::nullopt;
  return base::get_u64_be(key.data() + kOwnerKeyPrefix.size());
}

size_t page_parts(size_t page_bytes) { return (page_bytes + kPagePartBytes - 1) / kPagePartBytes; }

void add_page_keys(std::vector<std::string>& keys, TreeId tree, const PageRef& ref) {
  for (size_t part = 0; part < page_parts(ref.bytes); ++part)
    keys.push_back(page_key({tree, ref.id, static_cast<uint16_t>(part)}));
}

std::string page_record(const Page& page, uint64_t tag, size_t part) {
  std::string record;
  base::put_u64_be(record, tag);
  record += page.bytes().substr(part * kPagePartBytes, kPagePartBytes);
  return record;
}

std::vector<std::string> PageReads::next_keys(TreeId tree) const {
  std::vector<std::string> keys;
  size_t bytes = 0;
  for (size_t i = next_, part = part_; i < wanted_.size(); ++i, part = 0) {
    for (; part < page_parts(wanted_[i].bytes); ++part) {
      bytes += page_record_bytes(wanted_[i], part);
      if (keys.size() == kPageBatchRecords || bytes > kPageBatchBytes) return keys;
      keys.push_back(page_key({tree, wanted_[i].id, static_cast<uint16_t>(part)}));
    }
  }
  return keys;
}

bool PageReads::supply(std::span<const PageRecord> records, const Loaded& loaded) {
  bool intact = true;
  for (const auto& record : records) {
    CHECK(next_ < wanted_.size());
    const auto ref = wanted_[next_];
    if (record && record->size() == page_record_bytes(ref, part_) && base::get_u64_be(record->data()) == ref.tag)
      partial_.append(*record, kPageTagBytes);
    else
      intact = false;
    if (++part_ < page_parts(ref.bytes)) continue;
    if (auto page = Page::decode(ref.level, partial_); page && page->matches(ref))
      loaded(ref, std::make_shared<const Page>(std::move(*page)));
    else
      intact = false;
    partial_.clear();
    part_ = 0;
    ++next_;
  }
  return intact;
}

}  // namespace cantle::respgate

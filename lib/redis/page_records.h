// The reserved records of a tree: its pages, and its owner record, whose value is the stored key of the tree's head.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/redis/page.h"

namespace cantle::respgate {

constexpr std::string_view kPageKeyPrefix = "\xff\xfeRESPp";
constexpr std::string_view kOwnerKeyPrefix = "\xff\xfeRESPo";
constexpr size_t kPageKeyBytes = kPageKeyPrefix.size() + 18;
constexpr size_t kPageTagBytes = 8;
constexpr size_t kPagePartBytes = size_t{512} << 10;  // a longer page continues in further records

struct PageKey {
  TreeId tree = 0;
  PageId page = 0;
  uint16_t part = 0;
};

std::string page_key(const PageKey& key);
std::string owner_key(TreeId tree);
std::optional<PageKey> parse_page_key(std::string_view key);
std::optional<TreeId> parse_owner_key(std::string_view key);

using PageRecord = std::optional<std::string>;  // nothing: the key is absent

size_t page_parts(size_t page_bytes);
void add_page_keys(std::vector<std::string>& keys, TreeId tree, const PageRef& ref);
std::string page_record(const Page& page, uint64_t tag, size_t part);

// Divides the reads of pages into batches of at most 1,000 records and 2 MiB, and assembles the results.
class PageReads {
 public:
  using Loaded = std::function<void(const PageRef&, PagePtr)>;

  void add(const PageRef& ref) { wanted_.push_back(ref); }
  std::vector<std::string> next_keys(TreeId tree) const;  // none if all pages are loaded
  // Takes one result per key, and reports the pages in the order in which they were added. False if a record is absent
  // or malformed, or belongs to another version; the other pages are unaffected.
  [[nodiscard]] bool supply(std::span<const PageRecord> records, const Loaded& loaded);

 private:
  std::vector<PageRef> wanted_;
  size_t next_ = 0, part_ = 0;  // the first record that has not been supplied
  std::string partial_;
};

}  // namespace cantle::respgate

#include "lib/control/partc/key_audit.h"

#include <map>
#include <set>

#include "lib/common/base/bytes.h"
#include "lib/control/changes/local_files.h"
#include "lib/control/copy/redis_table.h"
#include "lib/redis/head.h"
#include "lib/redis/page_records.h"

namespace cantle::partc {
namespace {

// Identifies a version of a page record. `items` is 0 for a part of a longer page.
std::string page_summary(uint64_t tag, uint64_t bytes, uint64_t items) {
  std::string summary;
  for (const auto number : {tag, bytes, items}) base::put_u64_be(summary, number);
  return summary;
}
constexpr size_t kPageSummaryBytes = 3 * sizeof(uint64_t);

// A record does not give its level, so the contents follow the summary whenever they could be an inner page.
std::string summarize_page(uint16_t part, std::string_view record) {
  if (record.size() < respgate::kPageTagBytes) return {};
  const auto tag = base::get_u64_be(record.data());
  const auto body = record.substr(respgate::kPageTagBytes);
  if (part != 0 || body.size() >= respgate::kPagePartBytes) return page_summary(tag, body.size(), 0).append(record);
  const auto leaf = respgate::Page::decode(0, body);
  if (!leaf) return {};
  return page_summary(tag, body.size(), leaf->size()).append(respgate::Page::decode(1, body) ? record : "");
}

// The records of one tree.
class AuditedTree {
 public:
  explicit AuditedTree(respgate::TreeId tree) : id(tree) {}

  void add(std::string_view key, std::string_view value) {
    (model::is_redis_tree_key(key) ? records_ : heads_).emplace(key, value);
  }

  void check(DamagedKeys& damaged) const {
    for (const auto& [key, head] : heads_) {
      const char* cause = nullptr;
      if (!has_pages(respgate::top_of_stored(key, head).children))
        cause = "a page is missing or has the wrong contents";
      else if (find(respgate::owner_key(id)) != key)
        cause = "its owner record is missing or names another key";
      if (cause != nullptr)
        damaged.push_back({key, id, "Redis key " + respgate::describe_stored(key, head) + " is damaged: " + cause});
    }
  }

  respgate::TreeId id;

 private:
  std::string_view find(const std::string& key) const {
    const auto found = records_.find(key);
    return found == records_.end() ? std::string_view() : found->second;
  }

  bool has_pages(std::vector<respgate::PageRef> wanted) const {
    std::set<respgate::PageId> seen;
    while (!wanted.empty()) {
      const auto ref = wanted.back();
      wanted.pop_back();
      if (!seen.insert(ref.id).second || !has_page(ref, wanted)) return false;
    }
    return true;
  }

  bool has_page(const respgate::PageRef& ref, std::vector<respgate::PageRef>& children) const {
    std::vector<std::string> keys;
    respgate::add_page_keys(keys, id, ref);
    if (ref.level == 0 && find(keys.front()).starts_with(page_summary(ref.tag, ref.bytes, ref.count))) return true;
    std::vector<respgate::PageRecord> parts;
    for (const auto& key : keys) {
      const auto summary = find(key);
      if (summary.size() <= kPageSummaryBytes) return false;
      parts.emplace_back(summary.substr(kPageSummaryBytes));
    }
    respgate::PageReads reads;
    reads.add(ref);
    return reads.supply(parts, [&](const auto&, const respgate::PagePtr& page) { add_children(children, *page); });
  }

  std::map<std::string, std::string> heads_, records_;
};

}  // namespace

KeyAudit::KeyAudit(const model::Metadata& table)
    : enabled_(client::has_redis_pages(table)),
      mapping_(model::key_mapping(table)),
      sorted_(storage::temporary_directory()) {}

base::Status KeyAudit::add(std::string_view key, std::string_view value) {
  const auto tree = enabled_ ? respgate::tree_of_stored(key, value) : 0;
  if (tree == 0) return base::ok();
  // The key may be too long to follow the tree ID, so it precedes the value.
  std::string position, entry;
  base::put_u64_be(position, tree);
  base::put_u64_be(position, added_++);
  respgate::put_sized(entry, key);
  const auto page = respgate::parse_page_key(key);
  entry += page ? summarize_page(page->part, value) : std::string(value);
  return sorted_.add({position, entry});
}

base::Result<DamagedKeys> KeyAudit::finish() const {
  DamagedKeys damaged;
  AuditedTree tree(0);
  TRY(sorted_.for_each([&](const backup::Record& record) {
    if (const auto id = base::get_u64_be(record.key.data()); id != tree.id) {
      tree.check(damaged);
      tree = AuditedTree(id);
    }
    auto entry = record.value.value_or("");
    const auto key = respgate::take_sized(entry).value_or("");
    tree.add(key, entry);
    return base::ok();
  }));
  tree.check(damaged);
  return damaged;
}

}  // namespace cantle::partc

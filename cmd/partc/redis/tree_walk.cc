#include "cmd/partc/redis/tree_walk.h"

#include <set>

#include "lib/redis/head.h"

namespace cantle::partc {

constexpr int kWholeKeyAttempts = 1000;

base::Result<bool> TreeWalk::read(const respgate::TreeTop& top) {
  bool intact = true;
  std::set<respgate::PageId> seen;
  for (auto refs = top.children; !refs.empty();) {
    TRY_ASSIGN(const bool complete, read_level(top.tree, refs));
    intact = intact && complete;
    for (const auto& ref : std::exchange(refs, {})) {
      if (!seen.insert(ref.id).second) return false;
      if (const auto below = children_.find(ref.tag); below != children_.end())
        refs.insert(refs.end(), below->second.begin(), below->second.end());
    }
  }
  return intact;
}

base::Result<bool> TreeWalk::read_level(respgate::TreeId tree, const std::vector<respgate::PageRef>& refs) {
  respgate::PageReads reads;
  for (const auto& ref : refs)
    if (!children_.contains(ref.tag)) reads.add(ref);
  bool intact = true;
  auto status = base::ok();
  const auto loaded = [&](const respgate::PageRef& ref, const respgate::PagePtr& page) {
    add_children(children_[ref.tag], *page);
    if (status && each_) status = pass_on(tree, ref, *page);
  };
  for (auto keys = reads.next_keys(tree); !keys.empty(); keys = reads.next_keys(tree)) {
    TRY_ASSIGN(auto values, table_.read(keys));
    std::vector<respgate::PageRecord> records;
    for (auto& value : values) records.push_back(value ? respgate::PageRecord(std::move(value->value)) : std::nullopt);
    intact = reads.supply(records, loaded) && intact;
    TRY(status);
  }
  return intact;
}

base::Status TreeWalk::pass_on(respgate::TreeId tree, const respgate::PageRef& ref, const respgate::Page& page) const {
  std::vector<std::string> keys;
  respgate::add_page_keys(keys, tree, ref);
  for (size_t part = 0; part < keys.size(); ++part) TRY(each_({keys[part], page_record(page, ref.tag, part), {}}));
  return base::ok();
}

base::Result<bool> read_whole_key(const client::RedisTable& table, model::ScanRecord record,
                                  const client::EachRecord& each) {
  TreeWalk pages(table, each);
  for (int attempt = 1;; ++attempt) {
    const auto top = respgate::top_of_stored(record.key, record.value);
    if (top.tree == 0) return each(record);
    TRY_ASSIGN(const bool intact, pages.read(top));
    if (intact) {
      TRY(each({respgate::owner_key(top.tree), record.key, {}}));
      return each(record);
    }
    const auto name = "Redis key " + respgate::describe_stored(record.key, record.value);
    TRY_ASSIGN(const auto now, table.get(record.key));
    if (now && now->version == record.version)
      return base::fail(base::Code::corrupt, name + " lacks a page; run partc verify " + table.name + " --deep");
    if (attempt == kWholeKeyAttempts)
      return base::fail(base::Code::conflict, name + " changed while it was read; use --level linearizable");
    if (!now) return true;
    record.value = now->value;
    record.version = now->version;
    record.expires_ms = now->expires_ms;
  }
}

}  // namespace cantle::partc

// Follows respgate's trees through a copy of a table's records, without a gateway or its cache.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "cmd/respgate/data/value.h"
#include "lib/redis/page_records.h"

namespace cantle::test {

using RedisRecords = std::map<std::string, std::string>;

struct RedisTree {
  std::set<std::string> keys;  // of its owner and pages; empty for a flat value
  bool intact = true;
};

inline RedisTree follow_redis_tree(const RedisRecords& records, const std::string& head_key) {
  RedisTree found;
  const auto read = [&](const std::string& key) {
    found.keys.insert(key);
    return records.contains(key) ? respgate::PageRecord(records.at(key)) : std::nullopt;
  };
  auto top = respgate::top_of_record(records.at(head_key));
  if (top.tree == 0) return found;
  found.intact = read(respgate::owner_key(top.tree)) == head_key;
  for (respgate::PageReads reads; found.intact;) {
    for (const auto& ref : top.children) reads.add(ref);
    top.children.clear();
    std::vector<respgate::PageRecord> batch;
    for (const auto& key : reads.next_keys(top.tree)) batch.push_back(read(key));
    if (batch.empty()) break;
    found.intact = reads.supply(batch, [&](const respgate::PageRef&, const respgate::PagePtr& page) {
      for (size_t i = 0; !page->is_leaf() && i < page->size(); ++i) top.children.push_back(page->child(i));
    });
  }
  return found;
}

// An element of `bytes` bytes that carries a number, and the numbers of all such elements in a record or reply.
inline std::string numbered_element(uint64_t number, size_t bytes) {
  const auto label = "<element " + std::to_string(number) + ">";
  return std::string(bytes - label.size(), '.') + label;
}
inline std::vector<uint64_t> element_numbers(std::string_view text) {
  constexpr std::string_view kLabel = "<element ";
  std::vector<uint64_t> numbers;
  for (auto at = text.find(kLabel); at != std::string_view::npos; at = text.find(kLabel, at + 1))
    numbers.push_back(std::stoull(std::string(text.substr(at + kLabel.size(), 20))));
  return numbers;
}

}  // namespace cantle::test

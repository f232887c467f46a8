#include "lib/store/index/range_digest.h"

#include <algorithm>

namespace cantle::store {

void append_entry(std::string& out, std::string_view key, const model::Version& version) {
  base::put_u32_be(out, static_cast<uint32_t>(key.size()));
  out += key;
  out += version.view();
}

std::vector<model::DigestRange> summarize(const std::vector<model::DigestEntry>& entries) {
  std::vector<model::DigestRange> ranges;
  std::string bytes;
  for (size_t first = 0; first < entries.size(); first += kRangeEntries) {
    const size_t end = std::min(first + kRangeEntries, entries.size());
    bytes.clear();
    for (size_t i = first; i < end; i++) append_entry(bytes, entries[i].key, entries[i].version);
    ranges.push_back(
        {entries[first].key, entries[end - 1].key, static_cast<uint32_t>(end - first), base::hash128(bytes)});
  }
  return ranges;
}

std::vector<uint32_t> unmatched(size_t entries, const std::vector<uint32_t>& equal) {
  std::vector<uint32_t> rest;
  for (uint32_t i = 0; i < entries; i++)
    if (!std::binary_search(equal.begin(), equal.end(), i / kRangeEntries)) rest.push_back(i);
  return rest;
}

}  // namespace cantle::store

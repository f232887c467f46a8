#include "cmd/respgate/shared/logic/script_index.h"

#include <algorithm>
#include <map>
#include <set>

namespace cantle::respgate {

bool ScriptIndex::has(const std::string& digest) const {
  return std::ranges::find(entries, digest, &Entry::digest) != entries.end();
}

bool ScriptIndex::covers(const Entry& entry) const {
  return std::ranges::any_of(entries, [&](const Entry& other) {
    return other.digest == entry.digest && other.principal == entry.principal && (other.loaded || !entry.loaded);
  });
}

ScriptIndex::Digests ScriptIndex::add(const Entry& entry) {
  if (covers(entry)) return {};
  std::erase_if(entries, [&](const Entry& e) { return e.digest == entry.digest && e.principal == entry.principal; });
  entries.push_back(entry);
  Digests dropped;
  while (evict(dropped)) continue;
  return dropped;
}

// False: it is within its limits.
bool ScriptIndex::evict(Digests& dropped) {
  size_t bytes = 0, evals = 0;
  for (const auto& entry : entries) {
    bytes += entry.bytes;
    evals += !entry.loaded;
  }
  if (bytes <= kBytesMax && entries.size() <= kEntriesMax && evals <= kEvalEntriesMax) return false;
  const auto may_go = [&](const Entry& entry) { return evals == 0 || !entry.loaded; };
  std::map<std::string, size_t> shares;
  for (const auto& entry : entries)
    if (may_go(entry)) shares[entry.principal] += bytes > kBytesMax ? entry.bytes : 1;
  const auto largest = std::ranges::max_element(shares, {}, [](const auto& share) { return share.second; })->first;
  const auto oldest =
      std::ranges::find_if(entries, [&](const Entry& e) { return may_go(e) && e.principal == largest; });
  const auto digest = oldest->digest;
  entries.erase(oldest);
  if (!has(digest)) dropped.push_back(digest);
  return true;
}

ScriptIndex::Digests ScriptIndex::flush(const std::optional<std::string>& principal) {
  std::set<std::string> dropped;
  for (const auto& entry : entries) dropped.insert(entry.digest);
  std::erase_if(entries, [&](const Entry& entry) { return !principal || entry.principal == *principal; });
  for (const auto& entry : entries) dropped.erase(entry.digest);
  return {dropped.begin(), dropped.end()};
}

}  // namespace cantle::respgate

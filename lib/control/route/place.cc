#include "lib/control/route/place.h"

#include <algorithm>
#include <map>

#include "lib/control/route/move_order.h"

namespace cantle::route {

using base::Code;

namespace {

// a / wa < b / wb without fractions.
bool better(const Candidate& a, const Candidate& b) {
  const auto load = [](const Candidate& x, const Candidate& other) {
    return x.assignments * std::max<uint32_t>(other.weight, 1);
  };
  const auto la = load(a, b), lb = load(b, a);
  if (a.in_leader_rack != b.in_leader_rack) return a.in_leader_rack;
  if (a.slow != b.slow) return b.slow;
  if ((a.assignments == 0) != (b.assignments == 0)) return a.assignments == 0;
  if (la != lb) return la < lb;
  if (a.weight != b.weight) return a.weight > b.weight;
  if (a.free_bytes != b.free_bytes) return a.free_bytes > b.free_bytes;
  return a.id < b.id;
}

}  // namespace

base::Result<std::vector<model::ServerId>> place(std::vector<Candidate> candidates, size_t count,
                                                 std::vector<std::string> racks_taken,
                                                 const std::vector<std::string>& hosts_taken) {
  std::erase_if(candidates, [](const Candidate& c) { return c.weight == 0; });
  if (candidates.size() < count)
    return base::fail(Code::unavailable, std::to_string(count) + " servers are needed, but only " +
                                             std::to_string(candidates.size()) + " can take a replica; add servers");
  std::sort(candidates.begin(), candidates.end(), better);
  std::map<std::string, int> in_rack, on_host;
  for (auto& rack : racks_taken) ++in_rack[std::move(rack)];
  for (const auto& host : hosts_taken) ++on_host[host];
  const auto crowding = [&](const Candidate& c) {
    return std::pair(c.host.empty() ? 0 : on_host[c.host], c.rack.empty() ? 0 : in_rack[c.rack]);
  };
  std::vector<model::ServerId> chosen;
  while (chosen.size() < count) {
    const auto best = std::min_element(candidates.begin(), candidates.end(),
                                       [&](const auto& a, const auto& b) { return crowding(a) < crowding(b); });
    ++in_rack[best->rack];
    ++on_host[best->host];
    chosen.push_back(best->id);
    candidates.erase(best);
  }
  return chosen;
}

std::vector<Replacement> replacements(const model::Partition& partition, const std::vector<model::ServerId>& servers) {
  return safe_replacements(partition, servers, {});
}

}  // namespace cantle::route

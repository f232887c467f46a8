#include "lib/control/route/copysets.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

namespace cantle::route {
namespace {

constexpr size_t kShareUnits = size_t{1} << 28;  // shares are those of a table with this many partitions

class CopysetLister {
 public:
  CopysetLister(std::span<const Server> servers, uint32_t replicas)
      : servers_(servers), topology_(servers, replicas), replicas_(replicas), shares_(topology_.shares(kShareUnits)) {
    for (Index s = 0; s < servers.size(); ++s)
      if (topology_.member(s) && share(s) > 0) rest_.push_back(s);
  }

  std::vector<Copyset> run() && {
    if (std::ssize(rest_) < replicas_) return {};
    form_groups();
    for (int64_t over = overflow(rest_); over > 0 && !sets_.empty(); over = overflow(rest_)) dissolve_group(over);
    wrap_rest();
    return std::move(sets_);
  }

 private:
  int64_t share(Index s) const { return shares_[s].low; }

  // Groups are formed within ever larger blocks of server numbers. Numbers are never reused, so an arrival or a
  // departure changes only the groups of the blocks that contain that number.
  void form_groups() {
    uint64_t last = 0;
    for (const Index s : rest_) last = std::max(last, position(s));
    for (uint64_t block = 1; block <= last;) {
      block *= std::max<uint64_t>(replicas_, 2);
      std::map<std::pair<uint64_t, int64_t>, std::vector<Index>> candidates;
      for (const Index s : std::exchange(rest_, {})) candidates[{position(s) / block, share(s)}].push_back(s);
      for (auto& [key, list] : candidates) take_groups(std::move(list));
      std::sort(rest_.begin(), rest_.end());
    }
    std::sort(sets_.begin(), sets_.end(), [](const auto& a, const auto& b) { return a.servers < b.servers; });
  }
  uint64_t position(Index s) const { return servers_[s].number != 0 ? servers_[s].number - 1 : s; }

  // Adds the servers that fit no group to rest_.
  void take_groups(std::vector<Index> list) {
    for (;;) {
      std::vector<Index> row;
      for (const Index s : list)
        if (std::ssize(row) < replicas_ && topology_.fits(row, row.size(), s)) row.push_back(s);
      if (std::ssize(row) < replicas_) break;
      for (const Index s : row) std::erase(list, s);
      sets_.push_back({row, share(row.front()) * replicas_});
    }
    rest_.insert(rest_.end(), list.begin(), list.end());
  }

  // By how much the servers, hosts and racks of `pool` exceed their limits if they replicate only with each other.
  int64_t overflow(const std::vector<Index>& pool) const {
    std::map<uint32_t, int64_t> loads;
    int64_t total = 0, over = 0;
    for (const Index s : pool) {
      total += share(s);
      for (const uint32_t domain : {s, topology_.host(s), topology_.rack(s)}) loads[domain] += share(s);
    }
    for (const auto& [domain, load] : loads) {
      const uint32_t level = domain / topology_.size();
      const int64_t limit = level == 0 ? 1 : level == 1 ? topology_.host_limit() : topology_.rack_limit();
      over += std::max<int64_t>(0, load * replicas_ - limit * (total + std::ssize(pool)));
    }
    return over;
  }

  // Takes the latest group that lowers the overflow, or else the latest.
  void dissolve_group(int64_t over) {
    const auto with = [&](const Copyset& group) {
      auto pool = rest_;
      pool.insert(pool.end(), group.servers.begin(), group.servers.end());
      return pool;
    };
    auto group = std::find_if(sets_.rbegin(), sets_.rend(), [&](const auto& g) { return overflow(with(g)) < over; });
    if (group == sets_.rend()) group = sets_.rbegin();
    rest_ = with(*group);
    sets_.erase(std::next(group).base());
  }

  // McNaughton's wrap-around rule: the shares are laid end to end, and the line is cut into one lane per replica. The
  // servers at one offset in all lanes form a set. A domain is contiguous, so it appears in no more lanes than its
  // limit.
  void wrap_rest() {
    const auto key = [&](Index s) { return std::tuple(topology_.rack(s), topology_.host(s), s); };
    std::sort(rest_.begin(), rest_.end(), [&](Index a, Index b) { return key(a) < key(b); });
    std::vector<int64_t> ends;
    int64_t lane = 0;
    for (const Index s : rest_) ends.push_back((lane += share(s)) * replicas_);
    std::set<int64_t> cuts{lane};
    for (const int64_t end : ends) cuts.insert(end % lane);
    const int64_t rounding = 2 * replicas_ * replicas_ * std::ssize(rest_);
    int64_t begin = 0;
    for (const int64_t cut : cuts) {
      const int64_t length = cut - std::exchange(begin, cut);
      std::vector<Index> row;
      for (int64_t at = cut - length; length > rounding && at < lane * replicas_; at += lane) {
        const Index s = rest_[std::upper_bound(ends.begin(), ends.end(), at) - ends.begin()];
        if (topology_.fits(row, row.size(), s)) row.push_back(s);
      }
      if (std::ssize(row) == replicas_) sets_.push_back({row, length});
    }
  }

  std::span<const Server> servers_;
  const Topology topology_;
  const int64_t replicas_;
  const std::vector<Share> shares_;
  std::vector<Index> rest_;  // the members that are in no group
  std::vector<Copyset> sets_;
};

}  // namespace

std::vector<Copyset> list_copysets(std::span<const Server> servers, uint32_t replicas) {
  return CopysetLister(servers, replicas).run();
}

}  // namespace cantle::route

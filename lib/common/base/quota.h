// Limits that several owners share, such as principals, and that none of them can exhaust for the others.
//
// A single owner can reach the limit. Above it is a reserve of half the limit, for owners that use at most a quarter.
#pragma once

#include <cstddef>
#include <map>
#include <string>

namespace cantle::base {

// `total` and `own()` include the new request. `own` is called only above the limit, so it may be slow.
template <class Own>
bool within_quota(size_t limit, size_t total, const Own& own) {
  return total <= limit || (total <= limit + limit / 2 && static_cast<size_t>(own()) <= limit / 4);
}

// The same rule, with the accounting.
class Quota {
 public:
  explicit Quota(size_t limit) : limit_(limit) {}

  // False: the amount does not fit, and nothing is taken.
  bool take(const std::string& owner, size_t amount) {
    const auto own = [&] { return amount + (used_.contains(owner) ? used_.at(owner) : 0); };
    if (!within_quota(limit_, total_ + amount, own)) return false;
    total_ += amount;
    used_[owner] += amount;
    return true;
  }

  void release(const std::string& owner, size_t amount) {
    total_ -= amount;
    auto& own = used_[owner];
    own -= amount;
    if (own == 0) used_.erase(owner);
  }

 private:
  size_t limit_, total_ = 0;
  std::map<std::string, size_t> used_;
};

}  // namespace cantle::base

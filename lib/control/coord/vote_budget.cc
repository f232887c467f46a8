#include "lib/control/coord/vote_budget.h"

#include "lib/common/base/bytes.h"

namespace cantle::coord {

bool VoteBudget::fits(const std::string& path, size_t bytes) const {
  return bytes_ + bytes <= kBytesMax || votes_.contains(path);
}

void VoteBudget::add(const std::string& path, size_t bytes, base::Instant now) {
  if (bytes == 0) return;
  remove(path);
  // The path names the server. The jitter keeps two servers from alternating between disjoint sets of partitions.
  const auto jitter = kKeptAtLeast * static_cast<int>(base::hash128(path).low % 1000) / 1000;
  const auto until = now + kKeptAtLeast + jitter;
  votes_.emplace(path, Entry{bytes, until});
  by_age_.emplace(until, path);
  bytes_ += bytes;
}

void VoteBudget::remove(const std::string& path) {
  const auto vote = votes_.extract(path);
  if (!vote) return;
  by_age_.erase({vote.mapped().kept_until, path});
  bytes_ -= vote.mapped().bytes;
}

std::optional<std::string> VoteBudget::evict(base::Instant now) {
  if (by_age_.empty() || now < by_age_.begin()->first) return std::nullopt;
  auto path = by_age_.begin()->second;
  add(path, votes_.at(path).bytes, now);
  return path;
}

}  // namespace cantle::coord

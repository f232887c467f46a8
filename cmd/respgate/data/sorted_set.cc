#include "cmd/respgate/data/sorted_set.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"

namespace cantle::respgate {

namespace {

constexpr size_t kByMember = 0, kByScore = 1;
constexpr uint64_t kScoreSign = uint64_t{1} << 63;
constexpr size_t kEraseBatchBytes = size_t{256} << 10;

// An integer with the same order as the score. Both zeros give the same one.
uint64_t score_order(double score) {
  const auto bits = std::bit_cast<uint64_t>(score);
  return score < 0 ? ~bits : bits | kScoreSign;
}

std::string by_score_key(uint64_t order, std::string_view member) {
  std::string key;
  base::put_u64_be(key, order);
  key += member;
  return key;
}

std::string_view by_score_value(double score) { return score == 0 && std::signbit(score) ? "-" : ""; }

std::string by_member_value(double score) {
  std::string value;
  base::put_u64_be(value, std::bit_cast<uint64_t>(score));
  return value;
}

// NaN if the value is malformed.
double stored_score(std::string_view value) {
  return value.size() == sizeof(double) ? std::bit_cast<double>(base::get_u64_be(value.data())) : std::nan("");
}

}  // namespace

double SortedSet::checked(double stored) const {
  if (std::isnan(stored)) trees_[kByMember].damaged();
  return stored;
}

std::optional<double> SortedSet::score(std::string_view member) const {
  const auto value = trees_[kByMember].get(member_key(member));
  if (!value) return std::nullopt;
  return checked(stored_score(*value));
}

std::optional<uint64_t> SortedSet::rank(std::string_view member) const {
  const auto found = score(member);
  if (!found) return std::nullopt;
  return trees_[kByScore].lower_bound(by_score_key(score_order(*found), member));
}

uint64_t SortedSet::count_below(double bound, bool or_equal) const {
  return trees_[kByScore].lower_bound(by_score_key(score_order(bound) + (or_equal ? 1 : 0), {}));
}

uint64_t SortedSet::count_below_member(std::string_view bound, bool or_equal) const {
  if (empty()) return 0;
  std::string limit(bound);
  if (or_equal) limit += '\0';
  if (const double lowest = at(0).score; lowest == at(size() - 1).score)
    return trees_[kByScore].lower_bound(by_score_key(score_order(lowest), limit));
  uint64_t low = 0, high = size();
  while (low < high) {
    if (const uint64_t middle = (low + high) / 2; at(middle).member < limit)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

SortedSet::Element SortedSet::at(uint64_t index) const {
  if (index >= size()) trees_[kByScore].damaged();
  Element element;
  visit(index, index + 1, Direction::forward, [&](std::string_view member, double found) {
    element = {std::string(member), found};
    return true;
  });
  return element;
}

bool SortedSet::visit(uint64_t begin, uint64_t end, Direction direction, ScoreVisitor fn) const {
  return trees_[kByScore].visit(begin, end, direction, [&](std::string_view key, std::string_view value) {
    if (key.size() < sizeof(double)) trees_[kByScore].damaged();
    const uint64_t order = base::get_u64_be(key.data());
    const auto found = std::bit_cast<double>(order >= kScoreSign ? order - kScoreSign : ~order);
    return fn(key.substr(sizeof(double)), value.empty() ? checked(found) : -0.0);
  });
}

uint64_t SortedSet::scan(uint64_t cursor, uint64_t count, ScoreVisitor fn) const {
  return scan_members(cursor, count, [&](std::string_view member, std::string_view value) {
    return fn(member, checked(stored_score(value)));
  });
}

void SortedSet::prefetch_changes(std::span<const std::string> members, std::span<const double> scores) const {
  if (members.empty() || !has_stored_pages()) return;
  prefetch(members);
  std::vector<std::string> keys;
  for (size_t i = 0; i < members.size(); ++i) {
    if (const auto old = score(members[i])) keys.push_back(by_score_key(score_order(*old), members[i]));
    if (i < scores.size()) keys.push_back(by_score_key(score_order(scores[i]), members[i]));
  }
  if (keys.size() > 1) trees_[kByScore].prefetch(std::move(keys));
}

bool SortedSet::set(std::string_view member, double new_score) {
  CHECK(!std::isnan(new_score));
  const auto old = score(member);
  auto& ranks = trees_[kByScore];
  if (old && *old != new_score) ranks.erase(by_score_key(score_order(*old), member));
  ranks.put(by_score_key(score_order(new_score), member), by_score_value(new_score));
  trees_[kByMember].put(member_key(member), by_member_value(new_score));
  if (!valid()) ranks.damaged();
  return !old;
}

bool SortedSet::erase(std::string_view member) {
  const auto old = score(member);
  if (!old) return false;
  if (!trees_[kByScore].erase(by_score_key(score_order(*old), member))) trees_[kByScore].damaged();
  return trees_[kByMember].erase(member_key(member));
}

void SortedSet::erase_range(uint64_t begin, uint64_t end) {
  end = std::min(end, size());
  if (begin >= end) return;
  auto& members = trees_[kByMember];
  auto& ranks = trees_[kByScore];
  if (end - begin > size() / 2) {
    members.erase_range(0, members.size());
    ranks.erase_range(begin, end);
    visit(0, ranks.size(), Direction::forward,
          [&](std::string_view member, double kept) { return members.put(member_key(member), by_member_value(kept)); });
  } else {
    for (uint64_t next = begin; next < end;) {
      std::vector<std::string> batch;
      size_t bytes = 0;
      visit(next, end, Direction::forward, [&](std::string_view member, double) {
        bytes += sizeof(std::string) + batch.emplace_back(member).size();
        return bytes < kEraseBatchBytes;
      });
      prefetch(batch);
      for (const auto& member : batch) members.erase(member_key(member));
      next += batch.size();
    }
    ranks.erase_range(begin, end);
  }
  if (!valid()) ranks.damaged();
}

bool SortedSet::open_flat(std::span<const PageItem> items, PageSource& source) {
  for (const auto& item : items)
    if (std::isnan(stored_score(item.value))) return false;
  Members::open_flat(items, source);
  const auto& members = trees_[kByMember].root();
  std::vector<std::pair<double, std::string_view>> order;
  order.reserve(members.size());
  for (size_t i = 0; i < members.size(); ++i) {
    const auto item = members.item(i);
    order.emplace_back(stored_score(item.value), member_of(item.key));
  }
  std::sort(order.begin(), order.end());
  Page leaf;
  leaf.reserve(members.size() + 1, members.bytes().size());
  std::string key;
  for (const auto& [found, member] : order) {
    key.clear();
    base::put_u64_be(key, score_order(found));
    key += member;
    leaf.insert(leaf.size(), {key, by_score_value(found)});
  }
  trees_[kByScore].open(std::move(leaf), 0, source);
  return true;
}

bool SortedSet::valid() const { return trees_[kByMember].size() == trees_[kByScore].size(); }

}  // namespace cantle::respgate

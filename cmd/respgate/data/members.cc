#include "cmd/respgate/data/members.h"

#include <xxhash.h>

#include <algorithm>
#include <tuple>

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {

constexpr size_t kMemberHashBytes = sizeof(uint32_t);
constexpr uint64_t kScanWholeMax = 512;         // the largest collection that Redis returns in one step by default
constexpr uint64_t kScanWholeBytes = 24 << 10;  // of pages; covers a flat collection of up to 16 KiB

}  // namespace

uint32_t member_hash(std::string_view member) { return XXH32(member.data(), member.size(), 0); }

std::string Members::member_key(std::string_view member) {
  std::string key;
  base::put_u32_be(key, member_hash(member));
  key += member;
  return key;
}

std::string_view Members::member_of(std::string_view key) const {
  if (key.size() < kMemberHashBytes) trees_[0].damaged();
  return key.substr(kMemberHashBytes);
}

bool Members::contains(std::string_view member) const { return trees_[0].contains(member_key(member)); }

void Members::prefetch(std::span<const std::string> members, size_t stride) const {
  if (members.size() <= stride || !has_stored_pages()) return;
  std::vector<std::string> keys;
  for (size_t i = 0; i < members.size(); i += stride) keys.push_back(member_key(members[i]));
  trees_[0].prefetch(std::move(keys));
}

bool Members::open_flat(std::span<const PageItem> items, PageSource& source) {
  std::vector<std::pair<uint32_t, const PageItem*>> order;
  order.reserve(items.size());
  size_t bytes = 0;
  for (const auto& item : items) {
    order.emplace_back(member_hash(item.key), &item);
    bytes += kMemberHashBytes + sized_bytes(item.key) + sized_bytes(item.value);
  }
  std::sort(order.begin(), order.end(), [](const auto& a, const auto& b) {
    if (a.first != b.first) return a.first < b.first;
    return std::tie(a.second->key, a.second) < std::tie(b.second->key, b.second);
  });
  Page leaf;
  leaf.reserve(items.size() + 1, bytes);
  std::string key;
  for (size_t i = 0; i < order.size(); ++i) {
    const auto [hash, item] = order[i];
    if (i > 0 && order[i - 1].first == hash && order[i - 1].second->key == item->key) continue;
    key.clear();
    base::put_u32_be(key, hash);
    key += item->key;
    leaf.insert(leaf.size(), {key, item->value});
  }
  trees_[0].open(std::move(leaf), 0, source);
  return true;
}

bool Members::visit_members(uint64_t begin, uint64_t end, Direction direction, PairVisitor fn) const {
  return trees_[0].visit(begin, end, direction,
                         [&](std::string_view key, std::string_view value) { return fn(member_of(key), value); });
}

uint64_t Members::scan_members(uint64_t cursor, uint64_t count, PairVisitor fn) const {
  if (size() <= kScanWholeMax && (!has_stored_pages() || trees_[0].estimated_bytes() <= kScanWholeBytes)) {
    cursor = 0;
    count = size();
  }
  if (cursor > UINT32_MAX) return 0;
  std::string start;
  base::put_u32_be(start, static_cast<uint32_t>(cursor));
  uint64_t visited = 0, previous = 0, next = 0;
  const auto step = [&](std::string_view key, std::string_view value) {
    const auto member = member_of(key);
    const uint64_t hash = base::get_u32_be(key.data());
    if (visited > 0 && visited >= count && hash > previous) {
      next = hash;
      return false;
    }
    ++visited;
    previous = hash;
    if (!fn(member, value)) count = 0;
    return true;
  };
  // The first range bounds the read-ahead. Only a hash collision at its end needs the second.
  const uint64_t begin = trees_[0].lower_bound(start), end = begin + std::min(count, size()) + 1;
  if (trees_[0].visit(begin, end, Direction::forward, step)) trees_[0].visit(end, size(), Direction::forward, step);
  return next;
}

bool Set::visit(uint64_t begin, uint64_t end, Direction direction, Visitor<std::string_view> fn) const {
  return visit_members(begin, end, direction, [&](std::string_view member, std::string_view) { return fn(member); });
}

uint64_t Set::scan(uint64_t cursor, uint64_t count, Visitor<std::string_view> fn) const {
  return scan_members(cursor, count, [&](std::string_view member, std::string_view) { return fn(member); });
}

}  // namespace cantle::respgate

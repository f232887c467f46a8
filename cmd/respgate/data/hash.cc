#include "cmd/respgate/data/hash.h"

#include <algorithm>

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

namespace {

constexpr size_t kHashTreesWithTtls = 3, kExpiryBytes = sizeof(uint64_t);
// Removing a field reads its name. The records of a large value are only deleted, which costs much less per byte.
constexpr size_t kNameBytesPerCost = size_t{4} << 10, kFreedBytesPerCost = size_t{256} << 10;

// The key of by_time(), or without a field, the value of by_field().
std::string expiry_key(uint64_t at_ms, std::string_view field = {}) {
  std::string key;
  base::put_u64_be(key, at_ms);
  return key.append(field);
}

}  // namespace

bool Hash::set(std::string_view field, std::string_view value) {
  const bool was_hidden = ttls_ && remove_ttl(field);
  return trees_[0].put(member_key(field), value) || was_hidden;
}

void Hash::update(std::string_view field, std::string_view value) {
  if (is_hidden(field)) remove_ttl(field);
  trees_[0].put(member_key(field), value);
}

bool Hash::erase(std::string_view field) {
  if (is_hidden(field)) return false;
  if (ttls_) remove_ttl(field);
  return trees_[0].erase(member_key(field));
}

Tree::Element Hash::at(uint64_t rank) const {
  auto element = trees_[0].at(rank);
  return {std::string(member_of(element.key)), std::move(element.value)};
}

bool Hash::visit(uint64_t begin, uint64_t end, Direction direction, PairVisitor fn) const {
  if (expired_count() == 0) return visit_members(begin, end, direction, fn);
  return visit_members(begin, end, direction, [&](std::string_view field, std::string_view value) {
    return is_hidden(field) || fn(field, value);
  });
}

uint64_t Hash::scan(uint64_t cursor, uint64_t count, PairVisitor fn) const {
  if (empty()) return 0;
  return scan_members(cursor, count, [&](std::string_view field, std::string_view value) {
    return is_hidden(field) || fn(field, value);
  });
}

void Hash::prefetch(std::span<const std::string> fields, size_t stride) const {
  Members::prefetch(fields, stride);
  if (!ttls_ || fields.size() <= stride || !has_stored_pages()) return;
  std::vector<std::string> keys;
  for (size_t i = 0; i < fields.size(); i += stride) keys.push_back(member_key(fields[i]));
  by_field().prefetch(std::exchange(keys, {}));
  for (size_t i = 0; i < fields.size(); i += stride)
    if (const auto at_ms = expiry_of(fields[i]); at_ms != 0) keys.push_back(expiry_key(at_ms, fields[i]));
  by_time().prefetch(std::move(keys));
}

void Hash::skip_hidden(std::vector<uint64_t>& positions) const {
  std::vector<uint64_t> hidden;
  while (hidden.size() < expired_count()) {
    const auto fields = fields_by_time(hidden.size(), std::min(expired_count(), hidden.size() + kPrefetchBatch));
    Members::prefetch(fields);
    for (const auto& field : fields) hidden.push_back(rank_from(field));
  }
  std::ranges::sort(hidden);
  size_t skipped = 0;
  for (auto& position : positions) {
    while (skipped < hidden.size() && hidden[skipped] <= position + skipped) ++skipped;
    position += skipped;
  }
}

void Hash::set_time(int64_t now_ms) {
  if (!ttls_) add_ttl_trees({});
  if (std::exchange(ttls_->now_ms, now_ms) == now_ms) return;
  // The header avoids reading pages in the two common cases.
  if (ttls_->header.has_ended(now_ms))
    ttls_->expired = stored_size();
  else
    ttls_->expired = ttls_->header.first_ms > now_ms ? 0 : by_time().lower_bound(expiry_key(now_ms + 1));
}

int64_t Hash::expiry_of(std::string_view field) const {
  const auto stored = ttls_ ? by_field().get(member_key(field)) : std::nullopt;
  if (!stored) return 0;
  if (stored->size() != kExpiryBytes) by_field().damaged();
  return static_cast<int64_t>(base::get_u64_be(stored->data()));
}

void Hash::set_expiry(std::string_view field, int64_t at_ms) {
  if (ttls_) remove_ttl(field);
  if (at_ms == 0) return;
  if (!ttls_) add_ttl_trees({});
  by_field().put(member_key(field), expiry_key(at_ms));
  by_time().put(expiry_key(at_ms, field), {});
  ttls_->header.first_ms = std::min(ttls_->header.first_ms, at_ms);
}

uint64_t Hash::erase_expired(uint64_t budget) {
  if (budget == 0 || expired_count() == 0) return 0;
  std::vector<std::string> keys;
  size_t name_bytes = 0;
  by_time().visit(0, std::min(budget, expired_count()), Direction::forward,
                  [&](std::string_view key, std::string_view) {
                    if (key.size() < kExpiryBytes) by_time().damaged();
                    keys.push_back(member_key(key.substr(kExpiryBytes)));
                    return (name_bytes += key.size()) < budget * kNameBytesPerCost;
                  });
  trees_[0].prefetch(keys, kSharedLeafBytesMax);
  by_field().prefetch(keys, kSharedLeafBytesMax);
  uint64_t count = 0, cost = 0;
  for (; count < keys.size() && cost < budget; ++count) {
    const auto& key = keys[count];
    by_field().erase_existing(key);
    cost += 1 + (key.size() / kNameBytesPerCost) + (trees_[0].erase_existing(key) / kFreedBytesPerCost);
  }
  by_time().erase_range(0, count);
  ttls_->expired -= count;
  return std::min(cost, budget);
}

void Hash::set_identity(uint64_t ticket, uint64_t revision) {
  ttls_->header.ticket = ticket;
  ttls_->header.revision = revision;
}

bool Hash::open_head(std::string_view body, PageSource& source) {
  const bool has_metadata = body.size() > sizeof(TreeId) && body[sizeof(TreeId)] != 0;
  if (has_metadata) add_ttl_trees({});
  if (!Collection::open_head(body, source)) return false;
  if (!has_metadata) return true;
  const auto stored = FieldTtlHeader::decode(metadata_);
  if (stored) ttls_->header = *stored;
  return stored && has_ttls() && by_time().size() == by_field().size() && by_time().size() <= stored_size();
}

void Hash::copy_from(const Hash& other) {
  if (other.ttls_) add_ttl_trees(*other.ttls_);
  Collection::copy_from(other);
}

std::string Hash::save_head(const PageTarget& target) {
  metadata_.clear();
  if (!has_ttls()) return Collection::save_head(target, 1);
  ttls_->header.first_ms = first_expiry();
  ttls_->header.end_ms = by_time().size() == stored_size() ? expiry_at(stored_size() - 1) : 0;
  metadata_ = ttls_->header.encode();
  return Collection::save_head(target);
}

void Hash::add_ttl_trees(const Ttls& state) {
  trees_.resize(kHashTreesWithTtls);
  ttls_ = std::make_unique<Ttls>(state);
}

int64_t Hash::expiry_at(uint64_t rank) const {
  const auto key = by_time().at(rank).key;
  if (key.size() < kExpiryBytes) by_time().damaged();
  return static_cast<int64_t>(base::get_u64_be(key.data()));
}

std::vector<std::string> Hash::fields_by_time(uint64_t begin, uint64_t end) const {
  std::vector<std::string> fields;
  by_time().visit(begin, end, Direction::forward, [&](std::string_view key, std::string_view) {
    if (key.size() < kExpiryBytes) by_time().damaged();
    fields.emplace_back(key.substr(kExpiryBytes));
    return true;
  });
  if (fields.size() != end - begin) by_time().damaged();
  return fields;
}

bool Hash::remove_ttl(std::string_view field) {
  ttls_->header.end_ms = 0;
  const auto at_ms = expiry_of(field);
  if (at_ms == 0) return false;
  by_field().erase(member_key(field));
  by_time().erase(expiry_key(at_ms, field));
  if (has_expired(at_ms)) --ttls_->expired;
  return has_expired(at_ms);
}

}  // namespace cantle::respgate

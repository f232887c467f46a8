#include "cmd/partd/quorum/logic/reservations.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/model/messages/txn_messages.h"

namespace cantle::proto::quorum {

Priority priority_of(const model::Reservation& reservation, base::WallMs now) {
  constexpr uint64_t kClockSlackMs = 1000;
  const uint64_t by_age = now - std::min<uint64_t>({now, reservation.age_ms, model::kSeriesAgeMaxMs});
  const auto [low, high] = std::minmax(by_age, reservation.started_ms);
  return {high - low <= kClockSlackMs ? reservation.started_ms : by_age, reservation.id};
}

base::Status check_reservation(const model::Reservation& reservation) {
  if (reservation.hold_ms <= model::kReservationMaxMs) return base::ok();
  return base::fail(base::Code::invalid, "the reservation's hold_ms is " + std::to_string(reservation.hold_ms) +
                                             "; the limit is " + std::to_string(model::kReservationMaxMs));
}

// A run can wait for an earlier transaction's lock, and then for its own prepares.
base::Duration hold_time(const model::Reservation& reservation, base::Duration allowance) {
  constexpr base::Duration kExtensionMax = std::chrono::seconds(20);
  return std::chrono::milliseconds(reservation.hold_ms) + std::min((kCommitsPerLock + 1) * allowance, kExtensionMax);
}

bool Reservations::Entry::has_key(std::string_view key) const {
  return keys.contains(key) || (!key_hashes.empty() && key_hashes.contains(base::hash128(key).low));
}

std::span<const Reservations::Entry> Reservations::entries(const model::PartitionId& partition) const {
  const auto found = partitions_.find(partition);
  if (found == partitions_.end()) return {};
  return found->second;
}

bool Reservations::holds(const model::PartitionId& partition, uint64_t id) const {
  return std::ranges::any_of(entries(partition), [&](const Entry& e) { return e.priority.reservation == id; });
}

std::optional<Blocker> Reservations::blocker(const model::PartitionId& partition, const Priority& priority,
                                             std::string_view key) const {
  const auto has_key = [&](const KeyRange& range) { return range.contains(key); };
  for (const auto& e : entries(partition))
    if (e.precedes(priority) && (e.has_key(key) || std::ranges::any_of(e.ranges, has_key)))
      return Blocker{std::string(key), {}, e.priority.reservation};
  return std::nullopt;
}

Reservations::Entry* Reservations::make_room(const Claim& claim, size_t bytes) {
  if (bytes_ + bytes > bytes_max_) return nullptr;
  auto& all = partitions_[claim.partition];
  auto own =
      std::ranges::find_if(all, [&](const Entry& e) { return e.priority.reservation == claim.priority.reservation; });
  if (own == all.end()) {
    if (all.size() == kReservationsMax) return nullptr;
    own = all.insert(own, Entry{claim.priority, claim.until});
    bytes += sizeof(Entry);
  }
  own->bytes += bytes;
  bytes_ += bytes;
  return &*own;
}

void Reservations::add_key(Entry& entry, std::string_view key) {
  constexpr size_t kKeyCost = 80, kHashCost = 20;
  const bool exact = entry.keys.size() < model::kTxnKeysMax && bytes_ < bytes_max_ / 3;
  const size_t bytes = exact ? kKeyCost + key.size() : kHashCost;
  if (bytes_ + bytes > bytes_max_ || entry.has_key(key)) return;
  if (exact)
    entry.keys.emplace(key);
  else
    entry.key_hashes.insert(base::hash128(key).low);
  entry.bytes += bytes;
  bytes_ += bytes;
}

std::optional<Blocker> Reservations::take(const Claim& claim, std::span<const std::string_view> keys) {
  for (const auto key : keys)
    if (auto older = blocker(claim.partition, claim.priority, key)) return older;
  if (auto* own = make_room(claim, 0))
    for (const auto key : keys) add_key(*own, key);
  return std::nullopt;
}

std::optional<Blocker> Reservations::take(const Claim& claim, const KeyRange& range) {
  const auto has_key = [&](const std::string& key) { return range.contains(key); };
  const auto overlaps = [&](const KeyRange& other) { return range.may_overlap(other); };
  for (const auto& e : entries(claim.partition))
    if (e.precedes(claim.priority) && (std::ranges::any_of(e.keys, has_key) || std::ranges::any_of(e.ranges, overlaps)))
      return Blocker{{}, {}, e.priority.reservation};
  auto* own = make_room(claim, sizeof(KeyRange) + 4 * model::kRoutingKeyMax);
  if (own == nullptr) return std::nullopt;
  own->ranges.push_back(range);
  if (own->ranges.size() > kReservedRangesMax) own->ranges = {KeyRange{}};
  return std::nullopt;
}

void Reservations::extend(const model::PartitionId& partition, uint64_t id, base::Instant until) {
  if (const auto found = partitions_.find(partition); found != partitions_.end())
    for (auto& e : found->second)
      if (e.priority.reservation == id) e.until = std::max(e.until, until);
}

void Reservations::release(const model::PartitionId& partition, uint64_t id) {
  const auto found = partitions_.find(partition);
  if (found == partitions_.end()) return;
  auto& all = found->second;
  const auto own = std::ranges::find_if(all, [&](const Entry& e) { return e.priority.reservation == id; });
  if (own == all.end()) return;
  bytes_ -= own->bytes;
  all.erase(own);
  if (all.empty()) partitions_.erase(found);
}

void Reservations::expire(base::Instant now) {
  std::vector<std::pair<model::PartitionId, uint64_t>> lapsed;
  for (const auto& [partition, all] : partitions_)
    for (const auto& e : all)
      if (now >= e.until) lapsed.emplace_back(partition, *e.priority.reservation);
  for (const auto& [partition, id] : lapsed) release(partition, id);
}

}  // namespace cantle::proto::quorum

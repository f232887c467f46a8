#include "cmd/respgate/stats/logic/key_sample.h"

#include <algorithm>
#include <cmath>

#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

void KeySample::add(uint32_t hash, uint8_t db, uint64_t expires_ms, bool has_slots) {
  const auto position = end_ / kLap * kLap + hash;
  const auto from = std::max(end_, position / model::kSlotWidth * model::kSlotWidth);
  Key* entry = nullptr;
  for (auto it = keys_.rbegin(); has_slots && it != keys_.rend() && it->position >= from; ++it)
    if (it->db == db) entry = &*it;
  if (entry == nullptr) entry = &keys_.emplace_back(Key{position, db});
  ++entry->keys;
  entry->expires += expires_ms != 0;
  entry->expiry_sum_ms += static_cast<double>(expires_ms);
}

void KeySample::advance(uint64_t next_hash) {
  end_ = end_ / kLap * kLap + next_hash;
  if (end_ > kLap) begin_ = std::max(begin_, end_ - kLap);
  if (keys_.size() > limit_) begin_ = std::max(begin_, keys_[keys_.size() - limit_ - 1].position + 1);
  while (!keys_.empty() && keys_.front().position < begin_) keys_.pop_front();
}

std::map<uint8_t, KeySample::Counts> KeySample::counts(uint64_t now_ms) const {
  std::map<uint8_t, Counts> all;
  std::map<uint8_t, double> ttl_sums;
  for (const auto& key : keys_) {
    auto& db = all[key.db];
    db.keys += key.keys;
    db.expires += key.expires;
    ttl_sums[key.db] += std::max(0.0, key.expiry_sum_ms - (static_cast<double>(now_ms) * key.expires));
  }
  const auto scaled = [this](uint64_t n) {
    return static_cast<uint64_t>(std::round(static_cast<double>(n) / coverage()));
  };
  for (auto& [number, db] : all)
    db = {scaled(db.keys), scaled(db.expires),
          static_cast<uint64_t>(ttl_sums[number] / std::max(static_cast<double>(db.expires), 1.0))};
  return all;
}

}  // namespace cantle::respgate

#include "cmd/respgate/stats/logic/key_sample.h"

#include <algorithm>
#include <cmath>

namespace cantle::respgate {

void KeySample::add(uint32_t hash, uint8_t db, uint64_t expires_ms) {
  keys_.push_back({end_ / kLap * kLap + hash, expires_ms, db});
}

void KeySample::advance(uint64_t next_hash) {
  end_ = end_ / kLap * kLap + next_hash;
  if (end_ > kLap) begin_ = std::max(begin_, end_ - kLap);
  if (keys_.size() > limit_) begin_ = std::max(begin_, keys_[keys_.size() - limit_ - 1].position + 1);
  while (!keys_.empty() && keys_.front().position < begin_) keys_.pop_front();
}

std::map<uint8_t, KeySample::Counts> KeySample::counts(uint64_t now_ms) const {
  std::map<uint8_t, Counts> all;
  std::map<uint8_t, double> ttl_sums;  // far expiry times would overflow an integer
  for (const auto& key : keys_) {
    auto& db = all[key.db];
    ++db.keys;
    if (key.expires_ms != 0) ++db.expires;
    ttl_sums[key.db] += static_cast<double>(std::max(key.expires_ms, now_ms) - now_ms);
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

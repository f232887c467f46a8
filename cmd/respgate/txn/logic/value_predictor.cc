#include "cmd/respgate/txn/logic/value_predictor.h"

#include <absl/strings/ascii.h>

#include <utility>

#include "lib/common/model/expiry.h"

namespace cantle::respgate {

namespace {

constexpr size_t kPredictorEntryBytes = 192;

// A hash of the key without the words that contain a digit.
uint64_t key_family(std::string_view key) {
  constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15;
  uint64_t hash = 1, before_word = 1;
  bool has_digit = false;
  for (const unsigned char c : key) {
    const bool in_word = absl::ascii_isalnum(c);
    has_digit = in_word && (has_digit || absl::ascii_isdigit(c));
    hash = has_digit ? before_word : (hash + c) * kMultiplier;
    if (!in_word) before_word = hash;
  }
  return hash >> 32;
}

}  // namespace

uint8_t& ValuePredictor::matches(std::string_view key, bool known) {
  return matches_[((2 * key_family(key)) + (known ? 1 : 0)) % matches_.size()];
}

const ValuePredictor::Known* ValuePredictor::find(const std::string& key, base::WallMs now) {
  if (auto old = older_.extract(key)) note_write(key, std::move(old.mapped().value), old.mapped().expires_ms);
  const auto found = recent_.find(key);
  return found == recent_.end() || model::has_expired(found->second.expires_ms, now) ? nullptr : &found->second;
}

std::optional<model::TxnValue> ValuePredictor::predict(const std::string& key, base::WallMs now) {
  const auto* known = find(key, now);
  if (matches(key, known != nullptr) < matches_needed) return std::nullopt;
  if (known == nullptr) return model::TxnValue();
  return model::TxnValue{true, known->value, {}, model::expiry_field(known->expires_ms)};
}

void ValuePredictor::note_read(const std::string& key, const model::TxnValue& state, base::WallMs now) {
  const auto* known = find(key, now);
  const auto length = state.length.value_or(state.value.size()), expires_ms = state.expires_ms.value_or(0);
  const bool matched = known == nullptr ? !state.found
                                        : state.found && known->value.size() == length &&
                                              known->value.starts_with(state.value) && known->expires_ms == expires_ms;
  auto& count = matches(key, known != nullptr);
  if (matched) {
    if (count < matches_needed) ++count;
    return;
  }
  count = 0;
  const bool keep = state.found && length == state.value.size() && length <= kValueMax;
  keep ? note_write(key, state.value, expires_ms) : forget(key);
}

std::vector<ValuePredictor::Change> ValuePredictor::changes_of(std::span<const model::TxnOp> writes) {
  std::vector<Change> changes;
  size_t bytes = 0;
  for (const auto& op : writes) {
    const bool keep = op.op == model::TxnOpKind::put && op.value.size() <= kValueMax;
    bytes += kPredictorEntryBytes + op.key.size() + (keep ? op.value.size() : 0);
    if (bytes > kBytesMax / 8) break;
    changes.push_back(
        {op.key, keep ? std::optional(op.value) : std::nullopt, op.expires_ms.value_or(0), op.ttl_ms.value_or(0)});
  }
  return changes;
}

void ValuePredictor::note_commit(std::vector<Change> changes, std::optional<base::WallMs> ttl_from_ms) {
  for (auto& [key, value, expires_ms, ttl_ms] : changes) {
    if (value && (ttl_ms == 0 || ttl_from_ms))
      note_write(key, std::move(*value), ttl_ms == 0 ? expires_ms : model::expiry_after(ttl_ms, *ttl_from_ms));
    else
      forget(key);
  }
}

void ValuePredictor::note_write(const std::string& key, std::string value, base::WallMs expires_ms) {
  forget(key);
  const size_t bytes = kPredictorEntryBytes + key.size() + value.size();
  if (recent_bytes_ + bytes > kBytesMax / 2) {
    older_ = std::exchange(recent_, {});
    recent_bytes_ = 0;
  }
  recent_bytes_ += bytes;
  recent_.emplace(key, Known{std::move(value), expires_ms});
}

void ValuePredictor::forget(const std::string& key) {
  older_.erase(key);
  if (const auto old = recent_.extract(key))
    recent_bytes_ -= kPredictorEntryBytes + key.size() + old.mapped().value.size();
}

}  // namespace cantle::respgate

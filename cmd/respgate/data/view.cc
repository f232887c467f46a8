#include "cmd/respgate/data/view.h"

#include "lib/client/txn/logic/read_stamp.h"
#include "lib/model/expiry.h"

namespace cantle::respgate {

namespace {

constexpr size_t kChargeMax = size_t{128} << 20;
constexpr std::chrono::seconds kRunTimeMax{10};

auto over_limit(const std::string& text) { return base::fail(base::Code::too_large, text); }

}  // namespace

bool is_storable(const std::string& key) { return !key.empty() && key.size() <= model::kKeyMax; }

Entry* View::entry(const std::string& key) {
  const auto [at, fresh] = slots_.try_emplace(key);
  auto& slot = at->second;
  if (fresh && is_storable(key)) {
    if (const auto stored = snapshot_.find(key); stored != snapshot_.end())
      slot.read = &stored->second;
    else
      missing_.push_back(key);
    if (slot.read != nullptr && slot.read->found)
      slot.entry = {decode_value(slot.read->value), {static_cast<int64_t>(slot.read->expires_ms.value_or(0))}};
  }
  return is_present(slot.entry.value) ? &slot.entry : nullptr;
}

void View::changed(const std::string& key) { slots_[key].written = true; }

void View::put(const std::string& key, Value value, Expiry expiry) {
  charge(memory_of(value));
  auto& slot = slots_[key];
  slot.written = true;
  slot.entry = expiry.at_ms != 0 && expiry.at_ms <= now_ms ? Entry() : Entry{std::move(value), expiry};
}

bool View::unchanged_since(const std::string& key, const model::TxnValue& before) {
  entry(key);
  const auto& slot = slots_[key];
  if (slot.written) return false;
  if (slot.read != nullptr && !slot.read->found && !before.found && before.stamp)
    watched_absent_.emplace_back(key, before);
  return slot.read == nullptr ||
         (slot.read->found == before.found && (!before.found || slot.read->version == before.version));
}

void View::charge(size_t bytes) {
  charged_ += bytes;
  if (charged_ > kChargeMax) exceed("the transaction needs more than 128 MiB of memory");
}

void View::check_time() {
  if (std::chrono::steady_clock::now() - started_ > kRunTimeMax) exceed("the transaction ran for more than 10 seconds");
}

void View::exceed(std::string text) {
  if (!exceeded_) exceeded_ = std::move(text);
}

base::Result<model::TxnOp> View::write_of(const std::string& table, const std::string& key, const Entry& state) const {
  if (!is_storable(key))
    return over_limit("the key has " + std::to_string(key.size()) + " bytes; it must have 1 to " +
                      std::to_string(model::kKeyMax));
  if (!is_present(state.value)) return model::TxnOp{.op = model::TxnOpKind::del, .table = table, .key = key};
  model::TxnOp op{.op = model::TxnOpKind::put, .table = table, .key = key, .value = encode_value(state.value)};
  if (op.value.size() > model::kValueMax)
    return over_limit("the " + std::string(type_name(state.value)) + " would have " + std::to_string(op.value.size()) +
                      " bytes; the limit is " + std::to_string(model::kValueMax));
  const auto at = static_cast<uint64_t>(state.expiry.at_ms);
  if (at > model::kExpiresMaxMs) return over_limit("invalid expire time: it is after the year 9999");
  const uint64_t ttl = at == 0 ? 0 : at - static_cast<uint64_t>(now_ms);
  if (at == 0 || (state.expiry.relative && ttl <= model::kTtlMaxMs))
    op.ttl_ms = ttl;
  else
    op.expires_ms = at;
  return op;
}

base::Result<std::vector<model::TxnOp>> View::operations(const std::string& table) const {
  std::vector<model::TxnOp> ops;
  for (const auto& [key, slot] : slots_) {
    if (!slot.written) continue;
    TRY_ASSIGN(auto op, write_of(table, key, slot.entry));
    ops.push_back(std::move(op));
  }
  if (!ops.empty())
    for (const auto& [key, slot] : slots_)
      if (slot.read != nullptr) ops.push_back(client::check_of_read(table, key, *slot.read));
  for (const auto& [key, before] : watched_absent_) ops.push_back(client::check_of_read(table, key, before));
  return ops;
}

}  // namespace cantle::respgate

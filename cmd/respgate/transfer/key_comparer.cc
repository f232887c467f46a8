#include "cmd/respgate/transfer/key_comparer.h"

#include "cmd/respgate/transfer/gateway_reads.h"

namespace cantle::respgate::transfer {

namespace {

// No comparison takes this long, and it bounds the memory of a digest.
constexpr int64_t kExpiryHorizonMs = int64_t{7} * 24 * 3600 * 1000;

rdb::ItemSink into_digest(ExpiringDigest& digest) {
  return [&digest](const rdb::Item& item) {
    digest.add(item);
    return base::ok();
  };
}

}  // namespace

void ExpiringDigest::add(const rdb::Item& item) {
  const auto* field = std::get_if<rdb::ExpiringField>(&item);
  if (field == nullptr || field->at_ms == 0 || field->at_ms > now_ms_ + kExpiryHorizonMs) {
    has_lasting_ = true;
    lasting_.add(item);
  } else if (field->at_ms > now_ms_) {
    by_second_[field->at_ms / 1000].add(item);
  }
}

void ExpiringDigest::forget_until(int64_t at_ms) {
  by_second_.erase(by_second_.begin(), by_second_.upper_bound(at_ms / 1000));
}

base::Status KeyComparer::compare(rdb::RecordReader& file) {
  if (!batch_.empty() && (batch_.size() == kBatchKeys || batch_[0].key.db != file.record().db)) TRY(flush());
  batch_.push_back({file.record(), ExpiringDigest(started_ms_)});
  return file.read_value(into_digest(batch_.back().digest));
}

base::Status KeyComparer::flush() {
  if (batch_.empty()) return base::ok();
  auto batch = std::exchange(batch_, {});
  if (auto selected = gateway_.select(batch[0].key.db); !selected)
    return base::fail(std::move(selected).error().wrap(batch[0].key.describe()));
  std::vector<std::string> names;
  names.reserve(batch.size());
  for (const auto& expected : batch) names.push_back(expected.key.text);
  ExpiringDigest found(started_ms_);
  const auto match = [&](Expected& expected, std::optional<int64_t> expiry_ms) {
    const auto now_ms = clock_();
    expected.digest.forget_until(now_ms);
    found.forget_until(now_ms);
    if (!expiry_ms) return expected.digest.empty() ? Match::expired : Match::absent;
    if (found != expected.digest) return Match::other_value;
    return *expiry_ms == expected.key.expiry_ms.value_or(0) ? Match::equal : Match::other_expiry;
  };
  const auto end = [&](size_t i, std::optional<int64_t> expiry_ms) {
    done_(batch[i].key, match(batch[i], expiry_ms));
    return base::ok();
  };
  const auto damaged = [&](size_t i) { done_(batch[i].key, Match::other_value); };
  return read_values(gateway_, names, {[&] { found = ExpiringDigest(started_ms_); }, into_digest(found), end, damaged});
}

}  // namespace cantle::respgate::transfer

#include "cmd/respgate/transfer/key_comparer.h"

#include "cmd/respgate/transfer/gateway_reads.h"

namespace cantle::respgate::transfer {

namespace {

rdb::ItemSink into_digest(rdb::Digest& digest) {
  return [&digest](const rdb::Item& item) {
    digest.add(item);
    return base::ok();
  };
}

}  // namespace

base::Status KeyComparer::compare(rdb::RecordReader& file) {
  if (!batch_.empty() && (batch_.size() == kBatchKeys || batch_[0].key.db != file.record().db)) TRY(flush());
  batch_.push_back({file.record()});
  return file.read_value(into_digest(batch_.back().digest));
}

base::Status KeyComparer::flush() {
  if (batch_.empty()) return base::ok();
  const auto batch = std::exchange(batch_, {});
  if (auto selected = gateway_.select(batch[0].key.db); !selected)
    return base::fail(std::move(selected).error().wrap(batch[0].key.describe()));
  std::vector<std::string> names;
  names.reserve(batch.size());
  for (const auto& expected : batch) names.push_back(expected.key.text);
  rdb::Digest found;
  const auto match = [&](const Expected& expected, std::optional<int64_t> expiry_ms) {
    if (!expiry_ms) return Match::absent;
    if (found != expected.digest) return Match::other_value;
    return *expiry_ms == expected.key.expiry_ms.value_or(0) ? Match::equal : Match::other_expiry;
  };
  const auto end = [&](size_t i, std::optional<int64_t> expiry_ms) {
    done_(batch[i].key, match(batch[i], expiry_ms));
    return base::ok();
  };
  const auto damaged = [&](size_t i) { done_(batch[i].key, Match::other_value); };
  return read_values(gateway_, names, {[&] { found = rdb::Digest(); }, into_digest(found), end, damaged});
}

}  // namespace cantle::respgate::transfer

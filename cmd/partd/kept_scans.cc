#include "cmd/partd/kept_scans.h"

#include <set>

#include "lib/common/base/log.h"

namespace cantle::partd {

base::Status KeptScans::admit(const std::string& principal) const {
  constexpr size_t kShare = 8;
  static_assert(kShare < store::kPinsMax);
  std::set<uint64_t> snapshots;
  for (const auto& [number, kept] : kept_)
    if (kept.principal == principal) snapshots.insert(kept.mark != 0 ? kept.mark : number);
  if (snapshots.size() < kShare) return base::ok();
  base::Error full(base::Code::overloaded,
                   "too many consistent scans open on this server (limit " + std::to_string(kShare) +
                       (principal.empty() ? "" : " for principal " + principal) + "); retry later");
  full.retry_after_ms = store::kPinRetryMs;
  return base::fail(std::move(full));
}

uint64_t KeptScans::keep(Kept kept) {
  uint64_t number = 0;
  while (number == 0 || kept_.contains(number)) number = random_.u64();
  kept_.emplace(number, std::move(kept));
  return number;
}

base::Result<KeptScans::Kept*> KeptScans::find(uint64_t number, const std::string& table, base::Instant now) {
  const auto it = kept_.find(number);
  if (it == kept_.end() || it->second.table != table)
    return base::fail(base::Code::snapshot_too_old,
                      "the scan's snapshot has expired; restart the scan with a smaller range");
  it->second.used = now;
  return &it->second;
}

void KeptScans::expire(base::Instant now, uint64_t index_bytes) {
  std::erase_if(kept_, [&](const auto& entry) {
    const auto& k = entry.second;
    const bool grown = index_bytes > k.index_bytes + kGrowthMost;
    if (grown)
      base::log(base::Level::warn, "scan-cut-off",
                {{"table", k.table}, {"lsn", k.pin.at().value}, {"index_bytes", index_bytes}});
    return grown || now - k.used >= model::kScanKeptIdle || now - k.since >= k.lifetime;
  });
}

}  // namespace cantle::partd

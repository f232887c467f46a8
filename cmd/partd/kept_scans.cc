#include "cmd/partd/kept_scans.h"

#include <set>
#include <utility>

#include "lib/common/base/log.h"

namespace cantle::partd {

namespace {

constexpr uint64_t kSnapshotLeaseBytes = 512;

// A quarter of the free space, because the journal may be retained too, and writers must not run out of room.
uint64_t snapshot_growth_allowed(const store::EngineStatus& engine) {
  const auto& index = engine.index;
  uint64_t room = index.disk_total != 0 ? index.disk_free : engine.disk.free;
  if (index.map_bytes != 0) room = std::min(room, index.map_bytes - std::min(index.map_bytes, index.file_bytes));
  return std::clamp(room / 4, KeptScans::kGrowthMin, KeptScans::kGrowthMax);
}

}  // namespace

uint64_t KeptScans::memory(const store::EngineStatus& engine) const {
  return engine.pinned_bytes + kept_.size() * kSnapshotLeaseBytes;
}

base::Status KeptScans::admit(const std::string& principal, const store::EngineStatus& engine) {
  static_assert(kPrincipalShare < store::kPinsMax);
  std::set<uint64_t> own;
  for (const auto& [number, lease] : kept_)
    if (lease.kept.principal == principal) own.insert(lease.kept.mark != 0 ? lease.kept.mark : number);
  // A principal's first snapshot may exceed the limit, so that the others cannot lock it out.
  const uint64_t memory_max = memory_max_ + (own.empty() ? memory_max_ / 4 : 0);
  // A new snapshot may come to retain the memtable, which is still growing. Counting that now leaves room for cheap
  // snapshots after the next flush.
  const uint64_t cost = engine.pins == 0 ? 0 : engine.overlay_bytes + engine.overlay_bytes / 2;
  std::string limit;
  if (own.size() >= kPrincipalShare)
    limit = std::to_string(kPrincipalShare) + (principal.empty() ? "" : " for principal " + principal);
  else if (engine.pins >= store::kPinsMax)
    limit = std::to_string(store::kPinsMax);
  else if (memory(engine) + cost >= memory_max)
    limit = std::to_string(memory_max_ >> 20) + " MiB of memory";
  if (limit.empty()) return base::ok();
  std::erase_if(kept_, [](const auto& entry) { return entry.second.finished; });
  base::Error full(base::Code::overloaded, "too many snapshots open on this server (limit " + limit + "); retry later");
  full.retry_after_ms = store::kPinRetryMs;
  return base::fail(std::move(full));
}

uint64_t KeptScans::keep(Kept kept, const store::EngineStatus& engine, base::Instant now) {
  uint64_t number = 0;
  while (number == 0 || kept_.contains(number)) number = random_.u64();
  kept_.emplace(number, Lease{std::move(kept), engine.index.file_bytes + snapshot_growth_allowed(engine), now});
  return number;
}

base::Result<const KeptScans::Kept*> KeptScans::find(uint64_t number, const std::string& table, base::Instant now) {
  const auto it = kept_.find(number);
  if (it == kept_.end() || it->second.kept.table != table)
    return base::fail(base::Code::snapshot_too_old,
                      "the scan's snapshot has expired: its reader was silent, it retained too much disk space, or "
                      "its server restarted; start the scan again");
  it->second.used = now;
  const Kept* kept = &it->second.kept;
  return kept;
}

void KeptScans::renew(const model::ScanKeepRequest& request, uint64_t connection, base::Instant now) {
  for (const auto number : request.snapshots) {
    if (!find(number, request.table, now)) continue;
    auto& lease = kept_.at(number);
    lease.connection = request.attach ? std::optional(connection) : std::nullopt;
    lease.disconnected = false;
    if (request.release) let_go(number);
  }
}

void KeptScans::finish(uint64_t number) {
  if (const auto it = kept_.find(number); it != kept_.end() && it->second.kept.mark == 0) it->second.finished = true;
}

void KeptScans::cancel_mark(uint64_t mark) {
  if (mark != 0) std::erase_if(kept_, [mark](const auto& entry) { return entry.second.kept.mark == mark; });
}

void KeptScans::disconnected(uint64_t connection, base::Instant now) {
  for (auto& [number, lease] : kept_) {
    if (lease.connection != connection) continue;
    lease.disconnected = true;
    lease.used = now;
  }
}

void KeptScans::expire(base::Instant now, uint64_t index_bytes) {
  std::set<std::string> cut_off;
  std::erase_if(kept_, [&](const auto& entry) {
    const Lease& lease = entry.second;
    const bool grown = index_bytes > lease.index_bytes_max;
    if (grown && !lease.finished) cut_off.insert(lease.kept.table);
    return grown || now - lease.used >= (lease.disconnected ? kReconnectGrace : model::kScanKeptIdle);
  });
  for (const auto& table : cut_off)
    base::log(base::Level::warn, "scan-cut-off", {{"table", table}, {"index_bytes", index_bytes}});
}

}  // namespace cantle::partd

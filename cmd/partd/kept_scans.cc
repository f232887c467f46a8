#include "cmd/partd/kept_scans.h"

#include <set>
#include <utility>

#include "cmd/partd/engine/index/pins.h"
#include "lib/common/base/log.h"

namespace cantle::partd {

namespace {

constexpr uint64_t kSnapshotLeaseBytes = 512;

// Clients repeat a refused request within a second, so a longer gap means that none is waiting.
constexpr base::Duration kRefusalGapMax = std::chrono::seconds(2), kReportWaitAfter = std::chrono::seconds(1);

uint64_t increase(uint64_t before, uint64_t after) { return after - std::min(before, after); }

// Readers get a quarter of the space that writes could use without them. The rest covers the journal, which snapshots
// may retain too, and the growth until the next check.
bool is_too_much_growth(uint64_t growth, const store::EngineStatus& engine, uint64_t room) {
  if (engine.read_only) return growth > KeptScans::kGrowthWhenReadOnly;
  return growth > std::clamp((room + growth) / 4, KeptScans::kGrowthMin, KeptScans::kGrowthMax);
}

// The same for all numbers that share their pins.
uint64_t snapshot_id(uint64_t number, const KeptScans::Kept& kept) { return kept.mark != 0 ? kept.mark : number; }

}  // namespace

uint64_t KeptScans::memory(const store::EngineStatus& engine) const {
  return engine.pinned_bytes + kept_.size() * kSnapshotLeaseBytes;
}

base::Status KeptScans::admit(const std::string& principal, const store::EngineStatus& engine) {
  static_assert(kPrincipalShare < store::kPinsMax);
  std::set<uint64_t> own;
  for (const auto& [number, lease] : kept_)
    if (lease.kept.principal == principal) own.insert(snapshot_id(number, lease.kept));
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

base::Status KeptScans::make_room(const std::string& principal, const std::function<store::EngineStatus()>& engine,
                                  base::Instant now) {
  while (true) {
    const size_t before = kept_.size();
    auto admitted = admit(principal, engine());
    if (admitted) return admitted;
    if (kept_.size() < before || end_longest_idle(principal, now)) continue;
    const bool lasting = refusals_ && now - refusals_->last <= kRefusalGapMax;
    refusals_ = Refusals{lasting ? refusals_->first : now, now, admitted.error().text};
    return admitted;
  }
}

bool KeptScans::end_longest_idle(const std::string& principal, base::Instant now) {
  std::map<uint64_t, const Lease*> snapshots;  // each with its most recent reader
  std::map<std::string_view, size_t> held;     // snapshots by principal
  for (const auto& [number, lease] : kept_) {
    const auto [snapshot, is_new] = snapshots.try_emplace(snapshot_id(number, lease.kept), &lease);
    if (is_new) held[lease.kept.principal]++;
    if (lease.read > snapshot->second->read) snapshot->second = &lease;
  }
  std::erase_if(snapshots, [&, own = held[principal]](const auto& entry) {
    return now - entry.second->read < kIdleAfter || held.at(entry.second->kept.principal) < own;
  });
  if (snapshots.empty()) return false;
  const auto [id, idlest] = *std::ranges::min_element(snapshots, {}, [](const auto& e) { return e.second->read; });
  base::log(base::Level::warn, "idle-scan-ended",
            {{"table", idlest->kept.table}, {"idle_ms", base::to_ms(now - idlest->read)}});
  std::erase_if(kept_, [id](const auto& entry) { return snapshot_id(entry.first, entry.second.kept) == id; });
  return true;
}

std::optional<std::string> KeptScans::waiting(base::Instant now) const {
  if (!refusals_ || now - refusals_->last > kRefusalGapMax || now - refusals_->first < kReportWaitAfter)
    return std::nullopt;
  return refusals_->text.substr(0, refusals_->text.rfind(';'));  // without the advice to the client
}

// After a compaction the file has holes, and only its allocated size grows while they are refilled. The file's size
// counts too, because the map limits it.
void KeptScans::measure(const store::IndexSpace& index) {
  if (!kept_.empty())
    growth_ += std::max(increase(index_.allocated_bytes, index.allocated_bytes),
                        increase(index_.file_bytes, index.file_bytes));
  index_ = index;
}

uint64_t KeptScans::keep(Kept kept, const store::EngineStatus& engine, base::Instant now) {
  measure(engine.index);
  uint64_t number = 0;
  while (number == 0 || kept_.contains(number)) number = random_.u64();
  kept_.emplace(number, Lease{std::move(kept), growth_, now, now});
  return number;
}

base::Result<const KeptScans::Kept*> KeptScans::find(uint64_t number, const std::string& table, base::Instant now) {
  const auto it = kept_.find(number);
  if (it == kept_.end() || it->second.kept.table != table)
    return base::fail(base::Code::snapshot_too_old,
                      "the scan's snapshot has expired: its reader was silent or paused while others waited, it "
                      "retained too much disk space, or its server restarted; start the scan again");
  it->second.used = it->second.read = now;
  const Kept* kept = &it->second.kept;
  return kept;
}

void KeptScans::renew(const model::ScanKeepRequest& request, uint64_t connection, base::Instant now) {
  for (const auto number : request.snapshots) {
    const auto it = kept_.find(number);
    if (it == kept_.end() || it->second.kept.table != request.table) continue;
    auto& lease = it->second;
    lease.used = now;
    if (request.reading == true) lease.read = now;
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

bool KeptScans::expire(base::Instant now, const store::EngineStatus& engine, uint64_t room) {
  measure(engine.index);
  std::set<std::string> cut_off;
  std::erase_if(kept_, [&](const auto& entry) {
    const Lease& lease = entry.second;
    const bool grown = is_too_much_growth(growth_ - lease.growth_before, engine, room);
    if (grown && !lease.finished) cut_off.insert(lease.kept.table);
    return grown || now - lease.used >= (lease.disconnected ? kReconnectGrace : model::kScanKeptIdle);
  });
  for (const auto& table : cut_off)
    base::log(base::Level::warn, "scan-cut-off", {{"table", table}, {"index_bytes", engine.index.allocated_bytes}});
  return !cut_off.empty();
}

}  // namespace cantle::partd

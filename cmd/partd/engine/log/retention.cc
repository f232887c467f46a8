#include "cmd/partd/engine/log/retention.h"

#include <algorithm>

namespace cantle::store {

using base::ok;

namespace {

constexpr uint64_t kRetentionMax = uint64_t{64} << 30;

}  // namespace

// The snapshot is as old as its source's last flush, so the log is kept from the older checkpoint on.
void Retention::retain_log(const model::PartitionId& partition, uint64_t snapshot) {
  const auto [it, first] = retained_.try_emplace({partition, snapshot});
  it->second.until = env_.clock.now() + kSnapshotIdle + kSnapshotLog;
  const Root* older = superblock_.roots().older();
  const Log* log = catalog_.find_log(partition);
  if (!first || older == nullptr || log == nullptr) return;
  it->second.segment = older->applied.segment;
  for (const auto& at : needs_of(log->row())) it->second.segment = std::min(it->second.segment, at.segment);
}

void Retention::retire() {
  std::erase_if(retained_, [now = env_.clock.now()](const auto& entry) { return now >= entry.second.until; });
  const Root* older = superblock_.roots().older();
  if (older == nullptr || health_.closing() || health_.failed()) return;
  const uint64_t now_ms = health_.expiry_ms();
  const auto age_max = static_cast<uint64_t>(base::to_ms(env_.config.retention_time));
  // Recovery starts at the older root; a lost index is rebuilt from the newest list of tenures.
  const uint64_t bound = std::min({older->applied.segment, catalog_.index_applied().segment,
                                   checkpoints_.image_segment(), journal_.durable().segment, pinned_segment()});
  while (!segments_.all().empty() && segments_.all().begin()->first < bound) {
    const auto& [number, info] = *segments_.all().begin();
    const bool too_many = segments_.all().size() * env_.config.segment_bytes > bytes_max() || health_.wants_space();
    if (!too_many) {
      const bool too_old = (info.known || info.sampled) && info.newest_ms + age_max < now_ms;
      if (!too_old && (info.known || info.sampled) && segments_.needed(number, info)) return;
      if (!too_old && !info.known) return segments_.learn(number, [this] { retire(); });
    }
    if (info.held()) return;
    journal_.retire(number);
    log_reader_.forget_segment(number);
    segments_.erase_oldest();
  }
}

uint64_t Retention::bytes_max() const {
  return env_.config.retention_bytes != 0 ? env_.config.retention_bytes
                                          : std::min(kRetentionMax, health_.space().total / 10);
}

std::string_view Retention::hold() const {
  if (segments_.all().size() < 2) return "";
  const uint64_t oldest = segments_.all().begin()->first;
  const auto& info = segments_.all().begin()->second;
  // Retention comes first, because it outlasts the other reasons.
  const bool within_limits =
      segments_.all().size() * env_.config.segment_bytes <= bytes_max() && !health_.wants_space() &&
      info.newest_ms + static_cast<uint64_t>(base::to_ms(env_.config.retention_time)) >= health_.expiry_ms();
  if (within_limits && segments_.needed(oldest, info)) return "retention";
  const Root* older = superblock_.roots().older();
  if (older == nullptr ||
      oldest >= std::min({older->applied.segment, catalog_.index_applied().segment, checkpoints_.image_segment()}))
    return "checkpoint";
  if (std::ranges::any_of(snapshots_.all(), [&](const auto& open) { return open.second.log_segment <= oldest; }) ||
      std::ranges::any_of(retained_, [&](const auto& retained) { return retained.second.segment <= oldest; }))
    return "snapshot";
  if (oldest >= pinned_segment()) return "uncommitted";
  return info.held() ? "scan" : "retention";
}

uint64_t Retention::pinned_segment() const {
  uint64_t first = UINT64_MAX;
  for (const auto& [partition, log] : catalog_.live())
    for (const auto& at : needs_of(log->row())) first = std::min(first, at.segment);
  for (const auto& [number, open] : snapshots_.all()) first = std::min(first, open.log_segment);
  if (!health_.wants_space())
    for (const auto& [snapshot, retained] : retained_) first = std::min(first, retained.segment);
  return first;
}

void Retention::expire_trash(bool all, const model::TableUuid& table) {
  const uint64_t now_ms = health_.expiry_ms();
  for (const auto& [until_ms, id] : catalog_.trash()) {
    if (!all && until_ms > now_ms) break;
    if (catalog_.busy().contains(id.partition) || (!table.none() && catalog_.others().at(id).table != table)) continue;
    catalog_.mark_busy(id.partition);
    auto changed = std::make_shared<std::map<model::ExtentId, ExtentRow>>();
    auto task = [id = id, changed](WriteTxn& txn) -> base::Status {
      TRY_ASSIGN(auto found, read_tenure(txn, id));
      if (!found || found->state != RowState::trash) return ok();
      TRY(leave_parts(txn, *found, *changed));
      if (found->refill) {
        TRY(free_extent(txn, found->refill->extent));
        TRY_ASSIGN((*changed)[found->refill->extent], read_extent(txn, found->refill->extent));
      }
      return txn.del(Db::partitions, tenure_key(id));
    };
    index_writer_.group_txn(task, catalog_.unbusy(id.partition, [this, id = id, changed](const base::Status& s) {
      if (!s) return;
      if (const auto it = catalog_.others().find(id); it != catalog_.others().end()) {
        if (it->second.quorum) deduplication_.want_sweep();
        catalog_.erase_other(id);
      }
      catalog_.update_extents(*changed);
    }));
  }
}

}  // namespace cantle::store

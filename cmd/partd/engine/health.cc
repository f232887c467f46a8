#include "cmd/partd/engine/health.h"

#include <algorithm>

#include "lib/common/base/log.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/common/model/messages/storage_messages.h"

namespace cantle::store {

namespace {

constexpr uint64_t kReserveMax = uint64_t{256} << 20;
constexpr uint64_t kMapReserve = uint64_t{64} << 20;  // of the index's address space
constexpr base::Duration kReaderNamed = std::chrono::seconds(5), kReaderReported = std::chrono::seconds(60);
constexpr base::Duration kReadersEvery = std::chrono::seconds(10);

constexpr uint64_t kIndexGrowth = 2;  // bytes of index per byte of journal, with half-empty pages
// The same for the smallest records. Only a restart adds room to the map, so a flush must always fit.
constexpr uint64_t kIndexGrowthMax = 4;

uint64_t saturating_sub(uint64_t a, uint64_t b) { return a - std::min(a, b); }
uint64_t map_reserve(const IndexSpace& s) { return std::min(kMapReserve, s.map_bytes / 4); }
uint64_t map_room(const IndexSpace& s) {
  return s.map_bytes == 0 ? UINT64_MAX : saturating_sub(s.map_bytes + s.free_bytes, s.file_bytes);
}
bool map_nearly_full(const IndexSpace& s) { return map_room(s) < map_reserve(s); }

}  // namespace

void Health::fail(const base::Error& error) {
  if (failed_) return;
  failed_ = error;
  // Otherwise the next start would stop at the same row.
  if (error.code == base::Code::corrupt && error.text.starts_with(model::phrase::kIndexPrefix) &&
      !is_record_damage(error))
    catalog_.index()->condemn(error.text);
  base::log(base::Level::fatal, "store-failed", {{"error", base::to_string(error)}});
  if (fatal_fn_) fatal_fn_(error);
}

uint64_t Health::reserve(uint64_t total) const {
  return env_.config.reserve_bytes != 0 ? env_.config.reserve_bytes : std::min(kReserveMax, total / 20);
}

Space Health::index_disk() const {
  return index_space_.disk_total == 0 ? space_ : Space{index_space_.disk_total, index_space_.disk_free};
}

uint64_t Health::reusable_bytes() const {
  const auto& s = index_space_;
  return model::allocated_free_bytes(s.file_bytes, s.allocated_bytes, s.free_bytes);
}

uint64_t Health::index_room() const {
  return std::min(saturating_sub(index_disk().free, index_reserve()),
                  saturating_sub(map_room(index_space_), map_reserve(index_space_)));
}

uint64_t Health::overrun_max() const { return (map_full() ? map_reserve(index_space_) : index_reserve()) / 4; }

uint64_t Health::keep_free(uint64_t backlog) const {
  if (!shares_disk()) return 0;
  // A segment that was given up for the index must not be taken back before the index has used the space.
  return kIndexGrowth * backlog + index_reserve() / 4 + (index_full_ ? env_.config.segment_bytes : 0);
}

bool Health::index_needs_segment() const {
  return index_full_ && !map_full() && shares_disk() && space_.free < env_.config.segment_bytes;
}

bool Health::below_reserve(uint64_t free, uint64_t total) const {
  const uint64_t least = reserve(total);
  // Turns back only with a little more room than it turned read-only at.
  return free < (read_only_ ? least + least / 8 : least);
}

bool Health::map_full() const {
  const auto& s = index_space_;
  return map_nearly_full(s) || (index_full_ && s.map_bytes > 0 && s.file_bytes + kMapReserve > s.map_bytes);
}

void Health::measure() {
  if (auto s = env_.disk.space()) space_ = *s;
  if (auto s = catalog_.index()->space(false)) {
    const bool near_limit = map_room(*s) < std::max(s->map_bytes / 8, 2 * kMapReserve);
    if (!near_limit && !wants_space())
      s->free_bytes = index_space_.free_bytes;  // counted now and then
    else if (const auto counted = catalog_.index()->space(true))
      s = counted;
    index_space_ = *s;
  }
  // Half of each reserve is left for deletes. On a shared disk, the journal grows too, a segment at a time.
  const uint64_t half = index_reserve() / 2, segment = shares_disk() ? env_.config.segment_bytes : 0;
  const uint64_t on_disk = std::max(half, saturating_sub(index_disk().free, half + segment));
  const uint64_t in_map = saturating_sub(map_room(index_space_), map_reserve(index_space_) / 2);
  backlog_limit_ = std::min(on_disk / (kIndexGrowth + (shares_disk() ? 1 : 0)), in_map / kIndexGrowthMax);
}

void Health::check_space(bool applying) {
  measure();
  low_space_ = below_reserve(space_.free, space_.total) || map_nearly_full(index_space_) ||
               (index_space_.disk_total > 0 && below_reserve(index_space_.disk_free, index_space_.disk_total));
  if (index_full_ && !applying && !low_space_) index_full_ = false;  // a job tries by itself
  set_read_only();
}

void Health::set_read_only() {
  std::string reason;
  if (map_full())
    reason = "no space: the index map is full (limit " + std::to_string(index_space_.map_bytes >> 20) +
             " MiB); restart partd with a larger --index-map-mib, or with more address space if that is the limit";
  else if (index_full_)
    reason = "no space: the index could not grow";
  else if (low_space_ && !below_reserve(space_.free, space_.total))
    reason = "no space: " + std::to_string(index_space_.disk_free >> 20) + " MiB free on the index disk";
  else if (low_space_)
    reason = "no space: " + std::to_string(space_.free >> 20) + " MiB free on the disk";
  else if (journal_.out_of_room())
    reason = "no space: no room for another journal segment";
  const bool was = read_only_;
  read_only_ = !reason.empty();
  read_only_reason_ = std::move(reason);
  if (was == read_only_) return;
  base::log(base::Level::warn, read_only_ ? "read-only" : "read-write", {{"reason", read_only_reason_}});
  if (read_only_fn_) read_only_fn_(read_only_, read_only_reason_);
}

// A snapshot that does not move keeps LMDB from reusing pages. Another process's is logged, and later shown in the
// status. The server limits its own (cmd/partd/kept_scans.h).
void Health::check_readers() {
  const auto now = env_.clock.now();
  if (now - last_readers_ >= kReadersEvery) {
    last_readers_ = now;
    catalog_.index()->check_readers();
    if (auto s = catalog_.index()->space(true)) index_space_ = *s;
  }
  std::map<std::pair<int, uint64_t>, StaleReader> still;
  reader_lag_ = 0;
  stale_pids_.clear();
  for (const auto& r : catalog_.index()->readers()) {
    reader_lag_ = std::max(reader_lag_, r.behind);
    if (r.behind == 0) continue;
    auto& reader = still[{r.pid, r.transaction}];
    const auto known = stale_readers_.find({r.pid, r.transaction});
    reader = known == stale_readers_.end() ? StaleReader{now, false} : known->second;
    if (r.other_process && !reader.told && now - reader.since >= kReaderNamed) {
      reader.told = true;
      base::log(base::Level::warn, "stale-reader", {{"pid", r.pid}, {"transactions_behind", r.behind}});
    }
    if (r.other_process && now - reader.since >= kReaderReported) stale_pids_.push_back(r.pid);
  }
  stale_readers_ = std::move(still);
}

}  // namespace cantle::store

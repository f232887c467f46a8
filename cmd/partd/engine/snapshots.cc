#include "cmd/partd/engine/snapshots.h"

#include <algorithm>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "lib/common/base/check.h"
#include "lib/common/wire/block.h"
#include "lib/store/index/scan.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::QuorumSnapshotPart;
using model::SnapshotPlace;

namespace {

constexpr uint64_t kLastPartsKept = 32;  // for requests whose answer was lost
constexpr unsigned kNumberBits = 24;     // of a life's snapshots
// Numbers also differ between servers, so that a transfer never continues in another server's snapshot.
constexpr unsigned kServerShift = 48;

base::Status read_records(const OpenSnapshot& from, SnapshotPlace& place, size_t bytes, QuorumSnapshotPart& part) {
  ScanRange range;
  if (!place.after_key.empty()) range.from = place.after_key + '\0';
  range.tombstones = true;
  range.records_max = UINT32_MAX;
  range.bytes_max = bytes;
  TRY_ASSIGN(const auto end,
             merge(*from.reader, plan_scan(from.parts, range), [&](std::string_view key, const Found& f) {
               wire::append_record(part.records, {f.deleted ? model::Op::del : model::Op::put, key, f.value, f.version,
                                                  0, 0, f.flags, f.expires_ms});
               place.after_key = key;
               return part.records.size() < bytes;
             }));
  place.records_done = !end.more;
  return ok();
}

// True when none is left.
base::Result<bool> read_txn_rows(const OpenSnapshot& from, size_t bytes, QuorumSnapshotPart& part) {
  bool all = true;
  TRY(each_txn_row(*from.reader, part.place.after_txn_row.value_or(""),
                   [&](std::string_view row_key, model::ExtentId extent, const model::RecordView& record) {
                     const auto holds = [&](const Part& p) {
                       return p.extent == extent && p.interval.contains(record.key);
                     };
                     if (std::ranges::none_of(from.parts, holds)) return true;
                     all = part.records.size() < bytes;
                     if (!all) return false;
                     wire::append_record(part.records, record);
                     part.place.after_txn_row = row_key;
                     return true;
                   }));
  return all;
}

// The windows of a client lie under as many keys as its copy was divided or merged from.
base::Status read_windows(const OpenSnapshot& from, SnapshotPlace& place, size_t bytes, QuorumSnapshotPart& part) {
  for (size_t taken = part.records.size();
       !place.all && taken < bytes && part.series.size() < model::kSnapshotSeriesMax;) {
    if (place.after_client == UINT64_MAX) {
      place.all = true;
      return ok();
    }
    std::optional<uint64_t> next;
    for (const auto& origin : from.series) {
      const SeriesKey key{origin.partition, origin.extent, place.after_client + 1};
      TRY_ASSIGN(const auto cursor, from.reader->cursor(Db::series));
      TRY_ASSIGN(const auto at, cursor->seek(encode_key(key)));
      if (!at) continue;
      TRY_ASSIGN(const auto found, decode_series_key(at->key));
      if (found.partition == key.partition && found.extent == key.extent)
        next = std::min(next.value_or(UINT64_MAX), found.client);
    }
    if (!next) {
      place.all = true;
      return ok();
    }
    model::SeriesWindow window;
    for (const auto& origin : from.series) {
      TRY_ASSIGN(const auto one, read_series(*from.reader, origin, *next));
      window.merge(one);
    }
    window.expire(from.log_time_ms);
    place.after_client = *next;
    if (window.empty()) continue;
    part.series.push_back({*next, encode_row(window)});
    taken += part.series.back().window.size();
  }
  return ok();
}

}  // namespace

// All that a row says of a log, and the records and series that go with it, are of one transaction of the index.
base::Result<OpenSnapshot> Snapshots::open_snapshot(const model::PartitionId& partition) {
  TRY_ASSIGN(const Log* log, catalog_.quorum_log_of(partition));
  if (!log->intact()) return base::fail(Code::corrupt, "this replica is damaged or incomplete");
  const auto open =
      std::count_if(snapshots_.begin(), snapshots_.end(), [](const auto& o) { return o.second.reader != nullptr; });
  if (static_cast<size_t>(open) >= kSnapshotsMax)
    return base::fail(retry_later(
        Code::overloaded,
        "too many snapshot transfers from this server (limit " + std::to_string(kSnapshotsMax) + "); retry later",
        kSnapshotRetryMs));
  OpenSnapshot s;
  s.index = catalog_.index();
  s.reader = catalog_.index()->reader();
  TRY(s.reader->renew());
  TRY_ASSIGN(const auto row, read_tenure(*s.reader, log->id()));
  if (!row || !row->quorum || row->state != RowState::live)
    return base::fail(
        retry_later(Code::overloaded, "the replica is not in the index yet; retry later", kSnapshotRetryMs));
  TRY_ASSIGN(const auto meta, read_meta(*s.reader));
  CHECK(meta);
  s.partition = partition;
  s.parts = row->parts;
  s.at = row->applied;
  // Who leads with it is parked where this log is (S43). Were it refused until that is over, a leader whose cut a lost
  // disk had confirmed would wait for a majority that waits for it.
  const LogHistory history(*row);
  s.cuts = history.markers().marks();
  s.epochs = history.epochs().starts();
  s.log_time_ms = row->quorum->log_time_ms;
  s.fence = row->quorum->fence;
  const auto own = series_key(*row, 0);
  s.series.push_back({own.partition, own.extent, 0, 0});
  for (const auto& origin : row->quorum->origins) s.series.push_back(origin);
  s.log_segment = meta->applied.segment;
  for (const auto& at : needs_of(*row)) s.log_segment = std::min(s.log_segment, at.segment);
  return s;
}

base::Result<std::pair<uint64_t, OpenSnapshot*>> Snapshots::find_snapshot(const model::PartitionId& partition,
                                                                          uint64_t number) {
  if (health_.failed() || health_.closing()) return base::fail(Code::unavailable, "the store is closing");
  if (number == 0) {
    TRY_ASSIGN(auto opened, open_snapshot(partition));
    number =
        (uint64_t{env_.identity.number.value} << kServerShift) + (env_.epoch.value << kNumberBits) + ++last_snapshot_;
    opened.opened = env_.clock.now();
    snapshots_[number] = std::move(opened);
    // A move reads thousands of small snapshots; their last parts must not all stay in memory.
    if (const auto old = snapshots_.find(number - kLastPartsKept); old != snapshots_.end()) old->second.last.reset();
  }
  const auto it = snapshots_.find(number);
  if (it == snapshots_.end() || it->second.reader == nullptr || it->second.partition != partition)
    return base::fail(Code::not_found, "the snapshot is no longer available; start a new transfer");
  if (it->second.reading)
    return base::fail(
        retry_later(Code::overloaded, "another chunk of this snapshot is being read; retry later", kSnapshotRetryMs));
  return std::pair(number, &it->second);
}

void Snapshots::read_snapshot(const model::PartitionId& partition, const SnapshotPlace& place, uint32_t bytes,
                              std::function<void(base::Result<QuorumSnapshotPart>)> done) {
  if (const auto it = snapshots_.find(place.snapshot);
      it != snapshots_.end() && it->second.last && it->second.last->first == place) {
    it->second.asked = env_.clock.now();
    return env_.executor.defer(
        env_.lifetime.guard([done = std::move(done), part = it->second.last->second] { done(part); }));
  }
  auto found = find_snapshot(partition, place.snapshot);
  if (!found)
    return env_.executor.defer(
        env_.lifetime.guard([done = std::move(done), e = found.error()] { done(base::fail(e)); }));
  const uint64_t number = found->first;
  auto* snapshot = found->second;
  snapshot->asked = env_.clock.now();
  snapshot->reading = true;
  struct Work {
    OpenSnapshot from;  // its reader is nobody else's while `reading` is set
    QuorumSnapshotPart part;
    base::Status status = ok();
  };
  auto work = std::make_shared<Work>();
  work->from = *snapshot;
  auto& part = work->part;
  part.place = place;
  part.place.snapshot = number;
  part.place.all = false;
  part.at = snapshot->at;
  part.log_time_ms = snapshot->log_time_ms;
  part.fence = snapshot->fence;
  if (place.snapshot == 0) {
    part.epochs = snapshot->epochs;
    part.cuts = snapshot->cuts;
  }
  const size_t most = std::clamp<size_t>(bytes, 1, model::kSnapshotPartBytesMax);
  auto task = [work, most] {
    auto& p = work->part;
    if (!p.place.records_done) work->status = read_records(work->from, p.place, most, p);
    if (!work->status || !p.place.records_done) return;
    if (const auto all = read_txn_rows(work->from, most, p); !all)
      work->status = base::fail(all.error());
    else if (*all)
      work->status = read_windows(work->from, p.place, most, p);
  };
  env_.executor.run(Lane::read, std::move(task),
                    env_.lifetime.guard([this, work, number, asked = place, done = std::move(done)] {
                      work->from.reader.reset();
                      if (const auto it = snapshots_.find(number); it != snapshots_.end()) {
                        it->second.reading = false;
                        it->second.asked = env_.clock.now();
                        // A repair is not visible through this reader, so the transfer has to start again.
                        if (!work->status) it->second.reader.reset();
                        if (work->status && work->part.place.all) {
                          it->second.last = {asked, work->part};
                          it->second.reader.reset();
                        }
                      }
                      if (work->status)
                        done(std::move(work->part));
                      else
                        done(base::fail(std::move(work->status).error()));
                    }));
}

void Snapshots::expire_snapshots() {
  const auto now = env_.clock.now();
  for (auto it = snapshots_.begin(); it != snapshots_.end();) {
    auto& s = it->second;
    if (now - s.asked >= kSnapshotIdle && !s.reading) s.reader.reset();
    it = s.reader == nullptr && now - s.asked >= kSnapshotIdle + kSnapshotLog ? snapshots_.erase(it) : std::next(it);
  }
}

}  // namespace cantle::store

#include "lib/store/journal/unapplied.h"

#include <algorithm>
#include <map>
#include <thread>

#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/rows.h"
#include "lib/store/journal/offline_log.h"

namespace cantle::store {
namespace {

// A server flushes every second, or every few seconds under heavy writes.
constexpr std::chrono::milliseconds kFlushWait = std::chrono::seconds(20), kFlushPoll{50};

// How far the index has come.
struct IndexProgress {
  JournalPosition applied;
  std::map<model::PartitionId, TenureRow> live;
};

// The last frames of the journal that change records.
struct JournalEnds {
  struct End {
    uint64_t sequence = 0;
    model::Lsn lsn;
  };
  std::map<model::PartitionId, End> logs;
  uint64_t any_replica = 0;  // a split, a merge or an unreadable range
};

base::Result<IndexProgress> read_progress(Index& index) {
  const auto reader = index.reader();
  TRY(reader->renew());
  TRY_ASSIGN(const auto meta, read_meta(*reader));
  TRY_ASSIGN(auto rows, read_tenures(*reader));
  IndexProgress progress{meta ? meta->applied : JournalPosition{}, {}};
  for (auto& row : rows)
    if (row.state == RowState::live) progress.live[row.partition] = std::move(row);
  return progress;
}

// A quorum replica applies a block only once it is committed, so it can lag behind the rest of the index.
JournalPosition first_unapplied(const IndexProgress& progress, const TenureRow& row) {
  return row.quorum && row.quorum->from_sequence != 0 ? row.quorum->from() : progress.applied;
}

base::Result<JournalEnds> read_ends(Disk& disk, const IndexProgress& progress) {
  auto from = progress.applied;
  for (const auto& [partition, row] : progress.live) from = std::min(from, first_unapplied(progress, row));
  JournalEnds ends;
  const auto frame = [&](const Frame& found, std::string_view) {
    using enum model::BlockKind;
    const auto& header = found.header;
    if (header.kind == data || header.kind == mended_data) {
      auto& end = ends.logs[header.partition];
      end = {found.at.sequence, std::max(end.lsn, header.last())};
    }
    if (header.kind == divide || header.kind == merge) ends.any_replica = found.at.sequence;
    return base::ok();
  };
  const auto damage = [&](const DamagedPlace& place, const std::optional<Frame>&) {
    ends.any_replica = std::max(ends.any_replica, std::max<uint64_t>(place.to.sequence, 1) - 1);
  };
  TRY(scan_offline(disk, frame, damage, progress.applied.sequence, from));
  return ends;
}

bool has_applied(const IndexProgress& progress, const JournalEnds& ends,
                 const std::function<bool(const Tenure&)>& selected) {
  const auto is_applied = [&](const auto& log) {
    const auto& [partition, end] = log;
    const auto found = progress.live.find(partition);
    if (found == progress.live.end()) return end.sequence < progress.applied.sequence;
    const auto& row = found->second;
    return !selected(tenure_of(row)) || end.sequence < first_unapplied(progress, row).sequence ||
           (row.quorum && end.lsn <= row.applied.lsn);
  };
  return (ends.any_replica == 0 || ends.any_replica < progress.applied.sequence) &&
         std::ranges::all_of(ends.logs, is_applied);
}

bool has_server(Disk& disk) {
  const auto lock = disk.lock("id.lock");
  return !lock && lock.error().code == base::Code::conflict;
}

}  // namespace

base::Status require_applied(const std::string& data_dir, const std::string& index_dir,
                             const std::function<bool(const Tenure&)>& selected) {
  const auto refusal = [&](const std::string& problem) {
    return base::fail(base::Code::unavailable, problem + ", or pass --index-only to read the index as it is");
  };
  RealDisk disk(data_dir);
  TRY_ASSIGN(const auto index,
             open_lmdb(index_dir.empty() ? data_dir + "/" + std::string(kIndexDir) : index_dir, {.write = false}));
  TRY_ASSIGN(auto progress, read_progress(*index));
  const auto ends = read_ends(disk, progress);
  if (!ends)
    return refusal("cannot read the journal in " + data_dir + " (" + ends.error().text + "); repeat the command");
  for (std::chrono::milliseconds waited{}; !has_applied(progress, *ends, selected); waited += kFlushPoll) {
    const auto lagging = "the journal in " + data_dir + " has writes that are not in the index";
    if (waited >= kFlushWait) return refusal(lagging + " yet; check the server with zkctl status");
    if (waited.count() == 0 && !has_server(disk)) return refusal(lagging + "; start the server to apply them");
    std::this_thread::sleep_for(kFlushPoll);
    TRY_ASSIGN(progress, read_progress(*index));
  }
  return base::ok();
}

}  // namespace cantle::store

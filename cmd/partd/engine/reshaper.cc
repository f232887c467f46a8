#include "cmd/partd/engine/reshaper.h"

#include <algorithm>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/common/base/log.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockKind;
using model::LogPoint;
using model::Lsn;

namespace {

constexpr uint32_t kRetryAfterMs = 10;

base::Error later(std::string text) { return retry_later(Code::unavailable, std::move(text), kRetryAfterMs); }

base::Status check_inside(const TenureRow& row, std::string_view point) {
  if (!row.interval.contains(point) || point == row.interval.begin || point.empty())
    return base::fail(Code::invalid, "the split point is not inside the partition");
  return ok();
}

}  // namespace

base::Result<LogPoint> Reshaper::divide(const model::PartitionId& parent, const model::AttemptId& attempt,
                                        std::string_view point, const ChildSpec& low, const ChildSpec& high,
                                        Done done) {
  Log* log = catalog_.find_log(parent);
  if (log == nullptr) {
    TRY_ASSIGN(const auto at, divided(parent, attempt));
    applier_.drain(std::move(done));
    return at;
  }
  if (health_.failed() || health_.closing()) return base::fail(Code::unavailable, "the store is closing");
  if (log->quorum()) return base::fail(Code::invalid, "splitting a quorum partition requires a split marker");
  if (catalog_.busy().contains(parent))
    return base::fail(later("another change to this partition is in progress; retry later"));
  TRY(check_inside(log->row(), point));
  DivideNote note;
  note.attempt = attempt;
  note.at = log->end();
  note.point = std::string(point);
  return begin_divide(*log, std::move(note), low, high, std::move(done));
}

base::Result<LogPoint> Reshaper::divide_at(const model::PartitionId& parent, const LogPoint& cut,
                                           const model::AttemptId& attempt, std::string_view point,
                                           const ChildSpec& low, const ChildSpec& high, Done done) {
  Log* log = catalog_.find_log(parent);
  if (log == nullptr) {
    TRY_ASSIGN(const auto at, divided(parent, attempt));
    if (at != cut) return base::fail(Code::conflict, "the replica was already split at a different log position");
    applier_.drain(std::move(done));
    return at;
  }
  if (!log->quorum()) return base::fail(Code::invalid, "a push table's log has no split or merge markers");
  if (catalog_.busy().contains(parent))
    return base::fail(later("another change to this partition is in progress; retry later"));
  TRY(check_inside(log->row(), point));
  for (const auto* child : {&low, &high})
    if (!child->assignment.none() && catalog_.find_log(child->partition) != nullptr)
      return base::fail(Code::exists, "a replica of a child partition already exists on this server");
  TRY(queue_.can_add_local(*log));
  TRY(end_at(*log, cut));
  DivideNote note;
  note.attempt = attempt;
  note.at = cut;
  note.point = std::string(point);
  TRY_ASSIGN(note.log, log_at(*log, cut));
  return begin_divide(*log, std::move(note), low, high, std::move(done));
}

base::Result<LogPoint> Reshaper::divided(const model::PartitionId& parent, const model::AttemptId& attempt) const {
  for (const auto& [id, row] : catalog_.others()) {
    if (id.partition != parent || row.attempt.none()) continue;
    if (row.attempt != attempt)
      return base::fail(Code::conflict, "the replica was already split by a different operation");
    return row.applied;
  }
  return base::fail(Code::not_found, "no such partition on this server");
}

base::Result<LogPoint> Reshaper::begin_divide(const Log& log, DivideNote note, const ChildSpec& low,
                                              const ChildSpec& high, Done done) {
  note.parent = log.row().partition;
  note.assignment = log.row().assignment;
  note.low = {low.partition, low.region, low.assignment};
  note.high = {high.partition, high.region, high.assignment};
  const auto region = log.row().region;
  divide_memory(note);  // and the parent's log is no more
  queue_.add_local(BlockKind::divide, note.parent, region, encode_note(note), std::move(done));
  checkpoints_.want_image();
  return note.at;
}

// A quorum table's log before it is divided at the cut: all of it is in the overlay or the index, nothing that is not
// committed stands behind it, and nothing is on its way. It may take some calls until that is so. That there is no such
// block is said only of a log of which nothing is missing: another may have had it, and confirmed it.
base::Status Reshaper::end_at(Log& log, const LogPoint& cut) {
  auto& q = *log.quorum();
  TRY_ASSIGN(const auto known, log_reader_.find_point(log, cut.lsn));
  if (known != cut && !log.intact())
    return base::fail(Code::corrupt, "the log is damaged and may have lost the split or merge marker");
  if (known != cut) return base::fail(Code::not_found, "the log has no such block");
  TRY(quorum_.commit(log.row().partition, cut.lsn));
  if (q.tail().visible().lsn < cut.lsn || q.tail().visible().lsn < q.commit()) {
    if (q.tail().blocked()) return base::fail(Code::corrupt, "the log is damaged before the split or merge marker");
    return base::fail(later("the log is not yet visible up to the split or merge marker"));
  }
  if (log.end().lsn > q.tail().visible().lsn)
    TRY(quorum_.truncate(log.row().partition, LogPoint(q.tail().visible()), nullptr));
  if (!q.idle()) return base::fail(later("blocks after the split or merge marker are still being moved to the trash"));
  return ok();
}

// Behind the cut leaders' epochs may have begun, and that may be committed; nothing else can be.
base::Result<DivideLog> Reshaper::log_at(Log& log, const LogPoint& cut) {
  const auto& q = *log.quorum();
  auto epochs = q.history().epochs();
  epochs.cut(cut.lsn);
  DivideLog at{epochs.starts(), q.tail().log_time_ms(), journal_.head().sequence, q.fence()};
  if (q.tail().visible().lsn <= cut.lsn) return at;
  Lsn next = cut.lsn.next();
  const auto place = log_reader_.place_of(log, next);
  // The log ends in this cut, so that there is nothing else behind it; of log time it makes a moment's difference.
  const auto open = q.history().markers().open();
  if (!place && place.error().code == Code::not_found && open && open->at == cut) return at;
  if (!place) return base::fail(place.error());
  TRY(log_reader_.walk(log, next, *place, false, [&](const Frame& f, std::string_view) -> base::Result<bool> {
    const auto& h = f.header;
    if (h.first != next) return base::fail(Code::corrupt, "the log is damaged after the split or merge marker");
    if (h.kind == BlockKind::data || h.kind == BlockKind::uncut)
      return base::fail(Code::faulted, "the log has committed blocks after the split or merge marker");
    at.log_time_ms -= h.elapsed_ms;
    next = h.last().next();
    return next <= q.tail().visible().lsn;
  }));
  if (next <= q.tail().visible().lsn)
    return base::fail(Code::corrupt, "the log is damaged after the split or merge marker");
  base::log(base::Level::notice, "epochs-behind-cut",
            {{"partition", model::to_string(log.row().partition)},
             {"cut_lsn", cut.lsn.value},
             {"lsns", q.tail().visible().lsn.value - cut.lsn.value}});
  return at;
}

void Reshaper::divide_memory(const DivideNote& note) {
  const auto log = catalog_.live().at(note.parent);
  log->close();
  // The index may come as far as it before it has the divide.
  if (log->quorum() && log->quorum()->dirty()) memtable_.note_row(note.parent, tails_.quorum_row(*log));
  auto rows = divide_rows(log->row(), note, env_.epoch);
  tails_.drop_tail(*log);
  catalog_.put_other(std::move(rows.parent));
  for (auto* row : {&rows.low, &rows.high}) {
    if (!*row) continue;
    const auto child = std::make_shared<Log>(std::move(**row), *log);
    // The parent's positions carry over: what its targets need of it, they need of the child.
    if (const auto it = segments_.needed_from().find({note.parent, note.assignment});
        it != segments_.needed_from().end())
      segments_.set_needed(child->id(), it->second);
    catalog_.add_log(child);
  }
  catalog_.count_quorum_logs();
}

// What must hold of both before anything is done to either.
base::Status Reshaper::can_merge(const MergeSpec& spec) const {
  const Log* low = catalog_.find_log(spec.low);
  const Log* high = catalog_.find_log(spec.high);
  if (low == nullptr || high == nullptr) return base::fail(Code::not_found, "no such partition on this server");
  if (health_.failed()) return base::fail(Code::faulted, "the store failed: " + health_.failed()->text);
  if (health_.closing()) return base::fail(Code::unavailable, "the store is closing");
  if (catalog_.busy().contains(spec.low) || catalog_.busy().contains(spec.high) ||
      catalog_.busy().contains(spec.target.partition))
    return base::fail(later("another change to these partitions is in progress; retry later"));
  const auto& a = low->row().interval;
  const auto& b = high->row().interval;
  if (low->row().table != high->row().table || a.end.empty() || a.end != b.begin)
    return base::fail(Code::invalid, "the partitions are not adjacent");
  if (spec.target.assignment.none() || spec.target.partition.none())
    return base::fail(Code::invalid, "a merge needs a target");
  if (catalog_.find_log(spec.target.partition) != nullptr)
    return base::fail(Code::exists, "a replica of the merge target already exists on this server");
  return ok();
}

base::Result<LogPoint> Reshaper::merge_ends(const model::PartitionId& low, const model::PartitionId& high,
                                            const model::AttemptId& attempt, const ChildSpec& target, Done done) {
  const MergeSpec spec{low, {}, high, {}, attempt, target};
  if (catalog_.find_log(low) == nullptr && catalog_.find_log(high) == nullptr) {
    TRY_ASSIGN(const auto at, merged(spec, false));
    applier_.drain(std::move(done));
    return at;
  }
  TRY(can_merge(spec));
  const Log& a = *catalog_.find_log(low);
  const Log& b = *catalog_.find_log(high);
  if (a.quorum() || b.quorum()) return base::fail(Code::invalid, "merging quorum partitions requires merge markers");
  MergeNote note;
  note.attempt = attempt;
  note.low.at = a.end();
  note.high.at = b.end();
  return begin_merge(std::move(note), spec, std::move(done));
}

base::Result<LogPoint> Reshaper::merge_at(const MergeSpec& spec, Done done) {
  if (catalog_.find_log(spec.low) == nullptr && catalog_.find_log(spec.high) == nullptr) {
    TRY_ASSIGN(const auto at, merged(spec, true));
    applier_.drain(std::move(done));
    return at;
  }
  TRY(can_merge(spec));
  Log& low = *catalog_.find_log(spec.low);
  Log& high = *catalog_.find_log(spec.high);
  if (!low.quorum() || !high.quorum())
    return base::fail(Code::invalid, "a push table's log has no split or merge markers");
  TRY(queue_.can_add_local(low));
  TRY(queue_.can_add_local(high));
  const auto low_ends = end_at(low, spec.low_cut);  // both begin at once what takes a while
  const auto high_ends = end_at(high, spec.high_cut);
  // That one of them never had its cut goes first: then it does not matter what is damaged.
  for (const auto* ends : {&low_ends, &high_ends})
    if (!*ends && ends->error().code == Code::not_found) return base::fail(ends->error());
  TRY(low_ends);
  TRY(high_ends);
  TRY_ASSIGN(const auto low_log, log_at(low, spec.low_cut));
  TRY_ASSIGN(const auto high_log, log_at(high, spec.high_cut));
  MergeNote note;
  note.attempt = spec.attempt;
  note.low.at = spec.low_cut;
  note.low.log_time_ms = low_log.log_time_ms;
  note.high.at = spec.high_cut;
  note.high.log_time_ms = high_log.log_time_ms;
  note.low.fence = low_log.fence;
  note.high.fence = high_log.fence;
  return begin_merge(std::move(note), spec, std::move(done));
}

base::Result<LogPoint> Reshaper::merged(const MergeSpec& spec, bool cuts) const {
  const auto end_of = [&](const model::PartitionId& partition) -> const TenureRow* {
    for (const auto& [id, row] : catalog_.others())
      if (id.partition == partition && !row.attempt.none()) return &row;
    return nullptr;
  };
  const auto* low = end_of(spec.low);
  const auto* high = end_of(spec.high);
  if (low == nullptr || high == nullptr) return base::fail(Code::not_found, "no such partitions on this server");
  for (const auto* row : {low, high})
    if (row->attempt != spec.attempt)
      return base::fail(Code::conflict, "the replica was already split or merged by a different operation");
  if (cuts && (low->applied != spec.low_cut || high->applied != spec.high_cut))
    return base::fail(Code::conflict, "the replicas were already merged at different log positions");
  return model::merged_point(low->applied, high->applied);
}

base::Result<LogPoint> Reshaper::begin_merge(MergeNote note, const MergeSpec& spec, Done done) {
  const Log& low = *catalog_.find_log(spec.low);
  const Log& high = *catalog_.find_log(spec.high);
  note.low.partition = low.row().partition;
  note.low.assignment = low.row().assignment;
  note.high.partition = high.row().partition;
  note.high.assignment = high.row().assignment;
  note.target = {spec.target.partition, spec.target.region, spec.target.assignment};
  note.begins = journal_.head().sequence;
  const auto region = low.row().region;
  merge_memory(note);  // and the logs of both are no more
  queue_.add_local(BlockKind::merge, note.low.partition, region, encode_note(note), std::move(done));
  checkpoints_.want_image();
  return note.start();
}

void Reshaper::merge_memory(const MergeNote& note) {
  const auto low = catalog_.live().at(note.low.partition), high = catalog_.live().at(note.high.partition);
  for (const auto& log : {low, high}) {
    log->close();
    // The index may come as far as it before it has the merge.
    if (log->quorum() && log->quorum()->dirty()) memtable_.note_row(log->row().partition, tails_.quorum_row(*log));
  }
  auto rows = merge_rows(low->row(), high->row(), note, env_.epoch);
  const auto target = std::make_shared<Log>(std::move(rows.target), *low, *high);
  // What the targets of either need of its log is needed of this one's ancestors.
  const auto low_needed = segments_.needed_from().find(low->id()),
             high_needed = segments_.needed_from().find(high->id());
  if (low_needed != segments_.needed_from().end() && high_needed != segments_.needed_from().end())
    segments_.set_needed(target->id(), std::min(low_needed->second, high_needed->second));
  for (const auto& log : {low, high}) tails_.drop_tail(*log);
  catalog_.put_other(std::move(rows.low));
  catalog_.put_other(std::move(rows.high));
  catalog_.add_log(target);
  catalog_.count_quorum_logs();
}

}  // namespace cantle::store

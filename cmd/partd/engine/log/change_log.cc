#include "cmd/partd/engine/log/change_log.h"

#include <algorithm>
#include <functional>

#include "lib/common/model/timeline.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/log_walk.h"

namespace cantle::store {

using base::Code;
using model::Lsn;

namespace {

constexpr base::Duration kChangeScanWait = std::chrono::milliseconds(200);
constexpr size_t kUnfinishedBytesMax = size_t{8} << 20;  // the newest block may exceed it
constexpr size_t kUnfinishedBlocksMax = 16;
constexpr size_t kUnfinishedBlockMin = size_t{16} << 10;

std::unexpected<base::Error> not_retained(Lsn after) {
  return base::fail(Code::feed_lost, "the changes after LSN " + to_string(after) + " are no longer in the journal");
}

// Epoch starts may follow a split or merge marker, but the successors reuse their LSNs.
Lsn up_to_marker(Lsn end, const std::vector<model::CutMark>& marks) {
  const auto last = std::find_if(marks.rbegin(), marks.rend(), [end](const auto& m) { return m.at.lsn <= end; });
  return last != marks.rend() && last->open ? last->at.lsn : end;
}

}  // namespace

model::Epoch ChangeLog::Span::epoch_at(Lsn lsn) const {
  if (epochs == nullptr) return {};
  const auto start = std::find_if(epochs->rbegin(), epochs->rend(), [lsn](const auto& s) { return s.first <= lsn; });
  return start == epochs->rend() ? model::Epoch{} : start->epoch;
}

ChangeLog::Span ChangeLog::span_of(const TenureRow& row) const {
  Span span{{row.partition, row.assignment}, row.interval, row.log_start.lsn, row.applied.lsn};
  span.origin = row.log_start.lsn;
  const Log* log = catalog_.find_log(row.partition);
  span.live = log != nullptr && &log->row() == &row;
  if (span.live) {
    span.end = log->quorum() ? up_to_marker(log->seen(), log->quorum()->history().markers().marks()) : log->seen();
    if (log->quorum()) span.epochs = &log->quorum()->history().epochs().starts();
    if (log->quorum()) span.visible = log->quorum()->tail().visible();
  } else if (row.quorum) {
    if (row.children.empty()) span.end = up_to_marker(span.end, row.quorum->cuts);
    span.epochs = &row.quorum->epochs;
  }
  return span;
}

base::Result<ChangeLog::Span> ChangeLog::tail(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr || log->seen() < log->row().log_start.lsn)
    return base::fail(Code::unavailable, "the partition is being split, merged or moved");
  auto span = span_of(log->row());
  span.after = span.end = std::max(span.after, span.end);
  return span;
}

base::Result<ChangeLog::Span> ChangeLog::locate(const model::PartitionId& partition, std::string_view key, Lsn after,
                                                model::Epoch epoch) const {
  TRY_ASSIGN(const auto end, tail(partition));
  if (after > end.end) return base::fail(Code::catching_up, "this replica has not reached LSN " + to_string(after));
  return trace(catalog_.find_log(partition)->row(), key, after, epoch);
}

bool ChangeLog::widen(Span& span) const {
  const auto* row = catalog_.find_row(span.log);
  if (row == nullptr || row->state != RowState::ended || !row->interval.contains(span.keys)) return false;
  span.keys = row->interval;
  return true;
}

base::Result<ChangeLog::Span> ChangeLog::search(const model::TableUuid& table, std::string_view key, Lsn after,
                                                model::Epoch epoch) const {
  base::Result<Span> best = not_retained(after);
  const auto consider = [&](const TenureRow& row) {
    if (row.table != table || !row.interval.contains(key) || span_of(row).end <= after) return;
    auto span = trace(row, key, after, epoch);
    if (span && (!best || std::tie(span->end, span->keys) > std::tie(best->end, best->keys))) best = std::move(span);
  };
  for (const auto& [partition, log] : catalog_.live()) consider(log->row());
  for (const auto& [id, row] : catalog_.others()) consider(row);
  return best;
}

base::Result<ChangeLog::Span> ChangeLog::trace(const TenureRow& from, std::string_view key, Lsn after,
                                               model::Epoch epoch) const {
  const TenureRow* row = &from;
  auto keys = row->interval;
  while (after < row->log_start.lsn) {
    const TenureRow* parent = parent_of(*row, key);
    if (parent == nullptr) return not_retained(after);
    // A split parent covered all of its child, whatever it still holds.
    if (parent->children.size() == 1) keys = keys.intersect(parent->interval);
    if (after > parent->applied.lsn) return not_retained(after);
    if (after == parent->applied.lsn)
      after = row->log_start.lsn;
    else
      row = parent;
  }
  auto span = span_of(*row);
  // Without the final epochs, truncated blocks cannot be told from committed ones.
  if (!span.live && row->quorum && span.epoch_at(row->applied.lsn) != row->applied.epoch) return not_retained(after);
  // The position is in a pruned epoch.
  if (row->quorum && after < span.end && span.epoch_at(std::max(after, span.origin.next())).value == 0)
    return not_retained(after);
  if (const auto own = span.epoch_at(after); after > span.after && epoch.value != 0 && own.value != 0 && own != epoch)
    return base::fail(model::timeline_change("a recovery discarded the change at LSN " + to_string(after)));
  span.keys = std::move(keys);
  span.after = after;
  span.end = std::max(span.end, after);
  return span;
}

// Null unless the row's log continues directly from its parents' logs, rather than from a snapshot.
const TenureRow* ChangeLog::parent_of(const TenureRow& row, std::string_view key) const {
  const TenureRow* parent = nullptr;
  Lsn end;
  for (const auto* other : catalog_.parents_of(row.partition)) {
    end = std::max(end, other->applied.lsn);
    if (other->children.size() > 1 || other->interval.contains(key)) parent = other;
  }
  return end == row.log_start.lsn ? parent : nullptr;
}

model::LogPoint ChangeLog::skip_markers(const TenureId& log, Lsn after, model::Epoch epoch) const {
  const TenureRow* row = catalog_.find_row(log);
  if (row == nullptr || !row->quorum) return {{}, after};
  const auto span = span_of(*row);
  if (epoch.value == 0 || span.epoch_at(after) != epoch) return {epoch, after};  // the epochs may be incomplete
  const auto& cuts =
      span.live ? catalog_.find_log(log.partition)->quorum()->history().markers().marks() : row->quorum->cuts;
  const auto is_marker = [&](Lsn lsn) {
    return (lsn == span.end && !row->children.empty()) ||
           std::any_of(span.epochs->begin(), span.epochs->end(), [lsn](const auto& e) { return e.first == lsn; }) ||
           std::any_of(cuts.begin(), cuts.end(), [lsn](const auto& mark) { return mark.at.lsn == lsn; });
  };
  while (after < span.end && is_marker(after.next())) after = after.next();
  return {span.epoch_at(after), after};
}

struct ChangeLog::Read {
  Span span;  // without `epochs`
  BlockIndex::Query query;
  EpochTable epochs;
  size_t room = 0;
  base::Instant deadline{};
  std::function<void(Blocks)> done;

  std::vector<model::Block> blocks;
  base::Status status = base::ok();

  bool take(const Frame& frame, std::string_view payload) {
    const auto& header = frame.header;
    if (header.last() < query.from) return true;  // written again after a truncation
    if (header.first > query.from) return false;
    blocks.push_back({header, std::string(payload)});
    query.from = header.last().next();
    room -= std::min(room, payload.size() + header.records * kChangeOverhead);
    return room > 0 && query.from <= span.end;
  }
};

void ChangeLog::read(const Span& span, size_t bytes_max, std::function<void(Blocks)> done) {
  const auto& partition = span.log.partition;
  auto work = std::make_shared<Read>();
  work->span = span;
  work->span.epochs = nullptr;
  work->room = bytes_max;
  work->deadline = env_.clock.now() + kChangeScanWait;
  work->done = std::move(done);
  auto& query = work->query = {partition, 0, span.after.next()};
  if (span.epochs != nullptr) {
    work->epochs = EpochTable(*span.epochs);
    if (const auto* row = catalog_.find_row(span.log); row != nullptr && row->quorum)
      query.begins = row->quorum->begins;
    query.superseded =
        !span.live && (catalog_.find_log(partition) != nullptr || catalog_.others_of(partition).size() > 1);
  } else {
    // An earlier replica of the partition may have used the same LSNs.
    work->epochs.note(env_.epoch, {});
    if (const auto bypass = bypasses_.find(partition); bypass != bypasses_.end())
      query.begins = bypass->second.sequence;
  }
  for (const auto& cached : unfinished_) {
    if (cached.log != span.log || cached.begins != query.begins || !cached.continues(span.after)) continue;
    work->blocks.push_back(cached.block);
    return env_.executor.defer(env_.lifetime.guard([work] { work->done(std::move(work->blocks)); }));
  }
  start(work);
}

void ChangeLog::start(const std::shared_ptr<Read>& read) {
  auto cursor = segments_.blocks().find(read->query);
  if (!cursor && cursor.error().code == Code::unavailable)
    return segments_.blocks().extend(read->query, [this, read] {
      env_.clock.now() < read->deadline ? start(read) : read->done(std::vector<model::Block>{});
    });
  auto finished = env_.lifetime.guard([this, read] { finish(*read); });
  if (!cursor) {
    if (cursor.error().code != Code::not_found) read->status = base::fail(Code::io_error, cursor.error().text);
    return env_.executor.defer(std::move(finished));
  }
  cursor->epochs = std::move(read->epochs);
  if (read->query.superseded) cursor->truncations = {};  // they may be the later replica's
  auto task = [read, found = std::move(*cursor), &disk = env_.disk] {
    SegmentFiles files(disk, 1);
    read->status =
        found.run(std::bind_front(&SegmentFiles::open, &files), true, std::bind_front(&Read::take, read.get()));
  };
  env_.executor.run(Lane::read, std::move(task), std::move(finished));
}

void ChangeLog::finish(Read& read) {
  if (read.blocks.empty() && !read.status) return read.done(base::fail(read.status.error()));
  if (read.blocks.empty()) return read.done(not_retained(read.span.after));
  const auto& last = read.blocks.back();
  const auto* row = catalog_.find_row(read.span.log);
  if (row != nullptr && read.room == 0 && last.header.records > 1 && last.payload.size() >= kUnfinishedBlockMin) {
    size_t bytes = last.payload.size();
    for (const auto& cached : unfinished_) bytes += cached.block.payload.size();
    while (!unfinished_.empty() && (bytes > kUnfinishedBytesMax || unfinished_.size() >= kUnfinishedBlocksMax)) {
      bytes -= unfinished_.front().block.payload.size();
      unfinished_.pop_front();
    }
    unfinished_.push_back({read.span.log, read.query.begins, row->table, read.span.keys, last});
  }
  read.done(std::move(read.blocks));
}

bool ChangeLog::is_cached(const model::TableUuid& table, std::string_view key, Lsn after) const {
  return std::any_of(unfinished_.begin(), unfinished_.end(), [&](const Unfinished& cached) {
    return cached.continues(after) && cached.table == table && cached.keys.contains(key);
  });
}

// Live replicas of the same keys inherit a bypass. A replica that is created later records its own.
void ChangeLog::prune() {
  unfinished_.clear();
  std::map<model::TableUuid, std::vector<Bypass>> removed;
  std::erase_if(bypasses_, [&](const auto& entry) {
    const auto& partition = entry.first;
    const bool gone = catalog_.find_log(partition) == nullptr && !catalog_.busy().contains(partition) &&
                      catalog_.others_of(partition).empty();
    if (gone) removed[entry.second.table].push_back(entry.second);
    return gone;
  });
  if (removed.empty()) return;
  for (const auto& [partition, log] : catalog_.live()) {
    const auto& row = log->row();
    for (const auto& bypass : removed[row.table]) {
      if (bypass.keys.intersect(row.interval).empty()) continue;
      auto& own = bypasses_.try_emplace(partition, Bypass{row.table, row.interval}).first->second;
      own.generation = std::max(own.generation, bypass.generation);
    }
  }
}

bool ChangeLog::bypassed_since(uint64_t generation, const model::TableUuid& table, const model::Interval& keys) const {
  return generation != generation_ && std::any_of(bypasses_.begin(), bypasses_.end(), [&](const auto& entry) {
           const auto& bypass = entry.second;
           return bypass.generation > generation && bypass.table == table && !bypass.keys.intersect(keys).empty();
         });
}

void ChangeLog::note_bypass(const model::PartitionId& partition, const model::TableUuid& table,
                            const model::Interval& keys) {
  bypasses_[partition] = {table, keys, ++generation_, journal_.durable().sequence};
}

Done ChangeLog::bypassing(const model::PartitionId& partition, Done done) {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr || log->quorum()) return done;
  return [this, partition, table = log->row().table, keys = log->row().interval,
          done = std::move(done)](const base::Status& status) {
    note_bypass(partition, table, keys);
    if (done) done(status);
  };
}

}  // namespace cantle::store

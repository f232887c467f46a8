#include "cmd/partd/engine/log/change_log.h"

#include "lib/model/timeline.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/log_walk.h"

namespace cantle::store {

using base::Code;
using model::Lsn;

namespace {

constexpr size_t kReadHintsMax = 16384;
constexpr uint64_t kReadSearchBytes = uint64_t{64} << 20;  // of segments, per read

tl::unexpected<base::Error> not_retained(Lsn after) {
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
  for (const auto& [id, other] : catalog_.others()) {
    if (std::find(other.children.begin(), other.children.end(), row.partition) == other.children.end()) continue;
    end = std::max(end, other.applied.lsn);
    if (other.children.size() > 1 || other.interval.contains(key)) parent = &other;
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
  LogWalk walk;  // `from` is the next LSN wanted
  EpochTable epochs;
  Lsn end;
  size_t room = 0;
  std::vector<JournalPosition> starts;  // one in each segment to search
  std::optional<JournalPosition> rest;  // where the search continues after those

  std::vector<model::Block> blocks;
  std::map<Lsn, JournalPosition> hints;
  bool gap = false;
  base::Status status = base::ok();

  bool wants_more() const { return status && !gap && room > 0 && walk.from <= end; }

  bool take(const Frame& frame, std::string_view payload) {
    const auto& header = frame.header;
    gap = header.first > walk.from;
    if (gap) return false;
    if (hints.size() > 1) hints.erase(std::prev(hints.end()));
    hints[header.first] = frame.at;
    blocks.push_back({header, std::string(payload)});
    walk.from = header.last().next();
    room -= std::min(room, payload.size() + sizeof(model::Block));
    return wants_more();
  }

  void run(Disk& disk) {
    const auto open = [&disk](uint64_t segment) { return open_for_scan(disk, segment); };
    const auto durable = walk.end;
    for (auto at = starts.begin(); at != starts.end() && wants_more(); ++at) {
      walk.at = *at;
      walk.end = at->segment == durable.segment ? durable : JournalPosition{at->segment, UINT64_MAX, 0};
      status = walk.run({}, epochs, open, true, std::bind_front(&Read::take, this));
    }
    if (wants_more() && rest) hints[walk.from] = *rest;
  }
};

void ChangeLog::plan(const Span& span, Read& read) {
  const auto& partition = span.log.partition;
  const Lsn from = span.after.next();
  read.walk = {partition, 0, from, {}, journal_.durable()};
  read.end = span.end;
  JournalPosition start;
  const auto skip_to = [&start](const JournalPosition& at) {
    if (std::tie(at.segment, at.offset) > std::tie(start.segment, start.offset)) start = at;
  };
  const bool quorum = span.epochs != nullptr;
  if (quorum) {
    read.epochs = EpochTable(*span.epochs);
    if (span.live) skip_to(catalog_.find_log(partition)->quorum()->index().find(from).value_or(start));
  } else {
    // An earlier replica of the partition may have used the same LSNs.
    read.epochs.note(env_.epoch, {});
    if (const auto bypass = bypasses_.find(partition); bypass != bypasses_.end())
      read.walk.begins = bypass->second.sequence;
  }
  if (auto hint = hints_.upper_bound({span.log, from}); hint != hints_.begin() && (--hint)->first.first == span.log)
    skip_to(hint->second);

  for (auto it = segments_.all().lower_bound(start.segment); it != segments_.all().end() && !read.rest; ++it) {
    const auto& [number, info] = *it;
    if (number > read.walk.end.segment) break;
    const auto last = info.last.find(partition);
    if ((last == info.last.end() || last->second < from) && (info.known || !quorum)) continue;
    const auto at = number == start.segment ? start : JournalPosition{number, 0, 0};
    if (read.starts.size() * env_.config.segment_bytes < kReadSearchBytes)
      read.starts.push_back(at);
    else
      read.rest = at;
  }
}

void ChangeLog::read(const Span& span, size_t bytes_max, std::function<void(Blocks)> done) {
  auto work = std::make_shared<Read>();
  work->room = bytes_max;
  plan(span, *work);
  if (const auto* row = catalog_.find_row(span.log); row != nullptr && row->quorum)
    work->walk.begins = row->quorum->begins;
  auto finish = [this, work, log = span.log, after = span.after, done = std::move(done)] {
    if (hints_.size() >= kReadHintsMax) hints_.clear();
    for (const auto& [lsn, at] : work->hints) hints_[{log, lsn}] = at;
    if (work->blocks.empty() && !work->status) return done(base::fail(work->status.error()));
    if (work->blocks.empty() && (work->gap || !work->rest)) return done(not_retained(after));
    done(std::move(work->blocks));
  };
  env_.executor.run(
      Lane::read, [work, &disk = env_.disk] { work->run(disk); }, env_.lifetime.guard(std::move(finish)));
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

#include "cmd/replpush/log_batch.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/record.h"
#include "lib/common/wire/block.h"

namespace cantle::replpush {

namespace mv = proto::mover;
using store::Contains;

namespace {

constexpr size_t kOwnReserve = proto::mover::kReadBytes + (size_t{64} << 10);
constexpr int kReadsMax = 64;  // in one batch: blocks may be small, or lie outside the interval

mv::LogRead failed(mv::LogRead out, std::string why) {
  out.end = mv::ReadEnd::failed;
  out.error = std::move(why);
  return out;
}

// From what the index has applied, where the journal has no block of the log (any more).
std::optional<mv::LogState> applied_state(store::DirectReader& index, const store::TenureId& id) {
  const auto tenure = index.find(id).value_or(std::nullopt);
  if (!tenure) return std::nullopt;
  mv::LogState state;
  state.end = tenure->applied.lsn < tenure->log_start.lsn ? tenure->log_start : tenure->applied;
  state.oldest = state.end.lsn.next();
  state.assignment = id.assignment;
  return state;
}

}  // namespace

base::Result<bool> LogSorter::add(const model::BlockHeader& header, std::string_view payload) {
  if (any_ && bytes() + payload.size() > bytes_max_) return false;
  if (stampers_.self && own_.size() + payload.size() > kOwnReserve / 16 && own_.capacity() < kOwnReserve)
    own_.reserve(kOwnReserve);  // grown once, not by doubling
  wire::RecordReader in(payload);
  model::RecordView r;
  size_t at = 0, run = 0;  // `run`: where the present run of own records began
  auto end_run = [&](size_t upto) { own_.append(payload, run, upto - run); };
  model::Version oldest;  // of what this server stamped in its present life
  while (in.next(r)) {
    const size_t next = in.offset();
    const bool inside = interval_.contains(r.key);
    const auto stamper = r.version.server();
    if (inside && stamper == stampers_.self) {
      ++own_count_;
      if (r.version.incarnation() == stampers_.incarnation && (oldest.none() || r.version < oldest)) oldest = r.version;
    } else {
      end_run(at);
      run = next;
      const auto& awaited = stampers_.await;
      // Any replica may have expired a record, so the server in the tombstone's version may never deliver it.
      if (inside && !model::is_expiry_version(r.version) &&
          std::find(awaited.begin(), awaited.end(), stamper) != awaited.end()) {
        await(r.version);
        awaited_bytes_ += next - at;
      } else if (inside) {
        foreign_.push_back({{std::string(r.key), r.version}, std::string(payload.substr(at, next - at))});
        foreign_bytes_ += next - at;
      }
    }
    at = next;
  }
  TRY(in.status());
  end_run(at);
  if (!oldest.none()) note_own(oldest);
  through_ = point_of(header);
  any_ = true;
  return true;
}

void LogSorter::await(const model::Version& version) {
  for (auto& a : awaited_) {
    if (a.oldest.server() != version.server() || a.oldest.incarnation() != version.incarnation()) continue;
    a.oldest = std::min(a.oldest, version);
    a.newest = std::max(a.newest, version);
    ++a.count;
    return;
  }
  awaited_.push_back({version, version, 1});
}

void LogSorter::note_own(const model::Version& block_oldest) {
  if (own_oldest_.none() || block_oldest < own_oldest_) own_oldest_ = block_oldest;
  before_oldest_ = std::exchange(last_oldest_, block_oldest);
}

mv::LogBatch LogSorter::take() {
  mv::LogBatch batch;
  batch.through = through_;
  batch.own = {std::make_shared<const std::string>(std::move(own_)), own_count_};
  batch.foreign = std::move(foreign_);
  batch.awaited = std::move(awaited_);
  batch.own_oldest = own_oldest_;
  batch.last_oldest = last_oldest_;
  batch.before_oldest = before_oldest_;
  batch.gap = gap_;
  return batch;
}

bool add_logs(const store::JournalReader& journal, const model::PartitionId& partition,
              std::map<model::PartitionId, mv::LogState>* logs) {
  const auto end = journal.end(partition);
  if (!end) return false;
  auto& state = (*logs)[partition];
  state = {*end, journal.oldest(partition).value_or(end->lsn.next())};
  const auto* merge = journal.merge_into(partition);
  if (merge == nullptr || merge->start.lsn.value == 0) return true;
  state.begins = merge->start;
  for (const auto* log : {&merge->low, &merge->high}) {
    state.joined.push_back({log->partition, log->assignment});
    (*logs)[log->partition] = {log->at, journal.oldest(log->partition).value_or(log->at.lsn.next())};
  }
  return true;
}

HeldLogs held_logs(HeldLogs before, const mv::View& view) {
  const std::set<model::AssignmentId> gone(view.gone.begin(), view.gone.end());
  std::erase_if(before, [&](const auto& log) { return !view.delta || gone.contains(log.second); });
  for (const auto& h : view.held) before[h.partition] = h.assignment;
  return before;
}

std::map<model::PartitionId, mv::LogState> changed_logs(store::JournalReader& journal, store::DirectReader& index,
                                                        const HeldLogs& held, std::set<model::PartitionId> wanted) {
  std::map<model::PartitionId, mv::LogState> logs;
  bool reading = false;
  const auto add = [&](const model::PartitionId& partition, const model::AssignmentId& assignment) {
    if (add_logs(journal, partition, &logs)) {
      logs[partition].assignment = assignment;
      return;
    }
    reading = reading || index.refresh().has_value();
    if (!reading) return;
    if (const auto state = applied_state(index, {partition, assignment})) logs[partition] = *state;
  };
  if (auto changes = journal.take_changes(); changes.all) {
    for (const auto& [partition, assignment] : held) add(partition, assignment);
  } else {
    wanted.merge(changes.logs);
    for (const auto& partition : wanted)
      if (const auto it = held.find(partition); it != held.end()) add(partition, it->second);
  }
  if (reading) index.release();
  return logs;
}

base::Result<mv::SnapshotChunk> read_chunk(store::DirectReader& index, const mv::ReadSnapshot& ask) {
  store::SnapshotReader reader(index, {ask.partition, ask.stream.own}, ask.interval, ask.after_key);
  TRY_ASSIGN(auto chunk, reader.next(ask.bytes, ask.compare ? model::kDigestEntriesMax : UINT32_MAX, ask.skip_damaged));
  mv::SnapshotChunk out;
  out.records = {std::make_shared<const std::string>(std::move(chunk.records)), chunk.count};
  out.through_key = std::move(chunk.through_key);
  out.last = chunk.last;
  if (!ask.compare) return out;
  wire::RecordReader in(*out.records.bytes);
  for (model::RecordView r; in.next(r);) {
    out.entries.push_back({std::string(r.key), r.version});
    out.ends.push_back(in.offset());
  }
  TRY(in.status());
  return out;
}

mv::LogRead read_batch(store::JournalReader& journal, const mv::ReadLog& ask, model::ServerNumber self,
                       size_t bytes_max) {
  mv::LogRead out;
  out.stream = ask.stream;
  out.ticket = ask.ticket;
  if (ask.after.lsn.value > 0) {
    const auto contains = journal.contains(ask.partition, ask.after);
    if (!contains) return failed(std::move(out), contains.error().text);
    if (*contains == Contains::gone) return out.end = mv::ReadEnd::retired, out;
    if (*contains == Contains::no) {
      // The position may be of an unrelated log with the same epoch, so no prefix counts as confirmed.
      out.end = mv::ReadEnd::not_contained;
      return out;
    }
  }
  LogSorter sorter(ask.interval, {ask.offer_own ? std::nullopt : std::optional(self), ask.incarnation, ask.await},
                   bytes_max);
  auto end = journal.end(ask.partition);
  if (end && ask.until.value != 0) end->lsn = std::min(end->lsn, ask.until);
  model::Lsn from = ask.after.lsn.next();
  bool gap = false;
  for (int reads = 0; reads < kReadsMax && end && from <= end->lsn && sorter.bytes() < ask.bytes; ++reads) {
    bool full = false;
    auto part = journal.read(ask.partition, from, ask.bytes - sorter.bytes(),
                             [&](const model::BlockHeader& header, std::string_view payload) -> base::Result<bool> {
                               full = ask.until.value != 0 && header.last() > ask.until;
                               if (full) return false;
                               TRY_ASSIGN(const bool added, sorter.add(header, payload));
                               full = !added;
                               return added;
                             });
    if (!part) return failed(std::move(out), part.error().text);
    if (part->gone && sorter.empty()) return out.end = mv::ReadEnd::retired, out;
    if (full || part->gone) return out.batch = sorter.take(), out;
    if (part->gap) sorter.passed_gap({part->next.value - 1});
    gap = gap || part->gap;
    if (part->gap)  // a damaged place: what was there is in the index alone, or in no place here
      base::log(base::Level::warn, "damaged_log",
                {{"partition", to_string(ask.partition)}, {"from", to_string(from)}, {"next", to_string(part->next)}});
    if (part->next <= from) break;
    from = part->next;
  }
  // Damaged to the end: there is nothing to send, and the position goes on all the same.
  const bool all_damaged = gap && end && from > end->lsn && sorter.empty();
  if (sorter.empty() && end && ask.after.lsn < end->lsn && !all_damaged)
    return failed(std::move(out), "LSN " + to_string(from) + " cannot be read");
  out.batch = sorter.take();
  if (!out.batch.through.lsn.value) out.batch.through = all_damaged ? *end : ask.after;
  return out;
}

}  // namespace cantle::replpush

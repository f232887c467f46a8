#include "cmd/partd/watch/range_reader.h"

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/client/watch/logic/witness.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/wire/block.h"

namespace cantle::partd::watch {

using base::Code;
using model::WatchPosition;
using model::WatchResult;

namespace {

constexpr size_t kChangeOverhead = store::ChangeLog::kChangeOverhead;
// A write that follows the start of a watch has no older version than this: twice the allowed clock skew.
constexpr uint64_t kStartMarginMs = 10000;
constexpr uint64_t kSyncedStepMaxMs = 600000;

bool is_push(const Page& page) { return page.map->replication == model::Replication::push; }

uint64_t grace_ms(const Page& page) { return model::number_option(*page.map, "tombstone_grace") * 1000; }

void refuse(WatchResult& result, const base::Error& error) {
  result.error = base::code_name(error.code);
  result.text = error.text;
  if (model::is_timeline_change(error) || error.detail == proto::watch::kUnconfirmed) result.detail = error.detail;
}

base::Error rewritten(const WatchPosition& position) {
  return model::timeline_change("the log was rolled back and no longer has the change at LSN " +
                                to_string(*position.lsn));
}

bool is_watched(const Page& page, std::string_view routing_key) {
  return routing_key.substr(std::min(routing_key.size(), name_offset(*page.map))).starts_with(page.prefix);
}

void add_record(Page& page, WatchResult& result, const model::RecordView& record, model::Lsn lsn) {
  page.room -= std::min(page.room, record.key.size() + record.value.size());
  if (!model::changes_record(record.op) || !is_watched(page, record.key) || !result.position.keys.contains(record.key))
    return;
  page.room -= std::min(page.room, kChangeOverhead);
  auto& change = result.changes.emplace_back();
  change.key = model::key_mapping(*page.map).user_key(record.key);
  if (record.op == model::Op::put) change.value = record.value;
  change.version = record.version;
  change.lsn = lsn;
  if (lsn.value != 0) change.crc = result.position.crc;
  if (record.expires_ms != 0 && change.value) change.expires_ms = record.expires_ms;
  if (record.expires_ms != 0 && !change.value) change.expired = true;
}

// False if the page filled up before the end of the block, or the block does not continue the position.
bool add_block(Page& page, WatchResult& result, const model::Block& block) {
  auto& position = result.position;
  if (position.crc &&
      *position.crc != (block.header.first <= position.lsn ? block.header.header_crc : block.header.prev_crc)) {
    refuse(result, rewritten(position));
    return false;
  }
  const auto advance_to = [&](model::Lsn lsn) {
    position.lsn = lsn;
    if (position.source) return;
    position.epoch = block.header.epoch;
    position.crc = block.header.header_crc;
  };
  if (block.header.kind == model::BlockKind::data) {
    wire::RecordReader records(block.payload);
    model::RecordView record;
    for (auto lsn = block.header.first; records.next(record); lsn = lsn.next()) {
      if (lsn <= position.lsn) continue;
      if (page.room == 0) return false;
      advance_to(lsn);
      add_record(page, result, record, lsn);
    }
  }
  advance_to(block.header.last());
  return true;
}

void add_rows(Page& page, WatchResult& result, const store::ScanRows& rows) {
  auto& position = result.position;
  for (const auto& [key, row] : rows.rows) {
    // The tombstone of an expired push record has the age of the record in its version.
    const auto changed_ms = std::max(row.version.ms(), row.deleted ? row.expires_ms : 0);
    if (position.source ? changed_ms < position.source->since_ms : model::quorum_lsn(row.version) > position.lsn)
      continue;
    const auto op = row.deleted ? model::Op::del : model::Op::put;
    add_record(page, result,
               {.op = op, .key = key, .value = row.value, .version = row.version, .expires_ms = row.expires_ms}, {});
  }
  position.scan = rows.end.more ? std::optional(rows.end.resume) : std::nullopt;
}

}  // namespace

RangeReader::DiskRead RangeReader::advance(Page& page, WatchResult& result) {
  auto& position = result.position;
  if (page.timeline < timeline_of(*page.map)) {
    refuse(result, model::timeline_change());
    result.final = true;
    return nullptr;
  }
  if (position.source) {
    if (const auto refusal = rollbacks_.check(page.map->table, *position.source, page.history.get())) {
      refuse(result, refusal->error);
      if (refusal->final) result.final = true;
      return nullptr;
    }
  }
  const auto log = serves_(*page.map, position.keys.begin);
  if (log) {
    auto read = advance_served(page, result, *log);
    if (!read) refuse(result, read.error());
    return std::move(read).value_or(nullptr);
  }
  if (position.source) result.detail = proto::watch::witness_detail(rollbacks_.next_point());
  // Any server may supply committed history. The error then sends the client on to the leader.
  DiskRead read;
  if (!is_push(page) && position.lsn && !position.scan)
    if (const auto span = changes_.search(page.map->table, position.keys.begin, *position.lsn, position.epoch))
      read = read_log(page, result, *span);
  if (!read) refuse(result, log.error());
  return read;
}

base::Result<RangeReader::DiskRead> RangeReader::advance_served(Page& page, WatchResult& result,
                                                                const model::PartitionId& log) {
  auto& position = result.position;
  TRY_ASSIGN(const auto tail, changes_.tail(log));
  if (!tail.keys.contains(position.keys.begin)) return base::fail(Code::unavailable, "the partition is being split");
  if (!is_push(page) && !is_on(tail.visible.epoch, page.timeline))
    return base::fail(Code::unavailable, "the table is starting a new timeline");
  // LSNs that a merge skipped are skipped only for the keys of one parent.
  if (position.lsn && !position.scan && !tail.keys.contains(position.keys))
    if (auto span = locate(page, position, tail); span && span->after == position.lsn && changes_.widen(*span))
      return read_log(page, result, *span);
  position.narrow(tail.keys);
  feeds_.open(*page.map, log, tail.keys, tail.end, clock_.now());
  // A result that starts a scan has no changes: the client derives its cursor from the position that it sent.
  if (!position.lsn) {
    start(page, position, tail);
    if (position.scan) return nullptr;
  }
  const auto span = locate(page, position, tail);
  if (!span && position.source) {
    TRY(start_rescan(page, position, log));
    return nullptr;
  }
  // The scan does not need the log, which another server may still have.
  if (position.scan && position.lsn <= tail.end) return read_index(page, result, log);
  if (!span) return base::fail(span.error());
  auto read = read_log(page, result, *span);
  if (result.error || span->log != tail.log || position.lsn != tail.end) return read;
  result.caught_up = log;
  if (page.with_locks) result.lock_lsn = oldest_lock(page, position.keys, log);
  if (position.source) mark_synced(page, position, log);
  return nullptr;
}

base::Result<RangeReader::Span> RangeReader::locate(const Page& page, const WatchPosition& position,
                                                    const Span& tail) const {
  const auto& log = tail.log.partition;
  if (position.source && !continues(page, position)) return base::fail(Code::feed_lost, "the log cannot be continued");
  auto span = changes_.locate(log, position.keys.begin, *position.lsn, position.epoch);
  if (span || position.source) return span;
  if (span.error().code == Code::feed_lost) {
    auto older = changes_.search(page.map->table, position.keys.begin, *position.lsn, position.epoch);
    return older ? older : span;
  }
  // A leader has every committed block, unless its partition has ended.
  if (const auto own = engine_.quorum_logs().state(log);
      own && position.lsn > own->end.lsn && !model::CutTable(own->cuts).open())
    return base::fail(model::timeline_change("a recovery discarded the change at LSN " + to_string(*position.lsn)));
  return span;
}

void RangeReader::start(const Page& page, WatchPosition& position, const Span& tail) {
  position.lsn = tail.end;
  position.epoch = tail.epoch_at(tail.end);
  position.crc.reset();
  if (tail.epochs != nullptr && tail.visible.lsn == tail.end) position.crc = tail.visible.crc;
  if (!is_push(page)) return;
  // Under an unconfirmed clock, versions continue from the newest one, however old that is.
  const uint64_t start_ms = std::min(cluster_clock_.time_at_least(now()), push_.newest_version().ms());
  const uint64_t since_ms = position.scan ? 0 : std::max(start_ms, kStartMarginMs) - kStartMarginMs;
  follow(position.source.emplace());
  position.source->since_ms = since_ms;
  mark_synced(page, position, tail.log.partition);
}

// A large transaction may have a million locks, so the search ends at its first one and returns 0.
std::optional<model::Lsn> RangeReader::oldest_lock(const Page& page, const model::Interval& keys,
                                                   const model::PartitionId& log) const {
  std::optional<model::Lsn> oldest;
  engine_.txn_entries().any_lock(log, keys, [&](std::string_view key, const model::TxnEntry& lock) {
    if (lock.kind != model::TxnEntryKind::write_lock || !is_watched(page, key)) return false;
    const auto lsn = lock.large ? model::Lsn{} : model::quorum_lsn(lock.version);
    oldest = std::min(oldest.value_or(lsn), lsn);
    return lock.large;
  });
  return oldest;
}

void RangeReader::mark_synced(const Page& page, WatchPosition& position, const model::PartitionId& log) {
  auto& source = *position.source;
  source.generation = changes_.generation();
  const auto& tombstones = engine_.replicas().tombstone_state(log);
  source.horizon.raise(tombstones.horizon, position.keys);
  const auto time = cluster_clock_.time(now());
  if (!time) return;
  // Rounded down, so that the cursor of an idle watch rarely changes. Just after a shorter grace period, that could
  // date the cursor before a collection that it has seen, here or on another replica.
  const auto step = grace_ms(page) == 0 ? kSyncedStepMaxMs : std::min(kSyncedStepMaxMs, grace_ms(page) / 16);
  source.synced_ms = *time < tombstones.mark_ms + 2 * step ? *time : *time / step * step;
  source.grace_ms = grace_ms(page);
}

void RangeReader::follow(model::WatchSource& source) {
  source.server = self_.server;
  source.incarnation = self_.incarnation;
  source.generation = changes_.generation();
  rollbacks_.stamp(source, false);
  source.began_ms = now_ms();
}

// This replica may have lost changes that the watch has delivered. Another replica may still have them.
bool RangeReader::predates_rebuild(const model::WatchSource& source) const {
  return std::max(source.began_ms, source.synced_ms) < storage_.state().rolled_back_ms;
}

bool RangeReader::continues(const Page& page, const WatchPosition& position) const {
  const auto& source = *position.source;
  return rollbacks_.is_own(source) && !changes_.bypassed_since(source.generation, page.map->table, position.keys);
}

base::Status RangeReader::start_rescan(const Page& page, WatchPosition& position, const model::PartitionId& log) {
  TRY_ASSIGN(const auto tail, changes_.tail(log));
  if (!tail.keys.contains(position.keys)) return base::fail(Code::unavailable, "the partition is being split");
  TRY(check_tombstones(page, position, log));
  auto& source = *position.source;
  if (predates_rebuild(source))
    return base::fail(Code::feed_lost, "the replica was restored from an older copy after the cursor was made");
  follow(source);
  source.rescan = true;
  position.lsn = tail.end;
  position.scan = position.keys.begin;
  return base::ok();
}

base::Status RangeReader::check_tombstones(const Page& page, const WatchPosition& position,
                                           const model::PartitionId& log) const {
  TRY(changes_.tail(log));
  const auto& source = *position.source;
  // Expiry adds tombstones below the horizon, which last one grace period. Half of it allows for a delayed expiry.
  const auto past = [&](uint64_t grace) { return grace != 0 && now_ms() > source.synced_ms + grace / 2; };
  const auto& state = engine_.replicas().tombstone_state(log);
  // mark_ms covers a grace period that was shorter in between, if this replica did the collecting.
  const bool outdated = past(grace_ms(page)) || past(source.grace_ms) || source.synced_ms < state.mark_ms;
  for (const auto& range : state.horizon.ranges) {
    const auto common = range.keys.intersect(position.keys);
    const bool advanced = range.version.ms() >= source.since_ms && range.version > source.horizon.at(common);
    if (!common.empty() && (advanced || outdated))
      return base::fail(Code::feed_lost, "tombstones that the watch may not have seen were collected");
  }
  return base::ok();
}

RangeReader::DiskRead RangeReader::read_log(Page& page, WatchResult& result, const Span& span) {
  auto& position = result.position;
  position.narrow(span.keys);
  if (span.after != position.lsn) {
    position.lsn = span.after;
    position.epoch = span.epoch_at(span.after);
  }
  if (span.after == span.origin) position.crc.reset();  // a merged log does not chain to either parent
  if (span.after == span.end) {
    if (position.source || span.visible.lsn != span.end) return nullptr;
    if (position.crc.value_or(span.visible.crc) == span.visible.crc)
      position.crc = span.visible.crc;
    else
      refuse(result, rewritten(position));
    return nullptr;
  }

  if (const Feed* feed = feeds_.find(span.log.partition); feed && feed->after <= span.after && feed->end >= span.end) {
    auto block = std::partition_point(feed->blocks.begin(), feed->blocks.end(),
                                      [&](const auto& b) { return b.header.last() <= span.after; });
    for (; block != feed->blocks.end() && block->header.last() <= span.end; ++block)
      if (!add_block(page, result, *block)) break;
    return nullptr;
  }
  return [this, &page, &result, span](const std::function<void()>& done) {
    changes_.read(span, page.room,
                  lifetime_.guard([this, &page, &result, id = span.log, end = span.end, live = span.live,
                                   done](const auto& blocks) {
                    if (!blocks) journal_failed(page, result, id, blocks.error());
                    for (size_t i = 0; blocks && i < blocks->size(); i++)
                      if (!add_block(page, result, (*blocks)[i])) break;
                    if (live && result.position.lsn == end)
                      if (const auto log = serves_(*page.map, result.position.keys.begin); !log)
                        refuse(result, log.error());
                    done();
                  }));
  };
}

void RangeReader::journal_failed(const Page& page, WatchResult& result, const store::TenureId& read,
                                 const base::Error& error) {
  if (auto& position = result.position; !position.source && error.code == Code::feed_lost) {
    if (const auto past = changes_.skip_markers(read, *position.lsn, position.epoch); past.lsn > position.lsn) {
      position.lsn = past.lsn;
      position.epoch = past.epoch;
      position.crc.reset();
      return;
    }
  }
  const auto log = serves_(*page.map, result.position.keys.begin);
  if (!log) return refuse(result, log.error());
  if (!result.position.source) return refuse(result, error);
  if (const auto tail = changes_.tail(*log); tail && tail->keys.contains(result.position.keys.begin))
    result.position.narrow(tail->keys);
  if (const auto started = start_rescan(page, result.position, *log); !started) refuse(result, started.error());
}

RangeReader::DiskRead RangeReader::read_index(Page& page, WatchResult& result, const model::PartitionId& log) {
  return [this, &page, &result, log](const std::function<void()>& done) {
    const store::ScanRange range{.from = *result.position.scan,
                                 .to = result.position.keys.end,
                                 .tombstones = is_push(page),
                                 .records_max = static_cast<uint32_t>(page.room / (2 * kChangeOverhead) + 1),
                                 .bytes_max = page.room};
    engine_.readers().scan_async(log, range, lifetime_.guard([this, &page, &result, log, done](const auto& rows) {
      const auto& source = result.position.source;
      const auto complete = source && source->rescan ? check_tombstones(page, result.position, log) : base::ok();
      if (rows && complete)
        add_rows(page, result, *rows);
      else
        refuse(result, rows ? complete.error() : base::Error(Code::unavailable, rows.error().text));
      done();
    }));
  };
}

}  // namespace cantle::partd::watch

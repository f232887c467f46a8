#include "cmd/partd/engine/log/quorum_logs.h"

#include <algorithm>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/common/base/log.h"
#include "lib/common/wire/block.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockHeader;
using model::BlockKind;
using model::LogGap;
using model::LogPoint;
using model::Lsn;

namespace {

// Validates a block's payload and returns the number of LSNs that it uses.
base::Result<uint32_t> count_valid_records(const BlockHeader& h, std::string_view payload,
                                           const model::Interval& interval) {
  if (h.kind != BlockKind::data) {
    if (model::is_cut_mark(h.kind)) TRY(model::attempt_of_cut(payload));
    return 1U;
  }
  uint32_t records = 0;
  wire::RecordReader in(payload);
  for (model::RecordView r; in.next(r); records++) {
    if (!interval.contains(r.key)) return base::fail(Code::malformed, "a key is outside the partition");
    if (r.version != model::quorum_version(h.epoch, {h.first.value + records}))
      return base::fail(Code::malformed, "record version does not match its log position");
    TRY(model::outcome_of(r));
    if (model::is_txn_record(r.op)) TRY(model::check_txn_entry(r));
  }
  TRY(in.status());
  if (records == 0) return base::fail(Code::malformed, "a data block has no records");
  return records;
}

}  // namespace

base::Status QuorumLogs::can_add(const Log& log, BlockKind kind, uint64_t payload_bytes) const {
  TRY(queue_.can_add_local(log));
  if (log.installing())
    return base::fail(retry_later(Code::unavailable, "a snapshot is being installed on this replica; retry later"));
  if (payload_bytes > std::min<uint64_t>(journal_.payload_max(), model::kBlockMax))
    return base::fail(Code::too_large, "block does not fit in a journal segment");
  if (kind != BlockKind::data && !journal_.has_room(payload_bytes))
    return base::fail(Code::read_only, "no room for another journal segment");
  return ok();
}

base::Status QuorumLogs::check_queue(uint64_t payload_bytes) const {
  if (journal_.queued_bytes() + payload_bytes > env_.config.queue_bytes_max)
    return base::fail(retry_later(Code::overloaded, "the journal queue is full; retry later"));
  return ok();
}

// What is built must find room when it is committed: an answer waits for it.
base::Status QuorumLogs::check_memtable(const QuorumState& q, uint64_t payload_bytes) const {
  if (memtable_.overlay_bytes() + journal_.queued_bytes() + q.bytes() + payload_bytes > env_.config.overlay_bytes)
    return base::fail(retry_later(Code::overloaded, "the memtable is full; retry later"));
  if (memtable_.backlog() + journal_.queued_bytes() + payload_bytes > memtable_.backlog_max())
    return base::fail(retry_later(Code::overloaded, "the index is too far behind the journal; retry later"));
  return ok();
}

bool QuorumLogs::overloaded(const model::PartitionId& partition, uint64_t unbuilt_bytes) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr || !log->quorum() || health_.index_full()) return false;  // build() reports these at once
  if (!admission_.check_backlog(0, log->quorum()->bytes() + unbuilt_bytes)) return true;
  // Leave room for the next write, and for blocks from the leaders of other partitions.
  const uint64_t bytes = unbuilt_bytes + std::min(env_.config.overlay_bytes, env_.config.queue_bytes_max) / 8;
  return !check_queue(bytes) || !check_memtable(*log->quorum(), bytes);
}

base::Result<BlockHeader> QuorumLogs::build(const model::PartitionId& partition, const BuildSpec& spec,
                                            std::string payload, Taken done) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  auto& q = *log->quorum();
  TRY(can_add(*log, spec.kind, payload.size()));
  if (spec.kind == BlockKind::data) TRY(admission_.check_space(payload));
  if (!is_log_block(spec.kind)) return base::fail(Code::invalid, "invalid block kind for a log");
  if (spec.epoch < log->end().epoch || spec.epoch.value == 0)
    return base::fail(Code::invalid, "epoch is zero or older than the last epoch in the log");
  if (spec.commit > log->end().lsn) return base::fail(Code::invalid, "commit LSN is past the end of the log");
  if (!spec.throttled) {
    TRY(check_queue(payload.size()));
    if (spec.kind == BlockKind::data) TRY(check_memtable(q, payload.size()));
    if (spec.kind == BlockKind::data) TRY(admission_.check_backlog(payload.size()));
  }
  const auto now = env_.clock.now();
  BlockHeader h;
  h.kind = spec.kind;
  h.partition = partition;
  h.region = log->row().region;
  h.epoch = spec.epoch;
  h.first = log->end().lsn.next();
  TRY_ASSIGN(h.records, count_valid_records(h, payload, log->row().interval));
  h.prev_epoch = log->end().epoch;
  h.prev_lsn = log->end().lsn;
  h.prev_crc = log->end().crc;
  h.commit = std::max(spec.commit, q.commit());
  h.leader_ms = env_.clock.wall_ms();
  if (q.last_append() != base::Instant{})
    h.elapsed_ms = std::min<uint64_t>(model::kElapsedMaxMs,
                                      static_cast<uint64_t>(std::max<int64_t>(0, base::to_ms(now - q.last_append()))));
  wire::seal_block(h, payload);
  add_log_block(*log, h, std::move(payload), std::move(done), Sync::now, now);
  return h;
}

base::Status QuorumLogs::check_block(const Log& log, const BlockHeader& h, std::string_view payload) const {
  if (h.partition != log.row().partition || !is_log_block(h.kind))
    return base::fail(Code::malformed, "block does not belong to this log");
  if (payload.size() > model::kBlockMax) return base::fail(Code::too_large, "block is too large (limit 4 MiB)");
  BlockHeader sealed = h;
  wire::seal_block(sealed, payload);
  if (sealed != h) return base::fail(Code::malformed, "block has a wrong checksum");
  TRY(wire::check_header_fields(h));
  if (h.epoch < h.prev_epoch || h.epoch.value == 0)
    return base::fail(Code::malformed, "block epoch is zero or older than the previous block's");
  if (h.elapsed_ms > model::kElapsedMaxMs)
    return base::fail(Code::malformed, "block has an elapsed time of more than one minute");
  if (h.commit >= h.first) return base::fail(Code::malformed, "block's commit LSN must be before its first LSN");
  TRY_ASSIGN(const uint32_t records, count_valid_records(h, payload, log.row().interval));
  if (records != h.records) return base::fail(Code::malformed, "block has the wrong record count");
  return ok();
}

base::Result<LogPoint> QuorumLogs::take(const model::PartitionId& partition, const BlockHeader& h, std::string payload,
                                        Taken done, Sync sync) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  TRY(check_block(*log, h, payload));
  TRY(can_add(*log, h.kind, payload.size()));
  TRY(check_queue(payload.size()));
  if (h.last() <= log->end().lsn) return take_again(*log, h, std::move(done));
  if (h.prev_lsn > log->end().lsn) return base::fail(Code::catching_up, "earlier blocks are missing");
  if (before_of(h) != log->end())
    return base::fail(Code::diverged, "the block does not follow the last block in the log");
  if (log->quorum()->tail().blocks().size() + log->quorum()->unsynced().blocks() >= kTailBlocksMax)
    return base::fail(retry_later(
        Code::overloaded, "too many uncommitted blocks (limit " + std::to_string(kTailBlocksMax) + "); retry later"));
  if (h.kind == BlockKind::data) {
    TRY(admission_.check_backlog(payload.size()));
    TRY(admission_.admit_replicated(payload));
  }
  add_log_block(*log, h, std::move(payload), std::move(done), sync, env_.clock.now());
  return log->end();
}

// One that has the LSN already compares checksums before it confirms.
base::Result<LogPoint> QuorumLogs::take_again(Log& log, const BlockHeader& h, Taken done) {
  auto& q = *log.quorum();
  auto known = log_reader_.find_point(log, h.last());
  if (!known) return base::fail(Code::unavailable, "the block is too old to compare: " + known.error().text);
  const auto point = point_of(h);
  if (*known != point) return base::fail(Code::diverged, "the log has a different block at this position");
  q.note_duplicate(h, std::move(done));
  env_.executor.defer(env_.lifetime.guard([this, partition = log.row().partition] {
    if (Log* there = catalog_.find_log(partition); there != nullptr && there->quorum() && !health_.failed())
      there->quorum()->answer_duplicates();
  }));
  return point;
}

void QuorumLogs::add_log_block(Log& log, const BlockHeader& h, std::string&& payload, Taken&& done, Sync sync,
                               base::Instant now) {
  log.quorum()->append(h, payload, now);
  queue_.count_payload(payload.size(), now);
  queue_.add(log, {.header = h,
                   .payload = std::move(payload),
                   .context = nullptr,
                   .done = nullptr,
                   .frame = {},
                   .sync = sync,
                   .taken = std::move(done)});
}

base::Status QuorumLogs::commit(const model::PartitionId& partition, Lsn lsn) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  if (health_.failed()) return base::fail(Code::faulted, "the store failed: " + health_.failed()->text);
  if (log->installing() || !log->quorum()->commit_to(lsn)) return ok();
  if (auto in = tails_.let_in(*log); !in) {
    superblock_.fail_damaged(in.error());
    return in;
  }
  applier_.maybe_seal();
  return ok();
}

void QuorumLogs::footprint(const model::PartitionId& partition, base::Footprint& f) const {
  if (const Log* log = catalog_.footprint(partition, f)) memtable_.footprint(*log, f);
}

base::Status QuorumLogs::seal(const model::PartitionId& partition, model::Epoch promised, Done done) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  TRY(queue_.can_add_local(*log));
  auto& q = *log->quorum();
  if (promised <= q.promise().promised() && !q.promise().syncing()) {
    env_.executor.defer(env_.lifetime.guard([this, done = std::move(done)] {
      if (done && !health_.failed()) done(ok());
    }));
    return ok();
  }
  q.seal(promised);
  BlockHeader h;
  h.kind = BlockKind::seal;
  h.epoch = q.promise().promised();
  queue_.add_quorum_local(*log, h, std::move(done));
  return ok();
}

base::Status QuorumLogs::truncate(const model::PartitionId& partition, const LogPoint& keep, Done done) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  TRY(queue_.can_add_local(*log));
  auto& q = *log->quorum();
  if (log->installing())
    return base::fail(retry_later(Code::unavailable, "a snapshot is being installed on this replica; retry later"));
  if (keep.lsn < q.commit()) return base::fail(Code::faulted, "cannot truncate committed blocks");
  if (keep == log->end() && keep == log->durable() &&
      !q.unsynced().lowest_truncation()) {  // nothing to cut, and nothing on its way
    env_.executor.defer(env_.lifetime.guard([this, done = std::move(done)] {
      if (done && !health_.failed()) done(ok());
    }));
    return ok();
  }
  TRY_ASSIGN(const auto known, log_reader_.find_point(*log, keep.lsn));
  if (known != keep) return base::fail(Code::not_found, "no log block ends at the requested position");
  queue_.add_truncate(*log, keep, std::move(done));
  return ok();
}

std::optional<QuorumLog> QuorumLogs::state(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr || !log->quorum()) return std::nullopt;
  const auto& q = *log->quorum();
  QuorumLog out;
  out.end = log->end();
  out.durable = log->durable();
  out.commit = std::min(q.commit(), log->end().lsn);
  out.visible = q.tail().visible().lsn;
  out.log_time_ms = q.tail().log_time_ms();
  out.promised = q.promise().promised();
  out.highest = q.promise().highest();
  out.epochs = q.history().epochs().starts();
  out.cuts = q.history().markers().marks();
  out.whole = log->row().whole && !q.tail().has_hole();
  out.hole = q.incomplete();
  out.known = log->row().whole;
  return out;
}

std::optional<LogGap> QuorumLogs::gap(const model::PartitionId& partition) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr || !log->quorum()) return std::nullopt;
  const auto& q = *log->quorum();
  return q.needs_snapshot() || log->installing() ? std::nullopt : q.tail().first_gap();
}

// What fills a gap is durable before it is said to be there. As it was, a log that had confirmed a block lacked it
// again when its server died, and another voter's damage met it: two of three then had neither of them (R16).
base::Status QuorumLogs::mend(const model::PartitionId& partition, const LogGap& missing,
                              std::vector<model::Block> blocks, Done done) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  TRY(queue_.can_add_local(*log));
  if (gap(partition) != missing)
    return base::fail(Code::conflict, "the repair range does not match the gap in the log");
  LogPoint at = missing.after;
  uint64_t bytes = 0;
  for (const auto& block : blocks) {
    TRY(check_block(*log, block.header, block.payload));
    if (before_of(block.header) != at || block.header.last() > missing.upto.lsn)
      return base::fail(Code::diverged, "a repair block does not match the gap in the log");
    at = point_of(block.header);
    bytes += framed_size(block.payload.size());
  }
  if (at != missing.upto) return base::fail(Code::diverged, "the repair blocks do not end at the end of the gap");
  if (!journal_.has_room(bytes)) return base::fail(Code::unavailable, "no room for another journal segment");
  const Done told = [this, missing, partition, n = blocks.size(), done = std::move(done)](const base::Status& status) {
    if (status) {
      mended_blocks_ += n;
      base::log(base::Level::notice, "log-mended",
                {{"partition", model::to_string(partition)},
                 {"after_lsn", missing.after.lsn.value},
                 {"lsn", missing.upto.lsn.value},
                 {"blocks", n}});
    }
    if (done) done(status);
  };
  for (auto& mended : blocks) {
    JournalBlock block;
    block.header = wire::as_mended(mended.header);
    block.payload = std::move(mended.payload);
    if (&mended == &blocks.back()) block.done = told;
    queue_.add(*log, std::move(block));
  }
  return ok();
}

}  // namespace cantle::store

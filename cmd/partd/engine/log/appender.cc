#include "cmd/partd/engine/log/appender.h"

#include <algorithm>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "lib/common/wire/block.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockKind;

namespace {

constexpr uint64_t kRoomShare = 16;  // of the overlay is left to clients by those who can wait

}  // namespace

base::Status Appender::can_append(const Log* log, std::string_view payload) const {
  const uint64_t payload_bytes = payload.size();
  if (health_.failed()) return base::fail(Code::faulted, "the store failed: " + health_.failed()->text);
  if (log == nullptr) return base::fail(Code::not_found, "no such partition on this server");
  if (health_.closing() || !log->open()) return base::fail(Code::unavailable, "this replica no longer accepts writes");
  TRY(admission_.check_space(payload));
  TRY(admission_.check_backlog(payload_bytes));
  if (memtable_.overlay_bytes() + journal_.queued_bytes() + payload_bytes > env_.config.overlay_bytes)
    return base::fail(retry_later(Code::overloaded, "the memtable is full; retry later"));
  if (memtable_.backlog() + journal_.queued_bytes() + payload_bytes > memtable_.backlog_max())
    return base::fail(retry_later(Code::overloaded, "the index is too far behind the journal; retry later"));
  if (journal_.queued_bytes() + payload_bytes > env_.config.queue_bytes_max)
    return base::fail(retry_later(Code::overloaded, "the journal queue is full; retry later"));
  return ok();
}

base::Status Appender::can_append(const model::PartitionId& partition) const {
  return can_append(catalog_.find_log(partition), {});
}

bool Appender::has_room(uint64_t payload_bytes) const {
  const uint64_t queued = journal_.queued_bytes() + payload_bytes;
  return memtable_.overlay_bytes() + queued <= env_.config.overlay_bytes - env_.config.overlay_bytes / kRoomShare &&
         memtable_.backlog() + queued <= memtable_.backlog_max() - memtable_.backlog_max() / kRoomShare &&
         queued <= env_.config.queue_bytes_max / 2 && admission_.check_backlog(payload_bytes);
}

base::Result<model::Lsn> Appender::append(const model::PartitionId& partition, std::string payload, Appended done) {
  Log* log = catalog_.find_log(partition);
  TRY(can_append(log, payload));
  if (log->quorum()) return base::fail(Code::invalid, "cannot append push records to a quorum table's log");
  TRY_ASSIGN(const auto info, wire::check_records(payload, log->row().interval));
  if (info.records == 0) return base::fail(Code::invalid, "the append has no records");
  if (!info.inside) return base::fail(Code::invalid, "a key is outside the partition");
  if (payload.size() > journal_.payload_max())
    return base::fail(Code::too_large, "block does not fit in a journal segment");
  const auto now = env_.clock.now();
  JournalBlock block;
  auto& h = block.header;
  h.kind = BlockKind::data;
  h.partition = partition;
  h.region = log->row().region;
  h.epoch = env_.epoch;
  h.first = log->end().lsn.next();
  h.records = info.records;
  h.prev_epoch = log->end().epoch;
  h.prev_lsn = log->end().lsn;
  h.prev_crc = log->end().crc;
  h.commit = log->end().lsn;  // push: all of it is
  h.leader_ms = env_.clock.wall_ms();
  h.elapsed_ms = std::min<uint64_t>(
      model::kElapsedMaxMs, static_cast<uint64_t>(std::max<int64_t>(0, base::to_ms(now - queue_.last_block()))));
  wire::seal_block(h, payload);
  log->append(h);
  const auto lsn = h.last();
  if (done)
    block.done = [done = std::move(done), lsn](base::Status s) {
      if (s)
        done(lsn);
      else
        done(base::fail(std::move(s).error()));
    };
  block.payload = std::move(payload);
  queue_.count_payload(block.payload.size(), now);
  queue_.add(*log, std::move(block));
  return lsn;
}

void Appender::on_durable(std::vector<JournalBlock> blocks, const std::shared_ptr<File>& file) {
  if (health_.failed()) return;
  tails_.prefetch(blocks);
  bool pushed = false;  // quorum tables' blocks are nothing to replpush
  for (auto& b : blocks) {
    auto* log = static_cast<Log*>(b.context.get());
    if (log == nullptr || !log->quorum()) {
      pushed = true;
      memtable_.take_durable(b.frame, b.payload, log, file);
      continue;
    }
    if (!tails_.quorum_durable(*log, b.frame, std::move(b.payload), file) && b.taken)
      b.taken = [done = b.taken](const base::Result<model::LogPoint>&) {
        done(base::fail(Code::cancelled, "the block was truncated from the log"));
      };
  }
  queue_.count_durable(blocks.size());
  if (env_.live != nullptr) env_.live->set_durable(journal_.durable());
  for (const auto& b : blocks) {
    if (b.taken) b.taken(point_of(b.header));
    if (b.done) b.done(ok());
  }
  if (pushed && env_.live != nullptr) env_.live->tell();
  for (const auto& b : blocks)
    if (auto* log = static_cast<Log*>(b.context.get()); log != nullptr && log->quorum())
      log->quorum()->answer_duplicates();
  applier_.maybe_seal();
  applier_.check_drains();
  if (memtable_.overlay().active()->unsorted() < kSettleFrom) return;
  // After the next group is on its way.
  env_.executor.defer(env_.lifetime.guard([this] { memtable_.overlay().settle_many(); }));
}

}  // namespace cantle::store

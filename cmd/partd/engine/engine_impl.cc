#include "cmd/partd/engine/engine_impl.h"

#include <algorithm>

#include "cmd/partd/engine/replay.h"
#include "lib/common/base/log.h"
#include "lib/store/journal/recovery.h"

namespace cantle::store {

using base::ok;

namespace {

constexpr base::Duration kSecond = std::chrono::seconds(1);
constexpr base::Duration kCollectEndedEvery = std::chrono::seconds(30);

}  // namespace

Engine::Impl::Impl(EngineParts p, const EngineConfig& c, const Identity& id)
    : env{p, c, id, {id.incarnation.value}},
      journal(p.disk, p.executor, {c.segment_bytes, c.group_bytes_max}, journal_handlers()) {}

JournalHandlers Engine::Impl::journal_handlers() {
  JournalHandlers handlers;
  handlers.durable = [this](std::vector<JournalBlock> blocks, const std::shared_ptr<File>& file) {
    appender.on_durable(std::move(blocks), file);
  };
  handlers.failed = [this](const base::Error& error) { health.fail(error); };
  handlers.changed = [this] { health.set_read_only(); };
  handlers.keep_free = [this] { return health.keep_free(memtable.backlog()); };
  return handlers;
}

base::Status Engine::Impl::open() {
  TRY(env.disk.make_dir(kJournalDir));
  TRY(env.disk.sync_dir(""));
  TRY(superblock.load_roots());
  TRY(catalog.open_index(report));
  TRY_ASSIGN(const auto segments_there, list_segments(env.disk));
  report.first = superblock.roots().newest() == nullptr && segments_there.empty();
  // Its first row is durable before the first segment is made: a directory with either a segment or a root had an
  // index. (A server that dies before its first checkpoint has no root.)
  const bool empty = catalog.index_applied().sequence == 0;
  if (empty && !report.first && !report.index_rebuilt) {
    report.index_rebuilt = true;
    base::log(base::Level::error, "index-gone", {});
  }
  if (empty) TRY(catalog.create_meta(report.index_rebuilt));
  readers.open_reader();
  TRY(replay_journal({env, catalog, journal, segments, superblock, memtable, log_reader, log_trash, tails, applier,
                      checkpoints, reshaper, report}));
  if (health.failed()) return base::fail(*health.failed());
  TRY(expiry_indexer.start());
  catalog.count_quorum_logs();
  health.check_space(false);
  last_second = env.clock.now();
  health.start(last_second);
  queue.start(last_second);
  deduplication.start(last_second);
  checkpoints.start(last_second);
  if (env.live != nullptr) {
    env.live->set_durable(journal.durable());
    env.live->tell();
  }
  checkpoints.want_image();
  if (!memtable.pending().empty())
    queue.count_replay();  // what was replayed counts as a block: a drain must wait for it too
  log_trash.write_cut_offs();
  applier.maybe_seal();
  base::log(base::Level::info, "recovered",
            {{"frames", report.frames},
             {"records", report.records},
             {"head", to_string(journal.durable())},
             {"ms", base::to_ms(report.took)}});
  return ok();
}

void Engine::Impl::tick() {
  if (!health.failed()) integrity.tick();
  if (health.failed()) return;
  const auto now = env.clock.now();
  health.check_space(now - last_second < kSecond || memtable.job() != nullptr);
  applier.maybe_seal();
  if (!health.index_full()) applier.resume();
  reclaimer.tick();
  maintenance.background([this] { return queue.appended_blocks(); });
  expiry_indexer.tick();
  compactor.tick();
  if (!health.closing()) readers.tick();
  if (now - last_second < kSecond) return;
  last_second = now;
  if (health.index_full()) applier.resume();
  journal.tick();
  if (health.wants_space()) journal.remove_retired();
  if (health.index_needs_segment()) journal.remove_next();
  if (catalog.quorum_logs() > 0) log_trash.write_cut_offs();
  snapshots.expire_snapshots();
  retention.expire_trash(health.wants_space());
  if (catalog.quorum_logs() > 0) log_trash.expire_cut_offs(health.low_space());
  health.check_readers();
  retention.retire();
  segments.blocks().tick(health.wants_space());
  log_reader.trim_marks();
  checkpoints.maybe_checkpoint(now);
  if (now < next_collection) return;
  next_collection = now + kCollectEndedEvery;
  ended.collect();
  changes.prune();
}

void Engine::Impl::shutdown(Done done) {
  if (health.failed())
    return env.executor.defer(
        env.lifetime.guard([this, done = std::move(done)] { done(base::fail(*health.failed())); }));
  health.begin_closing();
  applier.drain([this, done = std::move(done)](const base::Status& s) {
    if (!s) return done(s);
    checkpoints.final_checkpoint(done);
  });
}

EngineStatus Engine::Impl::status() const {
  EngineStatus s;
  s.read_only = health.read_only();
  s.read_only_reason = health.read_only_reason();
  s.faulted = health.failed().has_value();
  s.head = journal.durable();
  s.segments = segments.all().size();
  s.oldest_segment = segments.all().empty() ? s.head.segment : segments.all().begin()->first;
  s.journal_bytes = s.segments * env.config.segment_bytes;
  s.overlay_bytes = memtable.overlay_bytes();
  s.overlay_records = memtable.overlay().records();
  s.cache_bytes = cache.bytes();
  s.cache_records = cache.records();
  s.reads = readers.reads();
  s.cold_reads = loader.loaded();
  s.scanned_rows = readers.scanned_rows();
  s.cache_hits = cache.hits();
  s.cache_misses = cache.misses();
  s.backlog_bytes = memtable.backlog();
  s.appended_blocks = queue.appended_blocks();
  s.appended_bytes = queue.appended_bytes();
  s.syncs = journal.syncs();
  s.applied_records = applier.applied_records();
  for (const auto& [extent, row] : catalog.extents())
    s.freeing_extents +=
        std::any_of(row.pieces.begin(), row.pieces.end(), [](const Piece& p) { return p.freeing(); }) ? 1 : 0;
  s.expiry_unindexed = catalog.expiries().unindexed().size();
  s.trash_tenures = catalog.trash().size();
  s.lost_places = tenures.lost_places();
  s.mended_blocks = quorum.mended_blocks();
  s.tail_bytes = tails.tail_held();
  s.cut_blocks = log_trash.cut_blocks();
  s.disk = health.space();
  s.index = health.index_space();
  s.snapshots = static_cast<size_t>(std::count_if(snapshots.all().begin(), snapshots.all().end(),
                                                  [](const auto& o) { return o.second.reader != nullptr; }));
  s.reader_lag = health.reader_lag();
  s.stale_readers = health.stale_pids();
  s.index_map_full = health.map_full();
  compactor.report(s);
  pins.report(s);
  return s;
}

}  // namespace cantle::store

// Engine::Impl: constructs the parts behind engine.h and drives their timers. Private to the engine.
//
// Each part owns its state and refers only to parts declared before it.
//
// A push write: Appender seals a block and gives it to JournalQueue; Journal writes and syncs a group; Appender puts
// the records into Memtable and calls back; Applier flushes them to the index; Checkpoints writes a root; Retention
// releases the segment. A quorum write starts in QuorumLogs and waits in QuorumTails until it is committed.
//
// Threads: the loop, but for what is handed to lanes: an ApplyJob, an IndexTask, a read.
#pragma once

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/ended_replicas.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/compactor.h"
#include "cmd/partd/engine/index/expiry_finder.h"
#include "cmd/partd/engine/index/expiry_indexer.h"
#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/pins.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/reclaimer.h"
#include "cmd/partd/engine/index/record_cache.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/log/appender.h"
#include "cmd/partd/engine/log/change_log.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/deduplication.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/log/retention.h"
#include "cmd/partd/engine/log/segments.h"
#include "cmd/partd/engine/maintenance.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/snapshot_installer.h"
#include "cmd/partd/engine/snapshots.h"
#include "cmd/partd/engine/superblock.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

struct Engine::Impl {
  Impl(EngineParts p, const EngineConfig& c, const Identity& id);

  base::Status open();
  void tick();
  void shutdown(Done done);
  EngineStatus status() const;
  JournalHandlers journal_handlers();

  const Environment env;
  Catalog catalog{env};
  Replicas replicas{catalog};
  RecordCache cache{env.config.record_cache_bytes};
  Journal journal;
  Health health{env, catalog, journal};
  Segments segments{env, catalog};
  Superblock superblock{env, catalog, journal, health, segments};
  JournalQueue queue{env, journal, health};
  Memtable memtable{env, catalog, cache, segments};
  IndexWriter index_writer{env, catalog, health};
  Readers readers{env, catalog, cache, superblock, memtable};
  PageLoader loader{env, catalog, readers};
  Deduplication deduplication{env, catalog, memtable, index_writer, readers};
  LogReader log_reader{env, catalog, journal, segments};
  ChangeLog changes{env, catalog, journal, segments, memtable};
  LogTrash log_trash{env, catalog, journal, health};
  QuorumTails tails{env, catalog, journal, health, segments, superblock, memtable, log_trash};
  Applier applier{env, catalog, journal, health, superblock, queue, memtable, index_writer, readers, tails};
  Checkpoints checkpoints{env, catalog, journal, health, superblock, queue, tails};
  Sweeper sweeper{env, catalog, cache, index_writer, readers, applier, checkpoints};
  IndexIntegrity integrity{env, catalog, health, index_writer, readers, changes, sweeper};
  Pins pins{env, catalog, memtable, applier};
  ExpiryIndexer expiry_indexer{env, catalog, health, index_writer};
  ExpiryFinder expiry_finder{env, catalog, memtable, readers, expiry_indexer};
  Appender appender{env, catalog, journal, health, queue, memtable, tails, applier};
  QuorumLogs quorum{env, catalog, journal, health, superblock, queue, memtable, log_reader, tails, applier};
  Tenures tenures{env,          catalog, journal, health,  segments,    queue,
                  index_writer, readers, tails,   applier, checkpoints, changes};
  Reshaper reshaper{env,      catalog,    journal, health,  segments,    queue,
                    memtable, log_reader, tails,   applier, checkpoints, quorum};
  Snapshots snapshots{env, catalog, health};
  SnapshotInstaller installer{env,           catalog,   journal, health,  queue,      index_writer,
                              deduplication, log_trash, tails,   applier, checkpoints};
  Retention retention{env,          catalog,       journal,    health,      segments, superblock,
                      index_writer, deduplication, log_reader, checkpoints, snapshots};
  EndedReplicas ended{env, catalog, health, segments, index_writer, deduplication};
  Reclaimer reclaimer{env, catalog, health, log_trash, retention};
  Compactor compactor{env, catalog, health, memtable, index_writer};
  Maintenance maintenance{env, catalog, health, index_writer, deduplication, applier};

  RecoveryReport report;
  base::Instant last_second{}, next_collection{};
};

}  // namespace cantle::store

// Recovery: replays the journal from where the index stands, or rebuilds a lost index from it.
#pragma once

#include "lib/store/engine/applier.h"
#include "lib/store/engine/catalog.h"
#include "lib/store/engine/checkpoints.h"
#include "lib/store/engine/environment.h"
#include "lib/store/engine/log_reader.h"
#include "lib/store/engine/log_trash.h"
#include "lib/store/engine/memtable.h"
#include "lib/store/engine/quorum_tails.h"
#include "lib/store/engine/reshaper.h"
#include "lib/store/engine/segments.h"
#include "lib/store/engine/superblock.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

struct ReplayParts {
  const Environment& env;
  Catalog& catalog;
  Journal& journal;
  Segments& segments;
  Superblock& superblock;
  Memtable& memtable;
  LogReader& log_reader;
  LogTrash& log_trash;
  QuorumTails& tails;
  Applier& applier;
  Checkpoints& checkpoints;
  Reshaper& reshaper;
  RecoveryReport& report;
};

// Blocks until done. On success the journal is started and accepts blocks.
base::Status replay_journal(const ReplayParts& parts);

}  // namespace cantle::store

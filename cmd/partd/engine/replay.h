// Recovery: replays the journal from where the index stands, or rebuilds a lost index from it.
#pragma once

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/log/segments.h"
#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/superblock.h"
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

// Retention: releases journal segments and dropped replicas that are no longer needed.
#pragma once

#include <map>
#include <string_view>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/deduplication.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/segments.h"
#include "cmd/partd/engine/snapshots.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Retention {
 public:
  Retention(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Segments& segments,
            Superblock& superblock, IndexWriter& index_writer, Deduplication& deduplication, LogReader& log_reader,
            Checkpoints& checkpoints, Snapshots& snapshots)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        segments_(segments),
        superblock_(superblock),
        index_writer_(index_writer),
        deduplication_(deduplication),
        log_reader_(log_reader),
        checkpoints_(checkpoints),
        snapshots_(snapshots) {}

  void retire();
  uint64_t bytes_max() const;
  std::string_view hold() const;  // model::SpaceReport::journal_hold
  void retain_log(const model::PartitionId& partition, uint64_t snapshot);
  void expire_trash(bool all, const model::TableUuid& table = {});  // none: of every table

 private:
  uint64_t pinned_segment() const;  // the first that recovery needs for a quorum log

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Segments& segments_;
  Superblock& superblock_;
  IndexWriter& index_writer_;
  Deduplication& deduplication_;
  LogReader& log_reader_;
  Checkpoints& checkpoints_;
  Snapshots& snapshots_;

  struct Retained {
    uint64_t segment = 0;
    base::Instant until{};
  };
  std::map<std::pair<model::PartitionId, uint64_t>, Retained> retained_;  // by snapshot
};

}  // namespace cantle::store

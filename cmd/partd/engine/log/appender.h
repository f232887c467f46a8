// Appender: appends to the logs of push tables, and dispatches every block that becomes durable.
#pragma once

#include <memory>
#include <vector>

#include "cmd/partd/engine/admission.h"
#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Appender {
 public:
  Appender(const Environment& env, Catalog& catalog, Journal& journal, Health& health, JournalQueue& queue,
           Memtable& memtable, QuorumTails& tails, Applier& applier)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        queue_(queue),
        memtable_(memtable),
        tails_(tails),
        applier_(applier) {}

  base::Status can_append(const Log* log, std::string_view payload) const;
  bool has_room(uint64_t payload_bytes) const;
  base::Result<model::Lsn> append(const model::PartitionId& partition, std::string payload, Engine::Appended done);
  void on_durable(std::vector<JournalBlock> blocks, const std::shared_ptr<File>& file);

 private:
  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  JournalQueue& queue_;
  Memtable& memtable_;
  Admission admission_{env_, catalog_, journal_, health_, memtable_};
  QuorumTails& tails_;
  Applier& applier_;
};

}  // namespace cantle::store

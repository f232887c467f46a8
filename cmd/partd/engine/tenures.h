// Tenures: the life cycle of local replicas: created, filled, set aside, dropped.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Tenures {
 public:
  Tenures(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Segments& segments,
          JournalQueue& queue, IndexWriter& index_writer, Readers& readers, QuorumTails& tails, Applier& applier,
          Checkpoints& checkpoints)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        segments_(segments),
        queue_(queue),
        index_writer_(index_writer),
        readers_(readers),
        tails_(tails),
        applier_(applier),
        checkpoints_(checkpoints) {}

  base::Status create(const TenureSpec& spec, Done done);
  void change_state(const TenureId& id, RowState state, Done done, bool whole = true);
  base::Status retag(const TenureId& from, const model::AssignmentId& to, Done done);
  base::Status set_aside(const TenureId& id, bool whole, Done done);
  base::Status drop(const TenureId& id, Done done);
  base::Status ingest(const TenureId& id, Engine::Chunk chunk, Done done);
  base::Status mark_whole(const TenureId& id, Done done);

  uint64_t lost_places() const { return lost_places_; }

 private:
  void create_now(const TenureSpec& spec, Done done);
  void create_all();
  std::optional<TenureId> aside_of(const TenureSpec& spec) const;
  void adopt(const TenureId& from, const TenureSpec& spec, Done done);
  void ingest_now(const TenureId& id, std::shared_ptr<Engine::Chunk> chunk, Done done);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Segments& segments_;
  JournalQueue& queue_;
  IndexWriter& index_writer_;
  Readers& readers_;
  QuorumTails& tails_;
  Applier& applier_;
  Checkpoints& checkpoints_;

  std::vector<std::pair<std::shared_ptr<TenureRow>, Done>> creating_;  // of this turn
  uint64_t lost_places_ = 0;
};

}  // namespace cantle::store

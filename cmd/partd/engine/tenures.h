// Tenures: the life cycle of local replicas: created, filled, set aside, dropped.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/block.h"
#include "lib/common/model/quorum.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

struct TenureSpec {
  TenureId id;
  model::TableUuid table;
  model::Region region;
  model::Interval interval;
  LogMode mode = LogMode::push;
  // For a quorum replica that a snapshot bootstraps: where its log begins, and the epochs up to there.
  model::LogPoint log_start{};
  std::vector<model::EpochStart> epochs{};
  // False for a quorum replica that may have lost data. It stays so until mark_whole().
  bool whole = true;
  // A push replica that ingest() will bootstrap. Saves one list of all replicas in the journal at its first chunk.
  bool expects_snapshot = false;
  bool unverified = false;  // model::TombstoneState::unverified
};

class Tenures {
 public:
  Tenures(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Segments& segments,
          JournalQueue& queue, IndexWriter& index_writer, Readers& readers, QuorumTails& tails, Applier& applier,
          Checkpoints& checkpoints, ChangeLog& changes)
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
        checkpoints_(checkpoints),
        changes_(changes) {}

  // The replica is durable and accepts appends once `done` is called. A live replica of the same partition under
  // another assignment is set aside. A replica that was already aside continues under the new assignment with its data
  // and its log, because the journal could not tell it from a new one. exists: this replica is already here.
  base::Status create(const TenureSpec& spec, Done done);
  // Gives a replica another assignment ID.
  base::Status retag(const TenureId& from, const model::AssignmentId& to, Done done);
  // Stops a live replica from accepting appends and reads; its data stays until drop(). If `whole` is false, the
  // replica may have lost data, and Tenure::whole says so from then on.
  base::Status set_aside(const TenureId& id, bool whole, Done done);
  // Moves a replica to the trash, which is freed in the background after EngineConfig::trash_time. The caller must have
  // proof that its data is not needed.
  base::Status drop(const TenureId& id, Done done);
  struct Chunk {
    uint64_t snapshot = 0;
    std::string records;      // in key order
    std::string through_key;  // all records up to this key are in this chunk or an earlier one
    bool last = false;
  };
  // Writes a snapshot's chunk to the index, bypassing the journal; durable when `done` is called. A chunk with another
  // snapshot number starts over, and one at or before `fill.to` is only confirmed. Chunks carry no client sequence
  // numbers; see Deduplication::series().
  base::Status ingest(const TenureId& id, Chunk chunk, Done done);
  // Call it after a comparison with every other replica, in both directions. Damaged blocks are marked lost and
  // skipped.
  base::Status mark_whole(const TenureId& id, Done done);

  uint64_t lost_places() const { return lost_places_; }

 private:
  void change_state(const TenureId& id, RowState state, Done done, bool whole = true);
  void create_now(const TenureSpec& spec, Done done);
  void create_all();
  std::optional<TenureId> aside_of(const TenureSpec& spec) const;
  void adopt(const TenureId& from, const TenureSpec& spec, Done done);
  void ingest_now(const TenureId& id, std::shared_ptr<Chunk> chunk, Done done);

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
  ChangeLog& changes_;

  std::vector<std::pair<std::shared_ptr<TenureRow>, Done>> creating_;  // of this turn
  uint64_t lost_places_ = 0;
};

}  // namespace cantle::store

// Admission: decides whether there is space for a block of records, in the journal now and in the index later.
//
// Invariants
//   * Writes are delayed while the index might not have room for the unapplied journal.
//   * A read-only store accepts blocks that only delete, because they are the way to make room.
//   * The end of the last journal segment is kept for checkpoints and elections.
#pragma once

#include <cstdint>
#include <string_view>

#include "cmd/partd/engine/environment.h"

namespace cantle::store {

class Admission {
 public:
  Admission(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Memtable& memtable)
      : env_(env), catalog_(catalog), journal_(journal), health_(health), memtable_(memtable) {}

  // read_only, with the cause. An empty payload stands for any write.
  base::Status check_space(std::string_view payload) const;
  // The same for a block from a quorum leader. A follower that has just become read-only accepts a limited amount
  // more: if a majority refused a block that is in the leader's log, no later delete could commit.
  base::Status admit_replicated(std::string_view payload);
  // overloaded. `waiting_bytes`: admitted earlier, but not yet counted by the journal or the memtable.
  base::Status check_backlog(uint64_t payload_bytes, uint64_t waiting_bytes = 0) const;

 private:
  base::Status check_journal(uint64_t bytes) const;

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Memtable& memtable_;

  uint64_t overrun_bytes_ = 0;  // accepted by admit_replicated() since the store became read-only
};

}  // namespace cantle::store

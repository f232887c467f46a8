// Superblock: the two root blocks, which record how far the journal is durable and applied.
#pragma once

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/store/disk/root.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Superblock {
 public:
  Superblock(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Segments& segments)
      : env_(env), catalog_(catalog), journal_(journal), health_(health), segments_(segments) {}

  base::Status load_roots();
  Root next_root(const JournalPosition& head) const;
  // What was durable here cannot be read. A root says first how far the journal was durable: else the next start would
  // take its last block for one that was never finished, and cut it.
  void fail_damaged(const base::Error& error);
  void root_written(const Root& root) { roots_.slot[root.generation % 2] = root; }
  void set_checkpointing(bool running) { checkpointing_ = running; }

  const Roots& roots() const { return roots_; }
  bool checkpointing() const { return checkpointing_; }

 private:
  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Segments& segments_;

  Roots roots_;
  bool checkpointing_ = false, closing_damaged_ = false;
};

}  // namespace cantle::store

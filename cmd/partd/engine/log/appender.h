// Appender: appends to the logs of push tables, and dispatches every block that becomes durable.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/engine/admission.h"
#include "cmd/partd/engine/environment.h"

namespace cantle::store {

struct JournalBlock;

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

  // Gets the LSN of the last record once it is durable. Never called after a fatal error: the outcome is unknown.
  using Appended = std::function<void(base::Result<model::Lsn>)>;
  // Appends one block of records (lib/common/wire/block.h), from one record to kBlockMax bytes, with keys in the
  // replica's range. Returns the LSN of the last record.
  //   not_found             no such live replica
  //   overloaded            the memtable or the queue is full; retry
  //   read_only             no room on the disk; see admission.h
  //   malformed, too_large  the payload is not valid
  //   faulted               the engine has had a fatal error
  base::Result<model::Lsn> append(const model::PartitionId& partition, std::string payload, Appended done);
  // The error that an append would get now, if any.
  base::Status can_append(const model::PartitionId& partition) const;
  // True if a block of this size would be accepted and leave room for clients' writes. For callers that can wait.
  bool has_room(uint64_t payload_bytes) const;

  // For the journal.
  void on_durable(std::vector<JournalBlock> blocks, const std::shared_ptr<File>& file);

 private:
  base::Status can_append(const Log* log, std::string_view payload) const;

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

// SnapshotPulls: requests snapshot chunks within a transfer window for each source server and table.
//
// Only the first chunk of a snapshot waits for the window. Later ones must not: the requests that fill the window may
// be waiting at the source for those snapshots to end. Tables are separate because each has its own move_rate.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "cmd/partd/quorum/transport.h"
#include "lib/common/base/transfer.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/quorum_snapshot.h"

namespace cantle::partd::quorum {

class SnapshotPulls {
 public:
  using Done = std::function<void(base::Result<model::QuorumSnapshotPart>)>;
  SnapshotPulls(io::Loop& loop, Transport& transport) : loop_(loop), transport_(transport) {}

  void pull(const model::ServerId& from, model::QuorumSnapshot request, Done done);

 private:
  using Key = std::pair<model::ServerId, model::TableUuid>;
  struct Pull {
    model::QuorumSnapshot request;
    Done done;
  };
  struct Source {
    base::Transfer transfer;
    std::deque<Pull> waiting;  // at most one for each replica
    base::Instant used{};
  };
  void send(const Key& key, Pull next);
  void answered(const Key& key, const base::Transfer::Ticket& ticket,
                const base::Result<model::QuorumSnapshotPart>& part);

  io::Loop& loop_;
  Transport& transport_;
  std::map<Key, Source> sources_;
};

}  // namespace cantle::partd::quorum

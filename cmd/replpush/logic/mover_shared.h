// Shared: the cluster view, limits and counters that all streams and proofs of one Mover have in common.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "cmd/replpush/logic/mover_limits.h"
#include "lib/common/base/random.h"
#include "lib/control/proto/push/mover_plan.h"
#include "lib/control/proto/push/mover_types.h"

namespace cantle::proto::mover {

constexpr base::Instant kNever{base::Duration::max()};

struct Counters {
  uint64_t blocks = 0, records = 0, bytes = 0;    // sent and confirmed
  uint64_t offered = 0, lacked = 0, settled = 0;  // records offered, found missing, and skipped without an offer
  uint64_t snapshots = 0, ends = 0, failures = 0, drops = 0;
  uint64_t streams = 0;   // created
  uint64_t advances = 0;  // times that any stream was evaluated
};

struct Peer {
  model::Incarnation incarnation;
  bool live = false;
  base::Instant since;  // when this incarnation was first seen
};

struct Shared {
  explicit Shared(base::Random& r) : random(r) {}
  base::Random& random;
  bool paused = true;  // no view
  std::string paused_why = "the partition server has not been asked yet";
  model::ServerId self;
  model::ServerNumber number;
  model::Incarnation incarnation;
  std::map<std::string, std::shared_ptr<const model::Metadata>> maps;
  std::map<model::ServerId, Peer> peers;
  std::map<model::ServerNumber, model::ServerId> numbers;
  std::map<model::PartitionId, LogState> logs;
  std::map<model::AssignmentId, std::optional<model::Horizon>> horizons;  // of local replicas
  uint64_t measure = 0, measured = 0;                                     // last Measure sent, and answered
  uint64_t tickets = 0;
  size_t bytes = 0;    // read and not confirmed
  size_t reading = 0;  // reserved for reads in progress
  StreamSlots slots;
  size_t active = 0;                            // streams that have a slot
  std::map<model::ServerId, size_t> active_at;  // the same, by target server
  std::map<model::ServerId, size_t> windows;    // transfer windows, in bytes
  std::set<StreamId> starved;                   // have a slot and wait for bytes
  struct Throttle {
    uint64_t rate = 0;  // move_rate
    SendSchedule schedule;
  };
  std::map<std::string, Throttle> throttles;         // by table
  std::set<std::pair<base::Instant, StreamId>> due;  // when each stream next needs a tick
  std::set<StreamId> without_goal;
  bool freed = false;         // a slot or bytes were released, so queued streams may proceed
  base::Instant hurry_until;  // a stream is polling for delivery reports and needs frequent ticks
  Counters counters;

  model::TxnSeq txnseq(const std::string& table, model::TxnSeq if_unknown = {}) const {
    const auto it = maps.find(table);
    return it == maps.end() || !it->second ? if_unknown : it->second->txnseq;
  }
};

// The envelope of a message to one assignment.
model::Envelope envelope_to(const Shared& shared, const Target& target, model::TxnSeq txnseq);

// A log line about one stream.
Note stream_note(bool warn, std::string event, const Target& target, std::string text);

}  // namespace cantle::proto::mover

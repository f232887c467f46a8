// Receiver: checks messages from other servers against the installed map, and appends their records.
//
// Every WriteArrived and BulkArrived gets one Answer. It is ok only after the records are durable.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "cmd/partd/push/logic/map_reporter.h"
#include "cmd/partd/push/logic/peers.h"
#include "cmd/partd/push/logic/write_gate.h"

namespace cantle::proto::push {

class Receiver {
 public:
  Receiver(const Context& ctx, const WriteGate& gate, const Peers& peers, const Tables& tables,
           const LocalHistory& history, Stamper& stamper, Replicas& replicas, MapReporter& reporter)
      : ctx_(ctx),
        gate_(gate),
        peers_(peers),
        tables_(tables),
        history_(history),
        stamper_(stamper),
        replicas_(replicas),
        reporter_(reporter) {}

  Admission admit(const model::Envelope& e, Purpose purpose) const;
  void on(const WriteArrived& in);
  void on(const BulkArrived& in);
  void on(const ReceivedAppended& in);
  void on(const DeliveryTold& in);
  bool uses_split_parent() const {
    return std::ranges::any_of(appending_, [&](const auto& call) { return replicas_.was_split(call.second.replica); });
  }

 private:
  struct Appending {
    Table& table;
    TxnSeq pin;
    AssignmentId replica;
    LogTrack::Entry entry;
  };

  // Returns null if the message was rejected.
  Replica* append(CallId call, const model::Envelope& e, const RecordsSeen& seen, Purpose purpose);
  std::optional<base::Error> check_route(const Table& t, const model::Envelope& e, Purpose purpose) const;
  std::optional<base::Error> check_records(const Replica& r, const RecordsSeen& seen) const;
  // The partition; or, for a child of an unfinished split, its parent and the child.
  std::pair<const model::Partition*, const model::Child*> map_entry(const Table& t, const PartitionId& id,
                                                                    const Replica* r) const;

  const Context& ctx_;
  const WriteGate& gate_;
  const Peers& peers_;
  const Tables& tables_;
  const LocalHistory& history_;
  Stamper& stamper_;
  Replicas& replicas_;
  MapReporter& reporter_;
  std::map<CallId, Appending> appending_;
};

}  // namespace cantle::proto::push

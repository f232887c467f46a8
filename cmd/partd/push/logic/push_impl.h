// The parts of PushServer. Each owns its state and uses only parts that are declared before it.
// push_server.cc passes each input to the parts that it concerns.
#pragma once

#include "cmd/partd/push/logic/receiver.h"
#include "cmd/partd/push/logic/reconciler.h"
#include "cmd/partd/push/logic/request_router.h"
#include "cmd/partd/push/logic/slot_removals.h"
#include "cmd/partd/push/logic/write_batches.h"

namespace cantle::proto {

namespace push {

struct Parts {
  explicit Parts(const Self& self) : ctx(self), stamper(self), history(ctx, self), replicas(ctx, tables, self.held) {}
  Parts(const Parts&) = delete;
  Parts& operator=(const Parts&) = delete;

  // This server and its peers.
  Context ctx;
  Stamper stamper;
  WriteGate gate{ctx, stamper};
  Reachability reach;
  Peers peers{ctx, reach};
  // Local data.
  Tables tables{ctx};
  LocalHistory history;
  Replicas replicas;
  // Following the maps.
  MapReporter reporter{ctx, reach, replicas, history};
  RecoveryMonitor monitor{ctx, reach, replicas, history};
  StoreOps ops{ctx, tables, replicas, history, reporter, monitor};
  SlotRemovals removals{ctx, tables};
  // Requests.
  RequestRouter router{ctx, reach, tables, replicas};
  WriteBatches writes{ctx, gate, stamper, peers, replicas, reporter};
  Receiver receiver{ctx, gate, peers, tables, history, stamper, replicas, reporter};

  PushReconciler reconciler(Table& t, bool first_map = false) {
    return {ctx, tables, peers, replicas, history, monitor, ops, t, first_map};
  }
  void created(const Created& in) {
    const auto op = ops.created(in);
    if (!op) return;
    // A newer map may have ended the partition in the meantime.
    Table& t = *op->table;
    const Replica* r = replicas.live(in.partition);
    if (r != nullptr && t.active() && t.map()->partitions.by_assignment(r->id()) == nullptr) reconciler(t).run();
    ops.finish(*op);
  }
};

}  // namespace push

}  // namespace cantle::proto

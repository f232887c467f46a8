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
  Reconciler reconciler{ctx, tables, peers, replicas, history, monitor, ops};
  SlotRemovals removals{ctx, tables};
  // Requests.
  RequestRouter router{ctx, reach, tables, replicas};
  WriteBatches writes{ctx, gate, stamper, peers, replicas, reporter};
  Receiver receiver{ctx, gate, peers, tables, history, stamper, replicas, reporter};
};

}  // namespace push

}  // namespace cantle::proto

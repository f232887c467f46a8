// MapReporter: announces each settled map to replpush, and publishes it as observed if a split, merge, move or table
// drop waits for this server.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/push/logic/local_history.h"
#include "cmd/partd/push/logic/replicas.h"

namespace cantle::proto::push {

class MapReporter {
 public:
  MapReporter(const Context& ctx, const Reachability& reach, const Replicas& replicas, LocalHistory& history)
      : ctx_(ctx), reach_(reach), replicas_(replicas), history_(history) {}

  void settle(Table& t);
  void unpin(Table& t, TxnSeq pin) {
    if (t.unpin(pin)) settle(t);
  }
  void indexed(const Table& t, TxnSeq txnseq);
  void forget(const TableUuid& table) {
    progress_.erase(table);
    withheld_.erase(table);
  }
  void tick(const Table& t) {
    if (withheld_.contains(t.uuid())) publish(t);
  }

 private:
  struct Progress {
    TxnSeq published, index_requested, indexed;
  };

  void publish(const Table& t);
  bool blocks_removal(const model::Metadata& map) const;
  bool awaited(const model::Metadata& map, TxnSeq published) const;

  const Context& ctx_;
  const Reachability& reach_;
  const Replicas& replicas_;
  LocalHistory& history_;
  std::map<TableUuid, Progress> progress_;
  std::set<TableUuid> withheld_;  // by blocks_removal()
};

}  // namespace cantle::proto::push

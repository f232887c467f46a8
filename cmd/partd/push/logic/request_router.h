// RequestRouter: decides which servers handle a client's request. See PushServer for where() and plan_read().
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "cmd/partd/push/logic/replicas.h"

namespace cantle::proto::push {

class RequestRouter {
 public:
  struct Local {
    Table& table;
    const model::Partition& partition;
    Replica& replica;
  };

  RequestRouter(const Context& ctx, const Reachability& reach, const Tables& tables, const Replicas& replicas)
      : ctx_(ctx), reach_(reach), tables_(tables), replicas_(replicas) {}

  void on(const HealthChanged& in) {
    unconfirmed_maps_ = in.unconfirmed_maps;
    slow_ = in.slow;
    unfit_ = in.unfit;
  }

  Where where(std::string_view table, std::string_view key, TxnSeq txnseq, bool hop) const;
  Where where_scan(std::string_view table, const model::ScanStart& start, TxnSeq txnseq, bool hop) const;
  base::Result<ReadPlan> plan_read(const Where& where, std::string_view table, model::Level level) const;
  // Returns nothing if the write was forwarded or rejected.
  std::optional<Local> route_write(const WriteAsked& in);

 private:
  const ServerId* faster_replica(const model::Partition& p, model::Level level) const;
  const Table* find_table(Where& w, std::string_view name, TxnSeq txnseq) const;
  void locate(Where& w, const Table::Served* served, TxnSeq txnseq, bool hop) const;

  const Context& ctx_;
  const Reachability& reach_;
  const Tables& tables_;
  const Replicas& replicas_;
  std::set<std::string, std::less<>> unconfirmed_maps_;
  std::set<ServerId> slow_, unfit_;
};

}  // namespace cantle::proto::push

#include "cmd/partd/txn/transactions.h"

#include <algorithm>

#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/requests/principal.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

namespace {

void list_at_risk(const store::TxnEntries& entries, const quorum::Replica& r, const std::string& table,
                  model::TxnDrainReply& reply) {
  const auto add = [&](const model::TxnAtRisk& one) {
    if (reply.at_risk.size() < model::kTxnAtRiskMax)
      reply.at_risk.push_back(one);
    else
      reply.unlisted++;
  };
  entries.each_lock(r.partition, {}, [&](const std::string& key, const model::TxnEntry& lock) {
    if (lock.kind == model::TxnEntryKind::write_lock && (r.name == table || lock.home.table == table))
      add({lock.attempt, {r.name, r.table, key}, false});
  });
  entries.each_decision(r.partition, [&](const std::string&, const model::TxnEntry& decision) {
    for (const auto& lock : decision.locks)
      if (r.name == table || lock.table == table) add({decision.attempt, lock, true});
  });
}

}  // namespace

Transactions::Transactions(io::Loop& loop, Storage& storage, MapTracker& maps, const Tables& tables,
                           ParkedRequests& parked, Quorum& quorum, const txn::GrowthCheck& check_growth)
    : loop_(loop),
      engine_(storage.engine()),
      quorum_(quorum.requests()),
      large_locks_(loop, quorum.links(), engine_.txn_entries(), storage.identity().server,
                   storage.config().memory.large_locks),
      server_(loop, engine_, quorum_, parked, participant_, attempts_),
      calls_(loop, quorum_, maps, server_),
      coordinators_({loop, tables, parked, quorum_, participant_, calls_, resolver_, attempts_, check_growth,
                     std::min(txn::kUploadsBytesMax, storage.config().memory.uploads),
                     storage.config().memory.large_locks}) {
  participant_.limit_locks(storage.config().memory.locks);
}

void Transactions::add_handlers(rpc::Server& server) {
  for (const auto method : {kRpc.txn.name(), model::kTxnAdd, txn::kPrepare, txn::kResolve, txn::kRead, txn::kStatus})
    server.handle(std::string(method), [this, method](const rpc::Call& call, const rpc::Responder& responder) {
      const auto attributed = attribute_txn(call);
      serve(method, attributed ? *attributed : call.params, responder);
    });
  server.handle(kRpc.txn_get, [this](const rpc::Call& call, const rpc::Responder& responder) {
    reads_.serve(call.params, responder);
  });
  rpc::serve(server, kRpc.txn_drain, std::bind_front(&Transactions::serve_drain, this));
  large_locks_.add_handlers(server);
}

void Transactions::serve(std::string_view method, std::string_view params, const rpc::Responder& responder) {
  if (method == model::kTxnAdd) return coordinators_.serve_piece(params, responder);
  method == kRpc.txn ? coordinators_.serve(params, responder) : server_.serve(method, params, responder);
}

void Transactions::serve_drain(const model::TxnDrainRequest& request,
                               const rpc::Reply<model::TxnDrainReply>& responder) {
  model::TxnDrainReply reply;
  if (const auto map = quorum_.tables.installed(request.table)) {
    participant_.drain(map->table);
    const auto [locks, decisions] = count_entries(map->table);
    reply.unfinished = locks + decisions;
    for (const auto& [partition, r] : quorum_.replicas.all())
      if (r->table == map->table && quorum_.reads.may_read(*r, loop_.refresh_now()) &&
          quorum_.writes.judge(*r).uncommitted_txns().empty())
        reply.led.push_back(partition);
  }
  for (const auto& [partition, r] : quorum_.replicas.all())
    list_at_risk(engine_.txn_entries(), *r, request.table, reply);
  responder.ok(reply);
}

void Transactions::tick() {
  constexpr base::Duration kEvery = std::chrono::milliseconds(50);
  if (loop_.now() < tick_at_) return;
  tick_at_ = loop_.now() + kEvery;
  large_locks_.tick(quorum_.tables.partners());
  resolver_.tick();
  checker_.tick();
  coordinators_.tick();
}

std::pair<uint64_t, uint64_t> Transactions::count_entries(const model::TableUuid& table) const {
  uint64_t locks = 0, decisions = 0;
  const auto& entries = engine_.txn_entries();
  if (!entries.empty())
    for (const auto& [partition, r] : quorum_.replicas.all()) {
      if (!table.none() && r->table != table) continue;
      entries.each_lock(partition, {}, [&](const std::string&, const model::TxnEntry&) { locks++; });
      entries.each_decision(partition, [&](const std::string&, const model::TxnEntry&) { decisions++; });
    }
  return {locks, decisions};
}

void Transactions::report(model::StatusReply& reply) const {
  const auto [locks, decisions] = count_entries({});
  reply.counts.push_back({"txn_locks", locks});
  reply.counts.push_back({"txn_decisions", decisions});
  reply.counts.push_back({"txn_lock_waits", quorum_.waits.size()});
  coordinators_.report(reply);
  reads_.report(reply);
  checker_.report(reply);
}

}  // namespace cantle::partd

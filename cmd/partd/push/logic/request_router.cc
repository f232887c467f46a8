#include "cmd/partd/push/logic/request_router.h"

#include <cstdint>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::push {

namespace {

bool serves_clients(const Table::Served* s) {
  return s != nullptr && s->replica->answers_reads() && !s->replica->creating();
}

}  // namespace

Where RequestRouter::where(std::string_view table, std::string_view key, TxnSeq txnseq, bool hop) const {
  Where w;
  if (const Table* t = find_table(w, table, txnseq)) {
    const auto* served = t->find_served(key);
    w.partition = served != nullptr ? served->partition : t->map()->find(key);
    locate(w, served, txnseq, hop);
  }
  return w;
}

Where RequestRouter::where_scan(std::string_view table, const model::ScanStart& start, TxnSeq txnseq, bool hop) const {
  Where w;
  if (const Table* t = find_table(w, table, txnseq)) {
    const auto* p = model::scan_partition(*t->map(), start);
    const auto* served = p == nullptr ? nullptr : t->find_served(p->interval.begin);
    w.partition = served != nullptr ? served->partition : p;
    locate(w, served, txnseq, hop);
  }
  return w;
}

const Table* RequestRouter::find_table(Where& w, std::string_view name, TxnSeq txnseq) const {
  const Table* t = tables_.find(name);
  if (t == nullptr || !t->active()) {
    w.error = no_such_table(name);
    return nullptr;
  }
  w.txnseq = t->txnseq();
  if (txnseq <= w.txnseq) return t;
  w.error = map_not_installed(txnseq);
  w.kind = Where::Kind::fetch;
  return nullptr;
}

// Completes `w`, whose partition and txnseq are set.
void RequestRouter::locate(Where& w, const Table::Served* served, TxnSeq txnseq, bool hop) const {
  const auto reject = [&](base::Error error) { w.error = std::move(error); };
  if (w.partition == nullptr) return reject({Code::faulted, "no partition covers the key"});
  if (txnseq.value != 0 && txnseq < w.partition->min_txnseq)
    return reject(stale_route(w.txnseq, "the map has changed"));
  if (serves_clients(served) && model::readable(w.partition->state)) {
    if (!served->replica->recovery().caught_up())
      return reject(with_retry({Code::catching_up, "this server is catching up with its replicas"}));
    w.kind = Where::Kind::here;
    w.log = served->replica->partition();
    return;
  }
  if (!hop) return reject(stale_route(w.txnseq, "the key is not served here"));
  for (const auto& a : w.partition->assignments) {  // in slot order, so the preferred replica comes first
    if (a.server == ctx_.server() || !model::answers_reads(a.state) || !reach_.reachable(a.server)) continue;
    w.kind = Where::Kind::forward;
    w.to = a.server;
    if (!slow_.contains(a.server)) return;
  }
  if (w.kind != Where::Kind::forward) reject(unavailable("no replica of the partition is reachable"));
}

base::Result<ReadPlan> RequestRouter::plan_read(const Where& where, std::string_view table, model::Level level) const {
  const Table* t = tables_.find(table);
  CHECK(t != nullptr && where.partition != nullptr);
  if (level != model::Level::one && unconfirmed_maps_.contains(table))
    return base::fail(Code::unavailable, "this server cannot confirm that its partition map is current; retry");
  const auto& p = *where.partition;
  const Replica* own = replicas_.live(p.id);
  ReadPlan plan;
  std::set<uint32_t> slots, able;
  for (const auto& a : p.assignments) {
    if (!model::answers_reads(a.state) && adds_slot(p, a.id)) continue;
    slots.insert(a.slot);
    if (!model::answers_reads(a.state)) continue;
    if (level != model::Level::one && model::given_up(p, a.id)) continue;
    if (own != nullptr && a.id == own->id()) {
      if (!own->recovery().caught_up() || own->creating()) continue;
      plan.here = true;
      plan.own_slot = a.slot;
      plan.log = p.id;
    } else {
      if (!reach_.reachable(a.server)) continue;
      plan.asks.push_back({a.slot, a.server, t->envelope(p.id, own == nullptr ? AssignmentId{} : own->id(), a.id)});
    }
    able.insert(a.slot);
  }
  plan.needed = static_cast<uint32_t>(level == model::Level::all        ? slots.size()
                                      : level == model::Level::majority ? write_majority(slots.size())
                                                                        : 1);
  if (able.size() >= plan.needed) return plan;
  return base::fail(with_retry({Code::no_quorum, "only " + std::to_string(able.size()) + " of " +
                                                     std::to_string(slots.size()) + " replicas can answer"}));
}

// A write waits for the disk of the server that accepts it, so a slow one steps aside if the others suffice.
const ServerId* RequestRouter::faster_replica(const model::Partition& p, model::Level level) const {
  if (level == model::Level::all || !slow_.contains(ctx_.server())) return nullptr;
  const ServerId* first = nullptr;
  std::set<uint32_t> slots, able;
  for (const auto& a : p.assignments) {
    if (!model::answers_reads(a.state)) continue;
    slots.insert(a.slot);
    if (slow_.contains(a.server) || unfit_.contains(a.server) || !reach_.reachable(a.server)) continue;
    able.insert(a.slot);
    if (first == nullptr) first = &a.server;
  }
  return level == model::Level::majority && able.size() < write_majority(slots.size()) ? nullptr : first;
}

std::optional<RequestRouter::Local> RequestRouter::route_write(const WriteAsked& in) {
  CHECK(!in.keys.empty());
  const auto reject = [&](base::Error error) {
    ctx_.fail_request(in.request, std::move(error));
    return std::nullopt;
  };
  Table* t = tables_.find(in.table);
  if (t == nullptr || !t->active()) return reject(no_such_table(in.table));
  if (in.txnseq > t->txnseq()) {
    t->fetch(in.txnseq);
    return reject(map_not_installed(in.txnseq));
  }
  const auto* served = t->find_served(in.keys[0]);
  if (!serves_clients(served)) {
    Where w;
    w.partition = t->map()->find(in.keys[0]);
    w.txnseq = t->txnseq();
    locate(w, nullptr, in.txnseq, in.hop);
    if (w.kind != Where::Kind::forward) return reject(std::move(w.error));
    ctx_.emit(Forward{in.request, std::move(w.to), w.txnseq});
    return std::nullopt;
  }
  const auto& p = *served->partition;
  if (in.txnseq.value != 0 && in.txnseq < p.min_txnseq) return reject(stale_route(t->txnseq(), "the map has changed"));
  if (!model::writable(p.state)) return reject(unavailable("the partition is being created"));
  for (const auto& key : in.keys)
    if (!p.interval.contains(key)) return reject({Code::invalid, "a batch must stay within one partition"});
  if (const auto* other = faster_replica(p, in.level)) {
    if (!in.hop) return reject(unavailable("this server is slow; send the write to " + other->name));
    ctx_.emit(Forward{in.request, *other, t->txnseq()});
    return std::nullopt;
  }
  return Local{*t, p, *served->replica};
}

}  // namespace cantle::proto::push

#include "cmd/partd/repair/replica_access.h"

#include <set>
#include <utility>

#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/push/logic/hlc.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::partd {
namespace {

using base::Code;

constexpr base::Duration kPeerTimeout = std::chrono::seconds(2);
// Larger than any requester's page, so that a few extra rows do not cost a round trip.
constexpr PageSize kPeerPage{2 * kCheckPage.records, 2 * kCheckPage.bytes};

repair::Page page_of(model::Interval range, store::ScanRows scanned) {
  repair::Page page{std::move(range), {}, std::nullopt, scanned.end.at};
  if (scanned.end.more && page.range.contains(scanned.end.resume)) page.range.end = scanned.end.resume;
  page.rows.reserve(scanned.rows.size());
  for (auto& [key, r] : scanned.rows)
    page.rows.push_back(
        {std::move(key), std::move(r.value), r.version, r.deleted, r.flags, model::expiry_field(r.expires_ms)});
  return page;
}

}  // namespace

ReplicaAccess::ReplicaAccess(RepairParts parts)
    : parts_(std::move(parts)), timer_(parts_.loop, [this] {
        for (const auto& fn : std::exchange(waiting_, {})) fn();
      }) {}

base::Result<repair::Replica> ReplicaAccess::find(const model::PartitionId& partition) const {
  const auto tenure = parts_.engine.replicas().find(partition);
  if (!tenure) return base::fail(Code::stale_route, "this server has no replica of the partition");
  const auto map = parts_.map(tenure->table);
  if (!map || map->dropped) return base::fail(Code::unavailable, "this server does not have the table's partition map");
  const auto* p = map->find(partition);
  const auto* own = p == nullptr ? nullptr : model::find_assignment(*p, tenure->id.assignment);
  if (own == nullptr) return base::fail(Code::stale_route, "the partition is not assigned to this server");
  repair::Replica replica;
  replica.table = map->name;
  replica.partition = partition;
  replica.interval = p->interval;
  replica.quorum = map->replication == model::Replication::quorum;
  replica.complete = tenure->whole && model::answers_reads(own->state);
  replica.horizon = tenure->horizon;
  replica.visible = parts_.engine.replicas().visible(partition);
  std::set<uint32_t> slots;
  for (const auto& a : p->assignments) {
    if (!model::answers_reads(a.state) && proto::push::adds_slot(*p, a.id)) continue;
    slots.insert(a.slot);
    if (a.server != own->server && a.state != model::AssignmentState::proposed && !model::given_up(*p, a.id))
      replica.peers.push_back({a.server, a.slot, model::answers_reads(a.state)});
  }
  replica.slots = slots.size();
  return replica;
}

std::optional<model::Interval> ReplicaAccess::first_gap(const model::PartitionId& partition,
                                                        const model::Interval& range) const {
  std::optional<model::Interval> first;
  for (const auto& damage : parts_.engine.integrity().damaged())
    if (damage.partition == partition && !damage.interval.intersect(range).empty() &&
        (!first || damage.interval < *first))
      first = damage.interval;
  return first;
}

model::Epoch ReplicaAccess::epoch_at(const model::PartitionId& partition, model::Lsn lsn) const {
  model::Epoch epoch;
  if (const auto log = parts_.engine.quorum_logs().state(partition))
    for (const auto& start : log->epochs)
      if (start.first <= lsn) epoch = start.epoch;
  return epoch;
}

void ReplicaAccess::read(const model::PartitionId& partition, const model::Interval& range, PageSize size,
                         PageRead done) {
  const auto gap = first_gap(partition, range);
  if (gap && gap->contains(range.begin))
    return done(repair::Page{range.intersect(*gap), {}, gap, parts_.engine.replicas().visible(partition)});
  const model::Interval intact{range.begin, gap ? gap->begin : range.end};
  store::ScanRange scan;
  scan.from = intact.begin;
  scan.to = intact.end;
  scan.tombstones = true;
  scan.records_max = size.records;
  scan.bytes_max = size.bytes;
  parts_.engine.readers().scan_async(
      partition, scan,
      lifetime_.guard([this, partition, intact, size, done = std::move(done)](base::Result<store::ScanRows> scanned) {
        if (scanned) return done(page_of(intact, std::move(*scanned)));
        if (first_gap(partition, intact)) return read(partition, intact, size, done);
        done(base::fail(Code::unavailable, scanned.error().text));
      }));
}

void ReplicaAccess::write(const repair::Replica& replica, const std::optional<model::Interval>& gap,
                          const repair::Rows& rows, store::Done done) {
  std::string records;
  model::Version newest;
  for (const auto& r : rows) {
    wire::append_record(records, {r.deleted ? model::Op::del : model::Op::put, r.key, r.value, r.version, 0, 0, r.flags,
                                  r.expires_ms.value_or(0)});
    newest = std::max(newest, r.version);
  }
  if (!replica.quorum) {
    if (proto::too_far_ahead(newest, parts_.version_limit()))
      return done(base::fail(Code::unavailable, "a peer's record is ahead of this server's clock"));
    parts_.version_seen(newest);
  }
  // Draining first keeps the index from holding a record past its applied LSN.
  parts_.engine.drain(lifetime_.guard(
      [this, replica, gap, records = std::move(records), done = std::move(done)](base::Status status) mutable {
        const auto erased = parts_.engine.sweeper().erased_through(replica.partition, gap.value_or(replica.interval));
        if (status && replica.quorum && erased > replica.visible)
          status = base::fail(Code::unavailable, "tombstones were collected during the repair; retry");
        const model::Interval no_keys{"-", "-"};
        if (status)
          status = parts_.engine.integrity().replace(replica.partition, gap.value_or(no_keys), std::move(records),
                                                     lifetime_.guard(done));
        if (!status) done(status);
      }));
}

// The first announcement survives a crash during the write. The second is for a backup that has scanned in between.
void ReplicaAccess::write_change(const repair::Replica& replica, const std::optional<model::Interval>& gap,
                                 repair::Rows rows, store::Done done) {
  if (!replica.quorum || !parts_.announce_change) return write(replica, gap, rows, std::move(done));
  const auto written = [this, table = replica.table, done](const base::Status& stored) {
    if (!stored) return done(stored);
    parts_.announce_change(table, lifetime_.guard([done](const base::Status&) { done(base::ok()); }));
  };
  const auto announced = [this, replica, gap, rows = std::move(rows), done = std::move(done),
                          written](const base::Status& status) {
    if (status) return write(replica, gap, rows, written);
    done(base::fail(Code::unavailable, "cannot record the repair in the coordination service: " + status.error().text));
  };
  parts_.announce_change(replica.table, lifetime_.guard(announced));
}

void ReplicaAccess::run(std::shared_ptr<repair::Exchange> exchange, std::function<void(uint64_t)> done) {
  tick(std::make_shared<Running>(Running{std::move(exchange), std::move(done)}));
}

void ReplicaAccess::after_tick(std::function<void()> fn) {
  if (waiting_.empty()) timer_.start(repair::kTickEvery);
  waiting_.push_back(std::move(fn));
}

void ReplicaAccess::tick(const std::shared_ptr<Running>& running) {
  step(running, repair::Tick{});
  if (!running->exchange->done()) after_tick([this, running] { tick(running); });
}

void ReplicaAccess::step(const std::shared_ptr<Running>& running, repair::Input input) {
  auto& exchange = *running->exchange;
  if (exchange.done()) return;
  const auto& replica = exchange.replica();
  auto asks = exchange.step({parts_.loop.now(), parts_.engine.replicas().visible(replica.partition)}, std::move(input));
  if (exchange.done()) {
    bytes_sent_ += running->bytes;
    return running->done(running->bytes);
  }
  for (auto& ask : asks) {
    ask.request.epoch = epoch_at(replica.partition, ask.request.lsn);
    const auto request = wire::encode(ask.request);
    running->bytes += request.size();
    parts_.links.call(replica.peers[ask.peer].server, kRpc.repair_read, request, kPeerTimeout,
                      lifetime_.guard([this, running, peer = ask.peer](const base::Result<std::string_view>& reply) {
                        if (reply) running->bytes += reply->size();
                        step(running, repair::Answered{peer, rpc::decode_message<model::RepairReadReply>(reply)});
                      }));
  }
}

void ReplicaAccess::serve_read(const rpc::Call& call, const rpc::Responder& responder) {
  const auto request = wire::decode<model::RepairRead>(call.params);
  if (!request) return responder.fail(request.error());
  const auto& range = request->range;
  if (request->hashes.size() > model::kRepairBuckets)
    return responder.fail({Code::too_large, "more than " + std::to_string(model::kRepairBuckets) + " hashes"});
  if (std::max(range.begin.size(), range.end.size()) > model::kRoutingKeyMax + 1)
    return responder.fail({Code::too_large, "a bound of the range is longer than any key"});
  const auto replica = find(request->partition);
  if (!replica) return responder.fail(replica.error());
  if (range.empty() || !replica->interval.contains(range))
    return responder.fail({Code::invalid, "the range is empty or outside the partition"});
  if (replica->quorum && parts_.engine.replicas().visible(request->partition) < request->lsn)
    return responder.fail({Code::catching_up, "the replica has not reached LSN " + to_string(request->lsn)});
  if (replica->quorum && request->lsn.value != 0 &&
      (request->epoch.value == 0 || request->lsn < parts_.engine.replicas().oldest_epoch_start(request->partition)))
    return responder.fail({Code::unavailable, "LSN " + to_string(request->lsn) + " is too old to compare; retry"});
  // A replica that a forced recovery left out has committed writes that the others have discarded.
  if (epoch_at(request->partition, request->lsn) != request->epoch)
    return responder.fail({Code::diverged, "the logs differ at LSN " + to_string(request->lsn) + "; see zkctl status"});
  read(request->partition, range, kPeerPage,
       [asked = *request, complete = replica->complete, responder](base::Result<repair::Page> page) {
         if (!page) return responder.fail(page.error());
         auto reply = repair::answer(asked, std::move(*page));
         reply.intact = reply.intact && complete;
         responder.ok(wire::encode(reply));
       });
}

}  // namespace cantle::partd

#include "test/sim/quorum/quorum_observer.h"

#include <algorithm>

#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/log_report.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/service.h"
#include "lib/common/base/check.h"
#include "test/sim/daemons.h"

namespace cantle::sim {

using namespace proto::quorum;

QuorumObserver::QuorumObserver(QuorumWorld& world, QuorumHost& host)
    : world_(world), host_(host), engine_(*host.partd->engine()) {}

void QuorumObserver::attach() {
  auto* quorum = replicas_ == nullptr ? host_.partd->service().quorum() : nullptr;
  if (quorum == nullptr) return;
  partd::QuorumProbe probe;
  probe.before_effect = [this](const Replica& r, ReplicaEffect& effect) {
    auto& promised = host_.promised[r.assignment];
    promised = std::max(promised, r.machine->election().promise());
    if (!host_.process.effect()) return false;
    std::visit([&](auto& e) { see(r, e); }, effect);
    return true;
  };
  probe.built = [this](const Replica& r, const auto& block) {
    world_.ledger.built(table_of(r), block.header, block.payload);
  };
  probe.get_on_loop = [this] { return host_.process.random().chance(0.5); };
  probe.transfer_bytes = world_.transfer_bytes.value_or(200 + host_.process.random().below(2000));
  if (world_.chaos().forgets) probe.kept_room = {.most = 4096, .least = 256};
  if (host_.process.random().chance(0.5)) probe.group_commit.busy_writes = 2;  // simulations have few clients
  probe.group_commit.round_writes = 1;
  replicas_ = &quorum->attach(std::move(probe));
  CHECK(replicas_->all().empty());
}

const proto::QuorumReplica* QuorumObserver::replica(const model::PartitionId& partition) const {
  const auto* r = find(partition);
  return r == nullptr ? nullptr : r->machine.get();
}

bool QuorumObserver::lags(const model::PartitionId& partition) const {
  if (replicas_ == nullptr) return false;
  const auto all = host_.partd->service().quorum()->tables().lagging();
  return std::ranges::contains(all, partition);
}

std::optional<model::CopyReport> QuorumObserver::report(const model::PartitionId& partition) {
  const auto* r = find(partition);
  const auto log = r == nullptr ? std::nullopt : engine_.quorum_logs().state(partition);
  if (!log) return std::nullopt;
  model::CopyReport c;
  c.server = host_.id;
  c.incarnation = host_.partd->incarnation();
  c.table = r->table;
  c.partition = partition;
  c.region = r->region;
  c.assignment = r->assignment;
  c.state = r->machine->status().role;
  store::report_log(*log, c);
  return c;
}

void QuorumObserver::resign(const model::PartitionId& partition, const model::AssignmentId& successor) {
  host_.process.deliver([=, this] {
    if (auto* r = find(partition))
      replicas_->run(*r, [&](auto& out) { r->machine->resign(host_.process.now(), successor, "asked to", out); });
  });
}

// --- faults ----------------------------------------------------------------------------------------

// The store rejects a block with an impossible commit LSN. The leader must handle that like a full store.
void QuorumObserver::see(const Replica&, Build& e) {
  if (e.kind == model::BlockKind::data && world_.refuses_block()) e.commit = model::Lsn{UINT64_MAX};
}

void QuorumObserver::see(const Replica&, SendBlock& e) {
  if (e.part_bytes != 0) e.part_bytes = world_.part_bytes.value_or(world_.chaos().lossy ? 48 : e.part_bytes);
}

// In parts that are often of one block, so that several are under way.
void QuorumObserver::see(const Replica&, SendOld& e) { e.bytes = 1 + host_.process.random().below(1500); }

void QuorumObserver::see(const Replica&, SendOutside& e) {
  if (world_.leader_sends_snapshots) e.sources.clear();
}

void QuorumObserver::see(const Replica& r, proto::election::SwapGovernment& e) {
  world_.swapping(host_, table_of(r), r.region, e.to);
}

// --- checks ----------------------------------------------------------------------------------------

void QuorumObserver::logged(std::string_view event, Process::LogFields fields) {
  if (fields.size() == 0) return;
  const auto& last = *std::prev(fields.end());
  // The store looks for free space once a second, so it stays read-only for a moment after the disk has room again.
  const bool no_room = host_.medium.faults().bytes_max == 0;
  if (event == "read-only" || event == "read-write") read_only_for_space_ = event == "read-only" && no_room;
  const bool disk_full = (no_room || read_only_for_space_) && last.value.contains("READ_ONLY");
  const bool failed = (last.key == "error" || last.key == "text") && !disk_full;
  // A repair must not hide a replication bug.
  const bool repairs = event == "divergence-repaired" || (event == "damage-found" && !world_.chaos().index_damage);
  if (repairs || event == "faulted" || (event == "copy-lost" && host_.wipes == 0) ||
      (failed && (event == "commit" || event == "set-aside" || event == "divide" || event == "replica")))
    world_.violation(host_.id.name + " logs " + std::string(event) + ": " + last.value);
}

void QuorumObserver::see(const Replica& r, Commit& e) {
  // A leader counts itself (S5); a follower may be told before it is durable here.
  if (r.machine->serving() && e.lsn > engine_.quorum_logs().state(r.partition)->durable.lsn)
    world_.violation(host_.id.name + " leads and commits LSN " + to_string(e.lsn) +
                     ", which is not durable on it (S5)");
  const auto point = engine_.log_reader().point_at(r.partition, e.lsn);
  if (point && r.machine->serving() && r.machine->election().leads() && point->epoch < *r.machine->election().leads())
    world_.violation(host_.id.name + " leads and commits a block of an older epoch by itself, up to LSN " +
                     to_string(e.lsn) + " (S14)");
  if (point) world_.committed(host_, table_of(r), r.partition, *point);
}

// What a replica says that it has, a leader counts (S5).
void QuorumObserver::check_durable(const Replica& r, const model::LogPoint& point) {
  if (point.lsn > engine_.quorum_logs().state(r.partition)->durable.lsn)
    world_.violation(host_.id.name + " says that it has LSN " + to_string(point.lsn) + ", which is not durable (S5)");
}

void QuorumObserver::see(const Replica& r, SendAck& e) {
  check_durable(r, e.durable);
  if (e.refused.value == 0) world_.obeys(host_, r.assignment, e.epoch);
}

void QuorumObserver::see(const Replica& r, AnswerOpen& e) {
  if (e.reply) check_durable(r, e.reply->end);
}

void QuorumObserver::see(const Replica& r, Reply& e) {
  if (e.result) world_.acknowledged(host_, table_of(r), r.partition, e.result->last);
}

void QuorumObserver::see(const Replica& r, InstallSnapshot&) {
  const auto log = engine_.quorum_logs().state(r.partition);
  before_install_[r.assignment] = {log->durable, log->commit};
}

void QuorumObserver::check_installed(const Replica& r) {
  const auto& before = before_install_.at(r.assignment);
  const auto log = engine_.quorum_logs().state(r.partition);
  if (model::token_of(log->end) < model::token_of(before.durable) || log->commit < before.commit)
    world_.violation(host_.id.name + " puts a snapshot of LSN " + to_string(log->end.lsn) +
                     " in the place of a log that ended at " + to_string(before.durable.lsn) + " (S5)");
  ++host_.rebuilt;
}

void QuorumObserver::see(const Replica& r, Say& e) {
  if (e.level != base::Level::notice) return;
  if (e.text == "the snapshot was installed") check_installed(r);
  if (e.what == "mended") ++host_.mended;
  if (e.what == "borrow") ++host_.borrowed;
}

}  // namespace cantle::sim

#include "cmd/partd/quorum/lifecycle.h"

#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/reshaper.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"

namespace cantle::partd::quorum {

using base::Code;

using base::Level;
using namespace proto::quorum_tables;

constexpr base::Duration kPublishTimelinesEvery = std::chrono::seconds(1);

void Lifecycle::tick() {
  perform(tables_.tick(loop_.now()));
  for (const auto& partition : tables_.lagging())
    if (engine_.replicas().visible(partition).value != 0) perform(tables_.filled(partition));
  if (loop_.now() < publish_at_) return;
  publish_timelines();
  for (const auto& [partition, r] : replicas_.all())
    if (r->machine->log().epochs().size() > 1)
      r->machine->prune_epochs(engine_.replicas().oldest_epoch_start(partition));
}

// Records a timeline that began in a leader record. zkctl rebuild starts one there, because it cannot change maps. So
// does a partition that has used up the epochs of its rank.
void Lifecycle::publish_timelines() {
  publish_at_ = loop_.now() + kPublishTimelinesEvery;
  std::map<std::string, model::Epoch> ahead;
  for (const auto& [partition, r] : replicas_.all()) {
    const auto epoch = r->machine->election().leads().value_or(model::Epoch{});
    const auto map = timeline_rank(epoch) != 0 ? tables_.installed(r->name) : nullptr;
    if (map && map->table == r->table && is_after(epoch, timeline_of(*map)))
      ahead[r->name] = std::max(ahead[r->name], epoch);
  }
  for (const auto& [table, epoch] : ahead) hooks_.change(table, model::start_timeline({epoch.value}));
}

void Lifecycle::perform(Effects effects) {
  for (auto& effect : effects) std::visit([this](auto& e) { perform(e); }, effect);
}

void Lifecycle::perform(Create& e) {
  base::log(Level::notice, "begin",
            {{"table", e.table},
             {"partition", to_string(e.copy.partition)},
             {"assignment", to_string(e.copy.assignment)},
             {"interval", to_string(e.copy.interval)}});
  const auto done = [this, assignment = e.copy.assignment](base::Status status) {
    CRASH_POINT("partd.quorum_created");
    perform(tables_.created(loop_.now(), assignment, status));
    changed_();
  };
  store::TenureSpec spec{
      {e.copy.partition, e.copy.assignment}, e.copy.table, e.copy.region, e.copy.interval, store::LogMode::quorum};
  spec.whole = e.copy.whole;
  const auto begun = engine_.tenures().create(spec, done);
  if (begun) return;
  loop_.defer([done, status = begun.error().code == Code::exists ? base::ok() : begun] { done(status); });
}

void Lifecycle::perform(Begin& e) {
  const auto log = engine_.quorum_logs().state(e.copy.partition);
  if (!log) {
    base::log(Level::error, "replica",
              {{"partition", to_string(e.copy.partition)}, {"error", "the partition's log is not on this server"}});
    return;
  }
  auto r = std::make_unique<Replica>();
  r->partition = e.copy.partition;
  r->assignment = e.copy.assignment;
  r->table = e.copy.table;
  r->region = e.copy.region;
  r->name = e.table;
  r->distribution = coord::table_directory(e.table);
  proto::quorum::ReplicaSelf self;
  self.who = {r->partition, r->assignment, self_, incarnation_, log->promised, model::token_of(log->end),
              log->known,   log->hole};
  self.end = log->end;
  self.commit = log->commit;
  self.epochs = log->epochs;
  self.cuts = log->cuts;
  self.snapshot = engine_.replicas().refilled(e.copy.partition);
  self.gap = engine_.quorum_logs().gap(e.copy.partition);
  self.kept_room = &kept_room_;
  self.delays = &delays_;
  base::log(Level::info, "replica",
            {{"table", e.table},
             {"partition", to_string(r->partition)},
             {"epoch", log->end.epoch.value},
             {"lsn", log->end.lsn.value},
             {"commit", log->commit.value},
             {"promised", log->promised.value}});
  r->machine = std::make_unique<proto::QuorumReplica>(self, elections_.beacons());
  elections_.watches().add(r->distribution, r->region);
  replicas_.add(std::move(r));
  changed_();
}

void Lifecycle::perform(Tell& e) {
  if (auto* r = replicas_.find(e.partition))
    replicas_.run(*r, [&](Out& out) { r->machine->members(loop_.now(), std::move(e.members), out); });
}

void Lifecycle::perform(ShowReshape& e) {
  if (auto* r = replicas_.find(e.partition))
    replicas_.run(*r, [&](Out& out) { r->machine->reshape_seen(loop_.now(), e.seen, out); });
}

void Lifecycle::perform(Divide& e) {
  const auto partition = e.parent;
  const auto done = lifetime_.guard([this, partition](const base::Status& status) {
    CRASH_POINT("partd.quorum_divided");
    perform(tables_.divided(loop_.now(), partition, status));
    changed_();
  });
  const auto child = [](const Child& c) { return store::ChildSpec{c.partition, c.region, c.assignment}; };
  CRASH_POINT("partd.before_divide");
  const auto at_point =
      engine_.reshaper().divide_at(partition, e.cut, e.attempt, e.point, child(e.low), child(e.high), done);
  if (!at_point) return loop_.defer([done, error = at_point.error()] { done(base::fail(error)); });
  base::log(Level::notice, "divide",
            {{"partition", to_string(partition)},
             {"cut_lsn", e.cut.lsn.value},
             {"low", to_string(e.low.partition)},
             {"high", to_string(e.high.partition)}});
}

void Lifecycle::perform(Merge& e) {
  const auto done = lifetime_.guard([this, low = e.low](const base::Status& status) {
    CRASH_POINT("partd.quorum_merged");
    perform(tables_.merged(loop_.now(), low, status));
    changed_();
  });
  CRASH_POINT("partd.before_merge");
  const auto start = engine_.reshaper().merge_at(
      {e.low, e.low_cut, e.high, e.high_cut, e.attempt, {e.target.partition, e.target.region, e.target.assignment}},
      done);
  if (!start) return loop_.defer([done, error = start.error()] { done(base::fail(error)); });
  base::log(Level::notice, "merge",
            {{"low", to_string(e.low)},
             {"high", to_string(e.high)},
             {"target", to_string(e.target.partition)},
             {"lsn", start->lsn.value}});
}

void Lifecycle::perform(End& e) {
  const auto removed = replicas_.remove(e.partition);
  if (!removed) return;
  auto& r = *removed;
  // Whoever waits for it is told: it leads no more, and answers nobody.
  Out out;
  r.machine->resign(loop_.now(), {}, "the replica is being taken out of service", out);
  for (auto& effect : out) {
    auto* reply = std::get_if<proto::quorum::Reply>(&effect);
    if (reply == nullptr) continue;
    if (e.into.value != 0 && !reply->result && reply->result.error().code == Code::not_leader) {
      base::Error stale(Code::stale_route, "the partition was split or merged");
      stale.txnseq = e.into.value;
      reply->result = base::fail(std::move(stale));
    }
    writes_.perform(r, *reply);
  }
  elections_.forget(r);
  writes_.forget(r);
  log_.forget(r);
  stopped_(e.partition);
}

void Lifecycle::perform(SetAside& e) {
  base::log(Level::notice, "set-aside",
            {{"partition", to_string(e.partition)}, {"assignment", to_string(e.assignment)}});
  const auto done = [](const base::Status& s) {
    if (!s) base::log(Level::error, "set-aside", {{"error", to_string(s.error())}});
  };
  if (const auto begun = engine_.tenures().set_aside({e.partition, e.assignment}, e.whole, done); !begun) done(begun);
}

void Lifecycle::perform(Drop& e) {
  base::log(Level::notice, "drop",
            {{"partition", to_string(e.partition)}, {"assignment", to_string(e.assignment)}, {"why", e.why}});
  const auto done = [this, assignment = e.assignment](base::Status status) {
    CRASH_POINT("partd.quorum_dropped");
    perform(tables_.dropped(loop_.now(), assignment, status));
  };
  if (const auto begun = engine_.tenures().drop({e.partition, e.assignment}, done); !begun)
    loop_.defer([done, begun] { done(begun.error().code == Code::not_found ? base::ok() : begun); });
}

void Lifecycle::perform(Settle& e) {
  engine_.drain(lifetime_.guard([this, table = e.table, txnseq = e.txnseq](const base::Status& s) {
    if (!s) return;
    perform(tables_.settled(table, txnseq));
  }));
}

void Lifecycle::perform(PublishObserved& e) { hooks_.observed(e.table, e.txnseq); }

void Lifecycle::perform(Remember& e) { hooks_.remember(e.seen); }

void Lifecycle::perform(Say& e) { base::log(e.level, e.what, {{"text", e.text}}); }

void Lifecycle::perform(Exit& e) { hooks_.fail({Code::identity, e.text}); }

void Lifecycle::perform(Replica& r, proto::quorum::ReadReshape& e) {
  hooks_.read_map(r.name, lifetime_.guard([this, id = r.assignment, number = e.number](
                                              const base::Result<std::shared_ptr<const model::Metadata>>& map) {
    replicas_.run(id, [&](Replica& to, Out& out) {
      base::Result<proto::quorum::ReshapeSeen> seen = base::fail(Code::unavailable, "");
      if (!map)
        seen = base::fail(map.error());
      else if ((*map)->table != to.table)
        seen = proto::quorum::ReshapeSeen{};
      else
        seen = proto::quorum::reshape_of(**map, to.partition);
      if (seen && seen->merge)
        if (const auto* other = replicas_.find(seen->merge->low == to.partition ? seen->merge->high : seen->merge->low))
          seen->unreachable_leader = other->machine->unreachable_leader(loop_.now());
      to.machine->reshape_read(loop_.now(), number, seen, out);
    });
  }));
}

void Lifecycle::perform(Replica& r, proto::quorum::AskAbort& e) {
  base::log(base::Level::notice, e.merge ? "abort-merge" : "abort-split",
            {{"table", r.name}, {"partition", to_string(r.partition)}, {"attempt", to_string(e.attempt)}});
  if (e.merge)
    hooks_.change(r.name, model::ops::AbortMerge{e.attempt, e.merge->low, e.merge->high});
  else
    hooks_.change(r.name, model::ops::AbortSplit{r.partition, e.attempt});
}

void Lifecycle::perform(Replica& r, proto::quorum::Faulted& e) {
  base::log(base::Level::error, "faulted", {{"partition", to_string(r.partition)}, {"why", e.why}});
}

void Lifecycle::perform(Replica& r, proto::quorum::Say& e) {
  base::log(e.level, e.what, {{"table", r.name}, {"region", r.region.value}, {"text", e.text}});
}

}  // namespace cantle::partd::quorum

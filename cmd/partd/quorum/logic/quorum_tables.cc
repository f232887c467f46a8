#include "cmd/partd/quorum/logic/quorum_tables.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/reconcile/logic/reconciler.h"
#include "lib/common/base/check.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::proto {

using namespace quorum_tables;
using base::Code;
using base::Instant;

namespace {

// With more partitions, each log consists of small blocks scattered over the journal, and a snapshot is much cheaper.
constexpr size_t kDenseLogsMax = 16;

std::string replica_name(const Held& held) {
  return "partition " + to_string(held.partition) + " assignment " + to_string(held.assignment);
}

// Region numbers only grow, so partitions with higher numbers over the same keys are the replica's descendants. A map
// that is older than the replica has an ancestor there instead.
bool superseded(const model::Metadata& map, const Held& held) {
  return held.region.value != 0 &&
         std::all_of(map.partitions.begin(), map.partitions.end(), [&](const model::Partition& p) {
           return held.region < p.region || p.interval.intersect(held.interval).empty();
         });
}

void refuse(Where& w, Code code, std::string text, uint32_t retry_after_ms = 0) {
  w.kind = Where::Kind::refuse;
  w.error = {code, std::move(text)};
  w.error.retry_after_ms = retry_after_ms;
  if (code == Code::stale_route) w.error.txnseq = w.txnseq.value;
}

}  // namespace

QuorumTables::QuorumTables(Self self) : self_(std::move(self)) {
  for (const auto& held : self_.held) {
    Copy copy;
    copy.held = held;
    copy.held.whole = held.whole || !held.aside;  // the store knows of what is live
    auto& there = copies_.emplace(held.assignment, std::move(copy)).first->second;
    if (!held.aside) live_[held.partition] = &there;
  }
}

QuorumTables::~QuorumTables() = default;

QuorumTables::Copy* QuorumTables::live(const model::PartitionId& partition) {
  const auto it = live_.find(partition);
  return it == live_.end() ? nullptr : it->second;
}
const QuorumTables::Copy* QuorumTables::live(const model::PartitionId& partition) const {
  return const_cast<QuorumTables*>(this)->live(partition);
}

const QuorumTables::Table* QuorumTables::table(std::string_view name) const {
  if (last_found_ != nullptr && last_found_->name == name) return last_found_;
  const auto it = by_name_.find(name);
  return last_found_ = it == by_name_.end() ? nullptr : it->second;
}

// A replica leaves the map only after it has left the voters, so a retired replica is dropped at once.
class QuorumTables::Policy final : public reconcile::Reconciler {
 public:
  Policy(QuorumTables& owner, Table& t, bool first, Out& out)
      : Reconciler({owner.self_.server, t.name, *t.map, first, owner.self_.fresh_under_known_name}),
        owner_(owner),
        table_(t),
        out_(out) {}

 private:
  Copy& replica(const Id& id) const { return owner_.copies_.at(id); }
  std::optional<Live> live(const model::PartitionId& partition) const override {
    const auto* c = owner_.live(partition);
    return c == nullptr ? std::nullopt : std::optional(Live{c->held.assignment, c->creating});
  }
  bool stored(const Id& id) const override { return owner_.copies_.contains(id); }
  void say(Say line) override { out_.emplace_back(std::move(line)); }
  void exit(Exit reason) override { out_.emplace_back(std::move(reason)); }
  void retire(const Id& id, std::string_view why) override { owner_.drop(replica(id), std::string(why), out_); }

  // A retired replica stays live until the store has created it. An ancestor may be about to become this partition.
  bool must_wait(const model::PartitionId& partition) const override {
    return live(partition) || owner_.comes_of(in_.map, partition);
  }

  // A voter without its log could lose acknowledged writes (S6). It has no log to lose if an ancestor is set aside
  // here, or if all its ancestors came with a table that this server has never applied.
  bool lost(const Wanted& missing) override {
    const auto& a = missing.assignment;
    if (!model::answers_reads(a.state) || !owner_.aside_of(table_, missing.id.partition, a).empty()) return false;
    return owner_.self_.seen.contains(in_.map.table) ||
           !lineage_.visit_ancestors(missing.id.partition, a, [](const Id&) { return true; });
  }

  void create(const Wanted& wanted) override {
    const auto& [partition, id, region] = wanted.id;
    Copy& c = owner_.copies_[id];
    c.held = {partition, id, region, in_.map.table, wanted.interval, false};
    const auto aside = owner_.aside_of(table_, partition, wanted.assignment);
    c.held.whole = std::ranges::all_of(aside, [](const Copy* ancestor) { return ancestor->held.whole; });
    c.creating = true;
    c.empty = !wanted.partition->parent.none() && !wanted.assignment.source.none();
    ++table_.creating;
    owner_.live_[partition] = &c;
    out_.emplace_back(Create{c.held, table_.name});
  }

  bool stop(const Id& id, const Ended& e) override {
    Copy& c = replica(id);
    if (std::exchange(c.begun, false)) out_.emplace_back(End{e.id, e.at});
    const bool was_ending = std::exchange(c.ending, true);
    return e.was_merged() ? !c.merging : !was_ending;
  }

  void split(const Id& parent, const Ended& e, const Child& low, const Child& high) override {
    replica(parent).asked = {low, high};
    out_.emplace_back(Divide{e.id, e.attempt, e.point, e.cut->at, low, high});
  }

  void merge(const Id& id, const Id&, const Ended& low, const Ended& high, const Child& target) override {
    replica(id).merging = true;
    replica(id).asked = {target};
    out_.emplace_back(Merge{low.id, high.id, low.attempt, low.cut->at, high.cut->at, target});
  }

  // An earlier split or merge may still produce the other input. Otherwise the target begins with an empty log.
  void merge_alone(const Id& id, const Ended& present, const Ended& missing, const Child& target) override {
    Copy& c = replica(id);
    if (c.creating || c.merging || owner_.comes_of(in_.map, present.id) || owner_.comes_of(in_.map, missing.id)) return;
    if (target.assignment.none()) return retire(id, kTargetMoved);
    owner_.fall_behind(table_, {&c}, {Code::not_found, "the other partition of the merge is not on this server"}, out_);
  }

  void review_unlisted(const Id& id, const Ended* ended) override {
    if (ended != nullptr && reconcile::assignment_in(ended->parent_assignments, id) == nullptr)
      return retire(id, kReplaced);
    Copy& c = replica(id);
    c.orphan = ended == nullptr;
    if (c.held.aside) return;
    if (c.orphan && superseded(in_.map, c.held)) {
      // drop_filled() decides whether it can go. Until then it must not serve direct reads.
      if (!c.creating && owner_.awaits_successor(in_.map, c.held)) owner_.set_aside(c, true, out_);
    } else if (!std::exchange(c.told, true)) {
      report_unknown(base::Level::warn, c.held.partition, id);
      if (std::exchange(c.begun, false)) out_.emplace_back(End{c.held.partition});
    }
  }

  QuorumTables& owner_;
  Table& table_;
  Out& out_;
};

// --- maps ------------------------------------------------------------------------------------------

QuorumTables::Out QuorumTables::map_read(Instant, const std::string& name, std::shared_ptr<const model::Metadata> map) {
  Out out;
  changed();
  CHECK(map != nullptr && map->replication == model::Replication::quorum);
  if (const auto seen = self_.seen.find(map->table); seen != self_.seen.end())
    if (auto error = reconcile::regression(name, *map, seen->second)) return {std::move(*error)};
  auto& t = tables_[map->table];
  const bool first = t.map == nullptr;
  if (!first && map->txnseq <= t.map->txnseq) return out;
  t.name = name;
  last_found_ = nullptr;
  by_name_[name] = &t;  // a table dropped and made again is another table
  t.map = std::move(map);
  t.remembered = false;
  if (t.map->dropped) {
    drop_table(t.map->table, out);
    observe(t, out);
  } else {
    arrange(t, first, out);
  }
  remember(out);
  return out;
}

// Brings the copies in line with the map; again and again without harm.
void QuorumTables::arrange(Table& t, bool first, Out& out) {
  Policy pass(*this, t, first, out);
  pass.replay();
  if (first) mark_empty(t);
  for (const auto& p : t.map->partitions) {
    if (!pass.place(p)) return;
    auto* here = live(p.id);
    if (here == nullptr) continue;
    pass.review(p.id, here->held.assignment);  // a replaced replica must not begin
    if (!here->creating) begin(*here, out);
    if (here->begun) tell(*here, *t.map, p, out);
    if (here->begun) show_reshape(*here, *t.map, out);
  }
  observe(t, out);
  for (auto& [own, c] : copies_) {
    if (c.held.table != t.map->table || c.dropping || c.ending) continue;
    c.orphan = false;
    pass.review(c.held.partition, own);
  }
  drop_filled(out);
}

// Continues after a store operation, which others may have waited for.
void QuorumTables::rearrange(Table& t, Out& out) {
  if (!t.map->dropped) arrange(t, false, out);
  remember(out);
}

void QuorumTables::retry_at(Copy& c, Instant when) {
  c.failed = any_failed_ = true;
  c.again = when;
}

void QuorumTables::begin(Copy& c, Out& out) {
  if (c.begun || c.dropping || c.held.aside) return;
  const auto it = tables_.find(c.held.table);
  if (it == tables_.end() || !it->second.map || it->second.map->dropped) return;
  const auto* p = it->second.map->find(c.held.partition);
  if (p == nullptr) return;
  c.begun = true;
  c.members.reset();
  c.reshape.reset();
  out.emplace_back(Begin{c.held, it->second.name, it->second.map->keyspace});
  tell(c, *it->second.map, *p, out);
  show_reshape(c, *it->second.map, out);
}

void QuorumTables::tell(Copy& c, const model::Metadata& map, const model::Partition& p, Out& out) {
  quorum::Members m;
  for (const auto* a : model::should_vote(p)) m.voters.push_back({a->slot, a->server, a->id});
  for (const auto& a : p.assignments)
    if (a.state != model::AssignmentState::proposed) m.fed.push_back({a.server, a.id});
  m.pipeline = model::option(map, "pipeline") == "star" ? quorum::Pipeline::star : quorum::Pipeline::chain;
  for (const auto& move : p.moves) {
    if (map.partitions.size() > kDenseLogsMax) m.by_snapshot = move.to;
    m.acknowledge = std::max(m.acknowledge, move.cancelled);
    // Whoever leads by the map in which it was cancelled might give the vote back yet.
    if (model::taken_up_again(p, move) || move.removes()) m.acknowledge = std::max(m.acknowledge, move.since);
  }
  for (const auto& voter : m.voters)
    if (voter.server == p.preferred_leader) m.preferred_leader = voter.assignment;
  // Of the map that last changed the partition: what changed elsewhere is no news here.
  m.txnseq = p.min_txnseq;
  m.timeline = model::timeline_of(map);
  m.starts_closed = model::starts_closed(map);
  m.leader_racks = model::leader_racks(map);
  if (c.members == m) return;
  c.members = m;
  out.emplace_back(Tell{c.held.partition, std::move(m)});
}

void QuorumTables::show_reshape(Copy& c, const model::Metadata& map, Out& out) {
  auto seen = quorum::reshape_of(map, c.held.partition);
  if (c.reshape == seen || (!c.reshape && seen.attempt.none())) return;
  c.reshape = seen;
  out.emplace_back(ShowReshape{c.held.partition, std::move(seen)});
}

// --- what was split or merged ----------------------------------------------------------------------

const model::EndedPartition* QuorumTables::ended_of(const Copy& parent) const {
  const auto t = tables_.find(parent.held.table);
  if (t == tables_.end() || !t->second.map) return nullptr;
  return reconcile::Lineage(*t->second.map, self_.server).end_of(parent.held.partition, parent.held.assignment);
}

// What the store could not end: it is tried again, or it never can be, and all of the table's copies are looked at.
bool QuorumTables::failed_to_end(Instant now, Table& t, const std::vector<Copy*>& parents, const base::Status& status,
                                 Out& out) {
  if (status) return false;
  auto& first = *parents.front();
  // `exists`: it was set aside before, which was not durable when what comes of it was. `corrupt`: it is damaged, and
  // no leader will ever mend it now (R16).
  const auto code = status.error().code;
  if (code == Code::not_found || code == Code::exists || code == Code::corrupt) {
    fall_behind(t, parents, status.error(), out);
    rearrange(t, out);
    return true;
  }
  const bool soon = code == Code::unavailable;
  if (!soon)
    out.emplace_back(Say{base::Level::error, first.merging ? "merge" : "divide",
                         replica_name(first.held) + ": " + to_string(status.error())});
  retry_at(first, now + (soon ? kDivideAgain : kAgainEvery));
  return true;
}

void QuorumTables::inherit(const Child& child, const Copy& parent, model::Interval interval) {
  if (child.assignment.none()) return;
  Copy c;
  c.held = {child.partition, child.assignment, child.region, parent.held.table, std::move(interval), false};
  live_[child.partition] = &copies_.insert_or_assign(child.assignment, std::move(c)).first->second;
}

QuorumTables::Out QuorumTables::divided(Instant now, const model::PartitionId& partition, const base::Status& status) {
  Out out;
  changed();
  auto* parent = live(partition);
  const auto* e = parent == nullptr || !parent->ending ? nullptr : ended_of(*parent);
  if (e == nullptr || e->was_merged()) return out;
  auto& t = tables_.at(parent->held.table);
  if (failed_to_end(now, t, {parent}, status, out)) return out;
  const auto held = parent->held;
  CHECK(parent->asked.size() == 2);
  const auto low = parent->asked.front(), high = parent->asked.back();
  inherit(low, *parent, {held.interval.begin, e->point});
  inherit(high, copies_.at(held.assignment), {e->point, held.interval.end});
  auto& old = copies_.at(held.assignment);
  old.ending = false;
  live_.erase(partition);
  if (low.assignment.none() || high.assignment.none()) {
    old.held.aside = true;
    drop(old, "its child moved to another server", out);
  } else {
    copies_.erase(held.assignment);
  }
  rearrange(t, out);
  return out;
}

QuorumTables::Out QuorumTables::merged(Instant now, const model::PartitionId& partition, const base::Status& status) {
  Out out;
  changed();
  auto* low = live(partition);
  const auto* e = low == nullptr || !low->merging ? nullptr : ended_of(*low);
  if (e == nullptr) return out;
  auto& t = tables_.at(low->held.table);
  const auto both = reconcile::Lineage(*t.map, self_.server).parents(e->into);
  auto* high = both.empty() ? nullptr : live(both.back()->id);
  if (high == nullptr || !high->ending) return out;
  if (failed_to_end(now, t, {low, high}, status, out)) return out;
  CHECK(low->asked.size() == 1);
  const auto target = low->asked.front();
  const auto low_id = low->held.assignment, high_id = high->held.assignment;
  live_.erase(partition);
  live_.erase(high->held.partition);
  inherit(target, *low, {low->held.interval.begin, high->held.interval.end});
  copies_.erase(low_id);
  copies_.erase(high_id);
  rearrange(t, out);
  return out;
}

// A cut did not come here before the others went on without this replica, or what comes before it is damaged. Who was
// set aside before, and does not remember that, does not remember why.
void QuorumTables::fall_behind(Table& t, const std::vector<Copy*>& parents, const base::Error& why, Out& out) {
  for (auto* parent : parents) {
    out.emplace_back(Say{base::Level::warn, "behind-a-reshape",
                         replica_name(parent->held) + ": " + why.text + "; its successors will be bootstrapped again"});
    parent->ending = parent->merging = false;
    set_aside(*parent, why.code == Code::not_found, out);
  }
  mark_empty(t);
}

// filled() will say whether they still are.
void QuorumTables::mark_empty(Table& t) {
  for (const auto& p : t.map->partitions) {
    const auto* a = model::find_assignment(p, self_.server);
    if (a == nullptr) continue;
    const auto it = copies_.find(a->id);
    if (it == copies_.end() || it->second.dropping) continue;
    if (!aside_of(t, p.id, *a).empty() || (it->second.held.blank && !p.parent.none())) it->second.empty = true;
  }
}

// Copies of ancestors that are here and have not become this one: they ended before the cut, or are damaged.
std::vector<const QuorumTables::Copy*> QuorumTables::aside_of(const Table& t, const model::PartitionId& partition,
                                                              const model::Assignment& a) const {
  std::vector<const Copy*> found;
  reconcile::Lineage(*t.map, self_.server).visit_ancestors(partition, a, [&](const model::AssignmentId& id) {
    const auto it = copies_.find(id);
    if (it == copies_.end() || it->second.held.table != t.map->table) return true;
    if (it->second.held.aside && !it->second.dropping) found.push_back(&it->second);
    return false;
  });
  return found;
}

// What is here of an ancestor is about to become it.
bool QuorumTables::comes_of(const model::Metadata& map, const model::PartitionId& partition) const {
  std::set<model::PartitionId> seen{partition};
  for (std::vector<model::PartitionId> todo{partition}; !todo.empty();) {
    const auto parents = reconcile::Lineage(map, self_.server).parents(todo.back());
    todo.pop_back();
    for (const auto* e : parents) {
      const auto* parent = live(e->id);
      if (parent != nullptr && (parent->ending || parent->creating)) return true;
      if (seen.insert(e->id).second) todo.push_back(e->id);
    }
  }
  return false;
}

std::vector<model::PartitionId> QuorumTables::lagging() const {
  if (lagging_) return *lagging_;
  lagging_.emplace();
  for (const auto& [own, c] : copies_)
    if (c.empty && c.begun) lagging_->push_back(c.held.partition);
  return *lagging_;
}

QuorumTables::Out QuorumTables::filled(const model::PartitionId& partition) {
  Out out;
  changed();
  auto* c = live(partition);
  if (c == nullptr || !std::exchange(c->empty, false)) return out;
  drop_filled(out);
  return out;
}

// What came of the partition is here, as far as this server should have it; `own`: its assignment here.
bool QuorumTables::has_children(const model::Metadata& map, const model::EndedPartition& ended,
                                const model::AssignmentId& assignment) const {
  struct Ended {
    const model::EndedPartition* e;
    model::AssignmentId own;
  };
  std::set<model::AssignmentId> seen;
  for (std::vector<Ended> todo{{&ended, assignment}}; !todo.empty();) {
    const auto [e, own] = todo.back();
    todo.pop_back();
    for (const auto& child : reconcile::Lineage(map, self_.server).successors(*e, own)) {
      if (child.assignment.none() || !seen.insert(child.assignment).second) continue;
      const auto it = copies_.find(child.assignment);
      if (it != copies_.end() && it->second.begun) {
        if (it->second.empty) return false;
        continue;
      }
      const auto* next = model::find_ended(map, child.partition);
      if (next == nullptr) return false;
      todo.push_back({next, child.assignment});
    }
  }
  return true;
}

// Whether this server is a voter for some of these keys and has no data for them yet. That happens after a restored
// directory was accepted, and the old replica may then be the last one with any records.
bool QuorumTables::awaits_successor(const model::Metadata& map, const Held& old) const {
  return std::any_of(map.partitions.begin(), map.partitions.end(), [&](const model::Partition& p) {
    const auto* a = model::find_assignment(p, self_.server);
    if (a == nullptr || !model::answers_reads(a->state) || p.interval.intersect(old.interval).empty()) return false;
    const auto* successor = live(p.id);
    return successor == nullptr || !successor->begun || successor->empty;
  });
}

// What stands aside since it was split or merged, and what came of it is all filled here, or not here any more.
void QuorumTables::drop_filled(Out& out) {
  for (auto& [own, c] : copies_) {
    if (c.orphan && !c.dropping) {
      const auto& map = *tables_.at(c.held.table).map;
      if (superseded(map, c.held) && !awaits_successor(map, c.held))
        drop(c, "its partition was split or merged without this replica", out);
      continue;
    }
    const auto* e = c.held.aside && !c.dropping ? ended_of(c) : nullptr;
    if (e == nullptr) continue;
    const auto& map = *tables_.at(c.held.table).map;
    if (has_children(map, *e, own)) drop(c, "its successors are bootstrapped", out);
  }
}

void QuorumTables::set_aside(Copy& c, bool whole, Out& out) {
  if (std::exchange(c.begun, false)) out.emplace_back(End{c.held.partition});
  c.held.aside = true;
  c.held.whole = c.held.whole && whole;
  live_.erase(c.held.partition);
  out.emplace_back(SetAside{c.held.partition, c.held.assignment, c.held.whole});
}

void QuorumTables::drop(Copy& c, std::string why, Out& out) {
  if (c.dropping || c.creating) {
    c.why = std::move(why);  // a copy that is being made is dropped when it is there
    return;
  }
  if (std::exchange(c.begun, false)) out.emplace_back(End{c.held.partition});
  c.ending = c.merging = false;
  c.dropping = true;
  c.why = std::move(why);
  if (const auto it = live_.find(c.held.partition); it != live_.end() && it->second == &c) live_.erase(it);
  out.emplace_back(Drop{c.held.partition, c.held.assignment, c.why});
}

void QuorumTables::drop_table(const model::TableUuid& uuid, Out& out) {
  if (const auto it = tables_.find(uuid); it != tables_.end()) it->second.dropped = true;
  for (auto& [own, c] : copies_)
    if (c.held.table == uuid) drop(c, "table dropped", out);
}

QuorumTables::Out QuorumTables::table_dropped(const model::TableUuid& uuid) {
  Out out;
  changed();
  drop_table(uuid, out);
  if (const auto t = tables_.find(uuid); t != tables_.end() && t->second.map && !t->second.map->dropped) {
    t->second.map = model::marked_dropped(*t->second.map);
    t->second.observed = true;  // the table's znodes are gone, and its name may already be in use again
  }
  return out;
}

void QuorumTables::forget(const model::TableUuid& uuid) {
  const auto it = tables_.find(uuid);
  if (it == tables_.end() || !it->second.dropped) return;
  if (std::ranges::any_of(copies_, [&](const auto& c) { return c.second.held.table == uuid; })) return;
  if (table(it->second.name) == &it->second) by_name_.erase(it->second.name);
  last_found_ = nullptr;
  tables_.erase(it);
}

std::vector<model::TableUuid> QuorumTables::dropped_tables() const {
  std::vector<model::TableUuid> all;
  for (const auto& [uuid, t] : tables_)
    if (t.dropped) all.push_back(uuid);
  return all;
}

std::set<model::PartitionId> QuorumTables::known_partitions() const {
  std::set<model::PartitionId> all;
  for (const auto& [own, c] : copies_) all.insert(c.held.partition);
  for (const auto& [uuid, t] : tables_)
    if (t.map && !t.dropped)
      for (const auto& p : t.map->partitions) all.insert(p.id);
  return all;
}

// A split or a merge: when what it left here is divided, or filled anew, and the index has that. Then its parent may be
// forgotten.
void QuorumTables::observe(Table& t, Out& out) {
  if (!t.map) return;
  if (!t.map->dropped) {
    const reconcile::Lineage lineage(*t.map, self_.server);
    for (const auto& e : t.map->ended)
      if (const auto* a = lineage.own(e); a != nullptr && copies_.contains(a->id)) return;
    const auto at = lineage.last_end();
    if (at <= t.observed_at) return;
    if (at > t.settled) {
      if (at > std::exchange(t.settling, std::max(t.settling, at))) out.emplace_back(Settle{t.map->table, at});
      return;
    }
    t.observed_at = at;
    out.emplace_back(PublishObserved{t.name, at});
    return;
  }
  if (t.observed) return;
  for (const auto& [own, c] : copies_)
    if (c.held.table == t.map->table) return;
  const auto mine = [&](const model::Partition& p) { return model::find_assignment(p, self_.server) != nullptr; };
  if (std::none_of(t.map->partitions.begin(), t.map->partitions.end(), mine)) return;
  t.observed = true;
  out.emplace_back(PublishObserved{t.name, t.map->txnseq});
}

QuorumTables::Out QuorumTables::settled(const model::TableUuid& table, model::TxnSeq txnseq) {
  Out out;
  const auto it = tables_.find(table);
  if (it == tables_.end() || txnseq <= it->second.settled) return out;
  it->second.settled = txnseq;
  observe(it->second, out);
  return out;
}

// A table is one that was acted on when all that its map asks for is durable.
void QuorumTables::remember(Out& out) {
  bool news = false;
  for (auto& [uuid, t] : tables_) {
    if (!t.map || t.remembered) continue;
    bool pending = false, any = false;
    for (const auto& [own, c] : copies_)
      if (c.held.table == uuid) {
        any = true;
        pending = pending || c.creating;
      }
    if (pending || !any) continue;
    t.remembered = true;
    auto& seen = self_.seen[uuid];
    news = news || seen != t.map->txnseq;
    seen = t.map->txnseq;
  }
  if (news) out.emplace_back(Remember{self_.seen});
}

// --- what the store says ---------------------------------------------------------------------------

QuorumTables::Out QuorumTables::created(Instant now, const model::AssignmentId& assignment,
                                        const base::Status& status) {
  Out out;
  changed();
  const auto it = copies_.find(assignment);
  auto* c = it == copies_.end() ? nullptr : &it->second;
  if (c == nullptr || !c->creating) return out;
  if (!status) {
    out.emplace_back(Say{base::Level::error, "create", replica_name(c->held) + ": " + to_string(status.error())});
    retry_at(*c, now + kAgainEvery);
    return out;
  }
  c->creating = false;
  c->held.whole = true;  // the store has it from here on
  auto& t = tables_.at(c->held.table);
  --t.creating;
  if (!c->why.empty()) {
    drop(*c, std::exchange(c->why, {}), out);
    rearrange(t, out);
    return out;
  }
  begin(*c, out);
  // It may have been split or merged meanwhile. With a table come thousands: what rests on all of them is seen to with
  // the last.
  if (c->begun && t.creating > 0) return out;
  rearrange(t, out);
  return out;
}

QuorumTables::Out QuorumTables::dropped(Instant now, const model::AssignmentId& assignment,
                                        const base::Status& status) {
  Out out;
  changed();
  const auto it = copies_.find(assignment);
  if (it == copies_.end() || !it->second.dropping) return out;
  if (!status) {
    out.emplace_back(Say{base::Level::error, "drop", replica_name(it->second.held) + ": " + to_string(status.error())});
    retry_at(it->second, now + kAgainEvery);
    return out;
  }
  const auto uuid = it->second.held.table;
  copies_.erase(it);
  if (const auto t = tables_.find(uuid); t != tables_.end()) observe(t->second, out);
  for (const auto& [own, c] : copies_)
    if (c.held.table == uuid) return out;
  if (self_.seen.erase(uuid) != 0) out.emplace_back(Remember{self_.seen});
  return out;
}

QuorumTables::Out QuorumTables::tick(Instant now) {
  Out out;
  if (!std::exchange(any_failed_, false)) return out;
  std::set<model::TableUuid> given_up;
  for (auto& [own, c] : copies_) {
    any_failed_ |= c.failed && now < c.again;
    if (!c.failed || now < c.again) continue;
    c.failed = false;
    const auto t = tables_.find(c.held.table);
    if (c.creating && c.why.empty()) {
      out.emplace_back(Create{c.held, t == tables_.end() ? "" : t->second.name});
    } else if (c.creating && t != tables_.end()) {
      // It is wanted no more, and nothing of it is under way: what comes of its partition must not wait for it.
      c.creating = false;
      --t->second.creating;
      drop(c, std::exchange(c.why, {}), out);
      given_up.insert(t->first);
    } else if (c.dropping) {
      out.emplace_back(Drop{c.held.partition, c.held.assignment, c.why});
    }
    if (!c.ending || t == tables_.end()) continue;
    const auto* e = ended_of(c);
    // Clearing the flag makes the reconciler ask the store again.
    if (e != nullptr && std::exchange(e->was_merged() ? c.merging : c.ending, false))
      Policy(*this, t->second, false, out).replay(*e);
  }
  for (const auto& uuid : given_up) {
    changed();
    rearrange(tables_.at(uuid), out);
  }
  return out;
}

// --- questions -------------------------------------------------------------------------------------

bool QuorumTables::find_table(Where& w, std::string_view name, model::TxnSeq txnseq, const Table** t) const {
  *t = table(name);
  if (*t == nullptr || !(*t)->map || (*t)->map->dropped || (*t)->dropped) {
    refuse(w, Code::no_such_table, "no table '" + std::string(name) + "'");
    return false;
  }
  w.txnseq = (*t)->map->txnseq;
  if (txnseq <= w.txnseq) return true;
  refuse(w, Code::unavailable,
         "this server does not have the partition map at transaction " + to_string(txnseq) + " yet; retry",
         kRetryAfterMs);
  w.kind = Where::Kind::fetch;
  return false;
}

void QuorumTables::locate(Where& w, const Table& t, const model::Partition* p, model::TxnSeq txnseq) const {
  w.partition = p;
  w.txnseq = t.map->txnseq;
  if (p == nullptr) return refuse(w, Code::faulted, "no partition covers the key");
  if (txnseq.value != 0 && txnseq < p->min_txnseq) return refuse(w, Code::stale_route, "the map has changed");
  if (!model::readable(p->state)) return refuse(w, Code::unavailable, "the partition is being created", kRetryAfterMs);
  const auto* c = live(p->id);
  w.kind = c != nullptr && c->begun ? Where::Kind::here : Where::Kind::elsewhere;
}

Where QuorumTables::where(std::string_view name, std::string_view key, model::TxnSeq txnseq) const {
  Where w;
  const Table* t = nullptr;
  if (find_table(w, name, txnseq, &t)) locate(w, *t, t->map->find(key), txnseq);
  return w;
}

Where QuorumTables::where_scan(std::string_view name, const model::ScanStart& start, model::TxnSeq txnseq) const {
  Where w;
  const Table* t = nullptr;
  if (find_table(w, name, txnseq, &t)) locate(w, *t, model::scan_partition(*t->map, start), txnseq);
  return w;
}

base::Status QuorumTables::admit(const model::Envelope& e) const {
  const auto* c = live(e.partition);
  if (c == nullptr || !c->begun || c->held.assignment != e.to_assignment)
    return base::fail(Code::unavailable, "assignment " + to_string(e.to_assignment) + " is not active on this server");
  if (c->held.table != e.table_uuid) return base::fail(Code::invalid, "the partition belongs to a different table");
  return base::ok();
}

std::shared_ptr<const model::Metadata> QuorumTables::installed(std::string_view name) const {
  const auto* t = table(name);
  return t == nullptr ? nullptr : t->map;
}

const model::Metadata* QuorumTables::map_of(std::string_view name) const {
  const auto* t = table(name);
  return t == nullptr ? nullptr : t->map.get();
}

std::vector<std::string> QuorumTables::tables() const {
  std::vector<std::string> names;
  for (const auto& [name, t] : by_name_)
    if (t->map && !t->map->dropped && !t->dropped) names.push_back(name);
  return names;
}

bool QuorumTables::begun() const {
  for (const auto& [uuid, t] : tables_) {
    if (!t.map || t.map->dropped || t.dropped) continue;
    for (const auto& p : t.map->partitions) {
      if (model::find_assignment(p, self_.server) == nullptr) continue;
      const auto* c = live(p.id);
      if (c == nullptr || !c->begun) return false;
    }
  }
  return true;
}

std::vector<CopyStatus> QuorumTables::copies(std::string_view table) const {
  std::vector<CopyStatus> all;
  for (const auto& [own, c] : copies_) {
    const auto t = tables_.find(c.held.table);
    if (!table.empty() && (t == tables_.end() || t->second.name != table)) continue;
    CopyStatus s{c.held, {}, "unknown", {}};
    if (t != tables_.end()) {
      s.table = t->second.name;
      const auto* p = t->second.map ? t->second.map->find(c.held.partition) : nullptr;
      const auto* a = p == nullptr ? nullptr : model::find_assignment(*p, c.held.assignment);
      if (a != nullptr) s.role = name_of(a->state);
    }
    if (c.held.aside) s.role = "kept";
    s.state = c.dropping ? "dropping" : c.creating ? "creating" : c.begun ? "serving" : "kept";
    s.orphan = c.orphan && !c.dropping;
    all.push_back(std::move(s));
  }
  return all;
}

std::set<model::TableUuid> QuorumTables::uuids() const {
  std::set<model::TableUuid> all;
  for (const auto& [own, c] : copies_)
    if (!c.dropping) all.insert(c.held.table);
  return all;
}

// Asked after each step: the first of thousands answers it.
bool QuorumTables::idle() const {
  return std::all_of(copies_.begin(), copies_.end(), [](const auto& c) { return c.second.dropping; });
}

const std::set<model::ServerId>& QuorumTables::partners() const {
  if (partners_) return *partners_;
  auto& all = partners_.emplace();
  for (const auto& [own, c] : copies_) {
    if (!c.begun) continue;
    const auto* p = tables_.at(c.held.table).map->find(c.held.partition);
    if (p == nullptr) continue;
    for (const auto& a : p->assignments)
      if (a.server != self_.server) all.insert(a.server);
  }
  return all;
}

}  // namespace cantle::proto

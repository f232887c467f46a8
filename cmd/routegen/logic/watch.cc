#include "cmd/routegen/logic/watch.h"

#include <algorithm>
#include <utility>

#include "lib/control/route/group.h"

namespace cantle::route {

Watch::Effects Watch::step(const Observed& seen) {
  Effects effects;
  if (options_.level == Level::off) return effects;
  observe(seen);
  check_servers(seen, effects);
  if (!effects.empty()) return effects;  // plan once the new flags are visible
  auto planned = seen.tables;            // secondary tables follow their group's primary
  std::erase_if(planned, [&](const auto& map) { return primary_of(*map, seen.tables) != nullptr; });
  for (const auto& map : planned)
    if (!map->dropped) replan(seen, *map, true, effects);
  for (const auto& map : planned)
    if (!map->dropped) add_replicas(seen, *map, effects);
  for (const auto& s : servers_)
    if (s.unfit() && s.verdict.disk_full && s.member()) relieve(seen, planned, s.id, effects);
  for (const auto& map : planned)
    if (!map->dropped && may_balance(tables_.at(map->table))) replan(seen, *map, false, effects);
  return effects;
}

void Watch::observe(const Observed& seen) {
  if (seen.now - now_ > kGapMax) *this = Watch(options_);
  now_ = seen.now;
  load_.reset();
  auto servers = recent_faults_.mask(seen.servers, now_, options_.settle);
  auto earlier_faults = std::exchange(faults_, {});
  for (const auto& s : servers)
    if (s.unfit()) faults_[s.id] = earlier_faults[s.id];
  const bool servers_changed = servers_ != servers;
  servers_ = std::move(servers);
  bool load_changed = sizes_ != seen.sizes;
  if (load_changed) sizes_ = seen.sizes;

  std::map<model::ServerId, Liveness> liveness;
  std::set<model::ServerId> leaving;
  for (const auto& s : servers_) {
    const auto old = liveness_.find(s.id);
    liveness[s.id] = old != liveness_.end() && old->second.live == s.live ? old->second : Liveness{s.live, now_};
    if (s.dead || s.drain) leaving.insert(s.id);
  }
  liveness_ = std::move(liveness);

  std::map<model::TableUuid, TableState> tables;
  for (const auto& map : seen.tables) {
    if (map->dropped) continue;
    auto& t = tables[map->table] = tables_[map->table];
    if (t.txnseq == map->txnseq && !servers_changed) continue;
    load_changed = true;
    t.txnseq = map->txnseq;
    t.changed = now_;
    if (!t.waiting_since) t.waiting_since = now_;
    t.servers_changed |= servers_changed;
    t.busy = t.degraded = t.repair_checked = t.balance_checked = false;
    for (const auto& p : map->partitions) {
      t.busy |= in_transition(p) || model::being_reshaped(p);
      for (const auto& a : p.assignments) t.degraded |= leaving.contains(a.server);
    }
  }
  load_changed |= tables.size() != tables_.size();
  tables_ = std::move(tables);
  if (load_changed)
    for (auto& [id, t] : tables_) t.balance_checked = false;
}

ClusterLoad& Watch::load(const Observed& seen) {
  if (!load_) load_.emplace(seen.tables, seen.sizes, seen.complete);
  return *load_;
}

void Watch::check_servers(const Observed& seen, Effects& effects) {
  int up = 0, down = 0;
  for (const auto& s : servers_)
    if (s.live || !s.dead) ++(s.live ? up : down);
  if (down > up && !outage_)
    effects.emplace_back(Warn{"more than half of the servers are down; none will be marked dead until more are back"});
  outage_ = down > up;
  const bool repairing = std::any_of(tables_.begin(), tables_.end(), [](const auto& t) { return t.second.degraded; });
  for (const auto& s : servers_) {
    auto& since = liveness_.at(s.id).since;
    if (outage_ && !s.live) since = now_;  // after an outage, every server gets the full timeout to return
    const auto holds = [&](const auto& map) { return !map->dropped && partitions_on(*map, s.id) > 0; };
    if (!s.live && !s.dead && !outage_ && now_ - since >= options_.dead_timeout)
      effects.emplace_back(MarkDead{s.id});
    else if (s.live && s.dead && s.timed_out && now_ - since >= options_.hold_down)
      effects.emplace_back(Revive{s.id});
    else if (s.reserve && s.live && !repairing && std::any_of(seen.tables.begin(), seen.tables.end(), holds))
      effects.emplace_back(Enlist{s.id});
  }
}

void Watch::add_replicas(const Observed& seen, const model::Metadata& map, Effects& effects) {
  const auto wanted = seen.wanted_replicas.find(map.name);
  auto& t = tables_.at(map.table);
  if (wanted == seen.wanted_replicas.end() || wanted->second <= map.replicas || t.busy || now_ < t.retry_at ||
      std::cmp_less(std::ranges::count_if(servers_, &Server::receives), wanted->second))
    return;
  auto next = plan_table(map, servers_, {.replicas = wanted->second, .background = load(seen).background(map.table)});
  if (next) return commit(map, std::move(*next), true, {}, effects);
  t.retry_at = now_ + options_.settle;  // for example, one of its servers is down
}

// A table whose map has just changed is left alone at every level: a merge first moves two partitions to the same
// servers, and balancing would separate them again.
bool Watch::may_balance(const TableState& table) const {
  if (options_.level == Level::repair) return false;
  const bool lively = options_.level == Level::lively;
  for (const auto& [id, other] : tables_) {
    // A table that is stuck must not hold up the others.
    const bool progressing = other.busy && now_ - other.changed < options_.dead_timeout;
    if (progressing && (other.degraded || !lively)) return false;
  }
  if (lively && table.servers_changed) return true;
  return !table.busy && (now_ - table.changed >= options_.settle ||
                         now_ - table.waiting_since.value_or(now_) >= kSettlePeriodsMax * options_.settle);
}

void Watch::replan(const Observed& seen, const model::Metadata& map, bool repair, Effects& effects) {
  auto& t = tables_.at(map.table);
  bool& checked = repair ? t.repair_checked : t.balance_checked;
  if (checked || now_ < t.retry_at) return;
  auto next = plan_table(
      map, servers_, {.repair_only = repair, .store_leaders = !repair, .background = load(seen).background(map.table)});
  if (repair) {
    const auto problem = next ? next->blocked : next.error().text;
    if (!problem.empty() && t.problem.empty()) effects.emplace_back(Warn{problem});
    t.problem = problem;
  } else {
    t.waiting_since.reset();
  }
  if (!next || next->goals.goals.empty()) {
    checked = repair || seen.complete;
    if (!repair) t.servers_changed = false;
    return;
  }
  commit(map, std::move(*next), repair, {}, effects);
}

// One batch at a time, from the table with the most bytes there. The server then has `settle` to free the space.
void Watch::relieve(const Observed& seen, const Maps& planned, const model::ServerId& server, Effects& effects) {
  constexpr int64_t kBatchDivisor = 10;
  auto& fault = faults_.at(server);
  Maps sources;
  for (const auto& map : planned) {
    if (map->dropped) continue;
    const auto holds = static_cast<int64_t>(partitions_on(*map, server));
    const auto stays = load(seen).on(server, map->table).replicas;
    const auto& t = tables_.at(map->table);
    // A table that is stuck must not hold up the others.
    if (holds > stays && now_ - t.changed < options_.dead_timeout) fault.relief_at = now_ + options_.settle;
    if (stays > 0 && now_ >= t.retry_at) sources.push_back(map);
  }
  if (now_ < fault.relief_at || sources.empty()) return;
  fault.relief_at = now_ + std::max(options_.settle, kRetry);
  std::stable_sort(sources.begin(), sources.end(), [&](const auto& a, const auto& b) {
    return load_->on(server, a->table).kib > load_->on(server, b->table).kib;
  });
  const auto all = load_->on(server);
  for (const auto& map : sources) {
    auto next = plan_table(*map, servers_,
                           {.repair_only = true,
                            .background = load_->background(map->table),
                            .relieve = server,
                            .relieve_kib = std::max(all.kib, all.replicas) / kBatchDivisor});
    if (next && !next->goals.goals.empty()) return commit(*map, std::move(*next), true, server, effects);
  }
  if (!std::exchange(fault.warned, true))
    effects.emplace_back(
        Warn{server.name + " has a full disk and no other server can take its replicas; free space or add a server"});
}

void Watch::commit(const model::Metadata& map, TablePlan plan, bool repair, const model::ServerId& relieves,
                   Effects& effects) {
  load_->replace(map.table, planned_load(plan));
  effects.emplace_back(Commit{map.name, std::move(plan.goals), plan.moves, repair, relieves});
  auto& t = tables_.at(map.table);
  t.changed = now_;
  t.retry_at = now_ + kRetry;
  t.busy = true;
  t.txnseq = {};  // look at the map again even if the commit fails
}

}  // namespace cantle::route

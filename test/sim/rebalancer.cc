#include "test/sim/rebalancer.h"

#include <algorithm>

namespace cantle::sim {

Rebalancer::Rebalancer(Scheduler& scheduler, CoordService& coord, Hooks hooks, size_t servers, size_t members,
                       std::vector<uint32_t> replica_counts)
    : scheduler_(scheduler),
      coord_(coord),
      hooks_(std::move(hooks)),
      replica_counts_(std::move(replica_counts)),
      watch_({scheduler.random().chance(0.7) ? route::Level::lively : route::Level::steady, 1s, 1s, 200ms}) {
  for (uint32_t i = 1; i <= servers; i++)
    servers_.push_back({.id = {"p" + std::to_string(i)}, .number = i, .reserve = i > members});
  turn();
}

void Rebalancer::use_hosts(size_t hosts, Duration dead_timeout) {
  for (size_t i = 0; i < servers_.size(); i++) servers_[i].host = "h" + std::to_string(i % hosts);
  auto options = watch_.options();
  options.dead_timeout = dead_timeout;
  watch_ = route::Watch(options);
}

route::Server& Rebalancer::server(const model::ServerId& id) {
  return *std::find_if(servers_.begin(), servers_.end(), [&](const auto& s) { return s.id == id; });
}

void Rebalancer::turn() {
  scheduler_.after(scheduler_.between(10ms, 150ms), [this] { turn(); });
  started_ = started_ || hooks_.striking();
  if (!started_) return;
  for (auto& s : servers_) s.live = hooks_.live(s.id);
  if (hooks_.striking() && scheduler_.random().chance(0.2)) operate();
  // A drain that cannot finish is withdrawn, as zkctl would have refused it.
  const size_t members = std::count_if(servers_.begin(), servers_.end(), [](const auto& s) { return s.member(); });
  if (members < hooks_.map()->replicas && !hooks_.striking())
    for (auto& s : servers_) s.drain = s.reserve = false;
  watch();
  move();
}

void Rebalancer::operate() {
  auto& random = scheduler_.random();
  auto& some = servers_[random.below(servers_.size())];
  const auto map = hooks_.map();
  route::PlanOptions options;
  switch (random.below(10)) {
    case 0: watch_ = route::Watch(watch_.options()); return;
    case 1:
      if (const auto goals = route::cancel_goals(*map)) submit({*goals}, true);
      return;
    case 2: return submit({model::ops::SetOption{"move_copies", std::to_string(1 + random.below(4))}}, false);
    case 3: some.drain = true; break;
    case 4: some.weight = 50 << random.below(3); [[fallthrough]];
    case 5: some.drain = some.reserve = false; break;
    case 6:
    case 7: return submit({model::ops::SetOption{"placement", random.chance(0.7) ? "copysets" : "spread"}}, false);
    default:
      options.replicas = replica_counts_[random.below(replica_counts_.size())];
      if (options.replicas > map->replicas)
        for (auto& s : servers_) s.drain = s.reserve = false;
  }
  if (const auto plan = route::plan_table(*map, servers_, options); plan && !plan->goals.goals.empty())
    submit({plan->goals}, true);
}

void Rebalancer::watch() {
  using route::Watch;
  for (const auto& effect : watch_.step({scheduler_.now(), servers_, {hooks_.map()}})) {
    if (const auto* e = std::get_if<Watch::MarkDead>(&effect))
      server(e->server).dead = server(e->server).timed_out = true;
    if (const auto* e = std::get_if<Watch::Revive>(&effect))
      server(e->server).dead = server(e->server).timed_out = false;
    if (const auto* e = std::get_if<Watch::Enlist>(&effect)) server(e->server).reserve = false;
    if (const auto* e = std::get_if<Watch::Commit>(&effect)) submit({e->goals}, false);
  }
}

void Rebalancer::move() {
  proto::MoveView view;
  view.world.map = hooks_.map();
  const coord::Layout layout("c");
  const auto table = coord::distribution(model::Keyspace::range, view.world.map->name);
  for (const auto& s : servers_) {
    if (s.live) view.world.live.insert(s.id);
    if (s.dead) view.dead.insert(s.id);
    view.hosts[s.id] = s.host;
    if (const auto* text = coord_.value(layout.observed(table, s.id)))
      view.world.observed[s.id] = coord::parse_observed(*text).value().txnseq;
  }
  for (const auto& [id, region] : proto::moves_awaiting_leader(*view.world.map))
    view.world.governments[id] = {coord::parse_government(*coord_.value(layout.government(table, region))).value()};
  if (auto batch = proto::next_move_batch(view, scheduler_.random()); !batch.empty()) submit(std::move(batch), false);
}

void Rebalancer::submit(std::vector<model::Operation> operations, bool bound_to_base) {
  const bool late = hooks_.striking() && scheduler_.random().chance(0.15);
  if (on_submit) on_submit();
  in_flight_++;
  scheduler_.after(scheduler_.between(1ms, late ? 1500ms : 10ms),
                   [this, operations = std::move(operations), bound_to_base, base = hooks_.map()->txnid] {
                     in_flight_--;
                     if (!bound_to_base || hooks_.map()->txnid == base) hooks_.commit(operations);
                   });
}

std::string Rebalancer::unsettled() const {
  if (!started_) return "";
  const auto map = hooks_.map();
  if (in_flight_ != 0 || proto::has_moves(*map)) return "the transition has not finished";
  for (const auto& s : servers_) {
    const bool holds = route::partitions_on(*map, s.id) > 0;
    if (s.live != hooks_.live(s.id) || s.live == s.dead) return s.id.name + " has not been marked dead or revived";
    if (holds && !s.member()) return s.id.name + " still holds replicas";
  }
  const auto plan = route::plan_table(*map, servers_, {.store_leaders = true});
  return plan && plan->goals.goals.empty() ? "" : "the table is not balanced";
}

}  // namespace cantle::sim

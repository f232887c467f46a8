#include "cmd/mdserver/meta/chores.h"

#include <algorithm>

#include "lib/common/base/log.h"
#include "cmd/mdserver/meta/queue_reset.h"
#include "lib/control/task/task_session.h"
#include "lib/control/meta/config_ops.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::meta {

std::map<std::string, std::string> Chores::driving(const std::string& name) const {
  std::map<std::string, std::string> out;
  const auto it = tables_.find(name);
  if (it == tables_.end()) return out;
  if (it->second.moves) out = it->second.moves->waiting(kDrivenAtOnce);
  for (const auto& [attempt, op] : it->second.operations)
    if (op.runner) out[to_string(attempt)] = op.runner->waiting();
  return out;
}

void Chores::tick(TableAgent& agent, TableAgent* group_primary) {
  auto& table = tables_[agent.name()];
  table.agent = &agent;
  for (auto& [attempt, op] : table.operations) {
    if (!op.runner) continue;
    // Who has left the list follows the map no longer, and must not keep the task from those who do.
    if (agent.config() != nullptr && !model::is_member(*agent.config(), host_.self())) op.runner->stop();
    op.runner->tick();
    if (op.runner->ended()) {
      op.runner.reset();
      op.alone = false;
      maybe_ours(op);
    }
  }
  if (!host_.session().connected()) return;
  const auto* file = agent.current();
  const auto map = file != nullptr ? file->map : nullptr;
  if (group_primary == nullptr) table.group.reset();
  const bool quorum = map != nullptr && map->replication == model::Replication::quorum;
  if ((table.group || quorum) && map != nullptr && std::exchange(table.driven, map->txnid) != map->txnid)
    table.next_drive = {};
  if (now() >= table.next_drive) {
    table.next_drive = now() + kDriveEvery;
    give_back(table);
    if (map != nullptr) drive(agent, table, *map);
  }
  const bool first = agent.first_live_member();
  if (map == nullptr || !first) return;
  if (map->dropped) return remove_dropped(agent, table, map);
  if (!table.moves) table.moves = std::make_unique<MoveRunner>(host_, agent);
  table.moves->tick();
  if (group_primary != nullptr) {
    if (!table.group) table.group = std::make_unique<GroupRunner>(host_, agent);
    table.group->tick(*group_primary);
  }
  if (now() >= table.next_sweep) {
    table.next_sweep = now() + kSweepEndedEvery;
    if (!map->ended.empty())
      run_alone(table, table.sweeping, sweep_ended(agent));
    if (model::redis_format(map->options) == model::RedisFormat::paged && !model::has_redis_field_ttls(map->options))
      run_alone(table, table.converting,
                commit(agent, {model::ops::SetOption{model::kRedisFormatOption, model::kRedisPagedValue}}, map->txnid));
  }
  if (agent.config() != nullptr && agent.config()->regions_behind)
    run_alone(table, table.reconciling, reconcile(agent, map));
  if (map->next_region.value > map->partitions.size() + kEndedRegionsMax &&
      std::exchange(table.regions_checked, map->txnid) != map->txnid)
    table.next_regions = std::min(table.next_regions, now() + kRegionsKeptMin);
  if (now() >= table.next_regions) {
    table.next_regions = now() + kRegionsEvery;
    run_alone(table, table.listing, sweep_regions(table, map));
  }
  if (now() >= table.next_rings) {
    table.next_rings = now() + kRingsKept;
    run_alone(table, table.hearing, sweep_rings(table));
  }
}

void Chores::run_alone(Table& table, bool& busy, io::Task<> chore) {
  if (!std::exchange(busy, true)) table.tasks.run(std::move(chore), [&busy](const base::Status&) { busy = false; });
}

// --- driving ----------------------------------------------------------------------------------------------

void Chores::maybe_ours(Watched& op) { op.maybe_ours_until = now() + kMaybeOurs + host_.session().timeout(); }

// Whatever became of our place in the list, and of our map: the task is our session's.
void Chores::give_back(Table& table) {
  for (auto& [attempt, op] : table.operations)
    if (now() < op.maybe_ours_until && !op.runner && !op.asking)
      table.tasks.run(look_for_task(table, attempt), [](const base::Status&) {});
}

void Chores::drive(TableAgent& agent, Table& table, const model::Metadata& map) {
  auto now_there = proto::operations_of(map);
  std::erase_if(now_there, [](const auto& entry) { return entry.second == proto::OpKind::replace; });
  for (auto& [attempt, op] : table.operations) op.in_metadata = now_there.contains(attempt);
  std::erase_if(table.operations, [at = now()](const auto& entry) {
    const auto& op = entry.second;
    return !op.in_metadata && !op.runner && op.maybe_ours_until <= at;
  });
  if (!agent.first_live_member()) return;
  for (const auto& [attempt, kind] : now_there) {
    if (table.operations.size() >= kDrivenAtOnce && !table.operations.contains(attempt)) break;
    auto& op = table.operations[attempt];
    op.kind = kind;
    op.urgent = kind == proto::OpKind::merge && map.replication == model::Replication::quorum;
    if (!op.runner && !op.asking) table.tasks.run(look_for_task(table, attempt), [](const base::Status&) {});
  }
}

io::Task<> Chores::look_for_task(Table& table, model::AttemptId attempt) {
  table.operations[attempt].asking = true;
  auto& session = host_.session();
  const auto path = host_.layout().op_task(attempt);
  const auto there = co_await io::await_result<coord::Stat>([&](auto done) { session.exists(path, nullptr, done); });
  const auto it = table.operations.find(attempt);
  if (it == table.operations.end()) co_return base::ok();
  auto& op = it->second;
  op.asking = false;
  if (there && there->ephemeral_owner == session.session_id() && !op.runner) {
    // Our own, though nothing drives under it: an answer was lost. Give it back, and take it properly.
    maybe_ours(op);
    session.remove(path, coord::kAnyVersion, [](base::Result<base::Nothing>) {});
  } else if (there || there.error().code != base::Code::not_found || !op.in_metadata ||
             table.agent->current() == nullptr || !table.agent->first_live_member()) {
    op.alone = false;
  } else {
    if (!std::exchange(op.alone, true)) op.alone_since = now();
    if (!table.group && !op.urgent && now() - op.alone_since < kUndrivenFor) co_return base::ok();
    op.runner = std::make_unique<OpRunner>(host_, *table.agent, attempt, op.kind);
    op.runner->start();
  }
  co_return base::ok();
}

// --- ended partitions ---------------------------------------------------------------------------------------

io::Task<> Chores::sweep_ended(TableAgent& agent) {
  CO_TRY_ASSIGN(const auto observed, co_await await_observed(host_, agent.distribution()));
  const auto* file = agent.current();
  if (file == nullptr) co_return base::ok();
  std::vector<model::Operation> ops;
  for (const auto& e : file->map->ended) {
    const bool all = std::ranges::all_of(e.parent_assignments, [&](const model::Assignment& a) {
      const auto it = observed.find(a.server);
      return it != observed.end() && it->second >= e.at;
    });
    if (all && !model::being_filled(*file->map, e.interval) && ops.size() < model::kOperationsMax)
      ops.push_back(model::ops::SweepEnded{e.id, e.attempt});
  }
  if (ops.empty()) co_return base::ok();
  co_return co_await commit(agent, std::move(ops), model::TxnId());
}

io::Task<> Chores::commit(TableAgent& agent, std::vector<model::Operation> ops, model::TxnId only_on) {
  auto request = agent.own_change(ops);
  request.base = only_on;
  CO_TRY(co_await io::await_result<model::MdChangeReply>([&](auto done) { agent.change(request, done); }));
  co_return base::ok();
}

// --- region nodes -------------------------------------------------------------------------------------------

io::Task<> Chores::reconcile(TableAgent& agent, MapPtr current) {
  const auto& map = *current;
  coord::TaskSession session(host_.session());
  const auto& layout = host_.layout();
  const auto& d = agent.distribution();
  const int32_t config_version = agent.config_version();  // of the TableConfig that names `map`
  CO_TRY_ASSIGN(const auto listed, co_await session.children(layout.regions(d)));
  std::set<std::string> there(listed.names.begin(), listed.names.end());
  std::vector<std::pair<model::Region, coord::RegionNode>> nodes;
  for (auto& [region, node] : region_nodes(map)) nodes.emplace_back(region, node);
  // Missing nodes come first, so that frequent changes of the map cannot keep them from being created.
  std::ranges::stable_partition(nodes, [&](const auto& node) { return !there.contains(to_string(node.first)); });
  const std::string writer = agent.writer_token();

  // In several multis; one that fails is halved, so that one conflict costs one region.
  for (size_t at = 0, batch = kRegionsAtOnce; at < nodes.size();) {
    const size_t end = std::min(nodes.size(), at + batch);
    std::vector<coord::Op> ops;
    bool overwrites = false;
    for (size_t i = at; i < end; i++) {
      const auto& [region, node] = nodes[i];
      const bool exists = there.contains(to_string(region));
      // A newer transaction may have written the node.
      if (exists && !std::exchange(overwrites, true))
        ops.emplace_back(coord::OpCheck{layout.config(d), config_version});
      append_region(ops, layout, d, map, region, node, exists, writer);
    }
    const auto written = co_await session.multi(std::move(ops));
    if (written)
      at = end;
    else if (written.error().code != base::Code::exists && written.error().code != base::Code::not_found)
      co_return base::fail(written.error());
    else if (batch > 1)
      batch /= 2;
    else if (const auto region = to_string(nodes[at].first); !there.erase(region))
      there.insert(region);
  }

  // Only if it is still this map that they follow.
  const auto* file = agent.current();
  if (file == nullptr || file->map->txnid != map.txnid) co_return base::ok();
  co_return co_await io::await_result(
      [&](auto done) { agent.edit_config([](model::TableConfig& c) { c.regions_behind = false; }, done); });
}

io::Task<> Chores::sweep_regions(Table& table, MapPtr current) {
  const auto& map = *current;
  const auto& d = table.agent->distribution();
  CO_TRY_ASSIGN(const auto listed, co_await coord::TaskSession(host_.session()).children(host_.layout().regions(d)));
  const auto used = region_nodes(map);
  std::map<model::Region, base::Instant> unused;
  std::vector<std::pair<base::Instant, model::Region>> by_age;
  for (const auto& text : listed.names) {
    const model::Region region{static_cast<uint32_t>(std::strtoul(text.c_str(), nullptr, 10))};
    if (to_string(region) != text || used.contains(region) || region >= map.next_region) continue;
    const auto it = table.unused_since.find(region);
    const auto since = it != table.unused_since.end() ? it->second : now();
    unused[region] = since;
    by_age.emplace_back(since, region);
  }
  table.unused_since = std::move(unused);
  std::ranges::sort(by_age);
  const size_t excess = by_age.size() - std::min(by_age.size(), kEndedRegionsMax);
  if (excess != 0) table.next_regions = std::max(now() + kDriveEvery, by_age.front().first + kRegionsKeptMin);
  for (size_t i = 0; i < std::min(by_age.size(), kRegionsRemovedAtOnce); i++)
    if (now() - by_age[i].first >= (i < excess ? kRegionsKeptMin : kRegionsKept))
      table.tasks.run(remove_tree(host_.layout().region(d, by_age[i].second)), [](const base::Status&) {});
  co_return base::ok();
}

io::Task<> Chores::remove_tree(std::string path) {
  auto listed = co_await coord::TaskSession(host_.session()).children(path);
  if (!listed && listed.error().code == base::Code::not_found) co_return base::ok();
  if (!listed) co_return base::fail(listed.error());
  for (auto& name : listed->names) name.insert(0, path + "/");
  CO_TRY(co_await remove_trees(std::move(listed->names)));
  auto removed = co_await io::await_result([&](auto done) { host_.session().remove(path, coord::kAnyVersion, done); });
  co_return !removed && removed.error().code == base::Code::not_found ? base::ok() : removed;
}

io::Task<> Chores::remove_trees(std::vector<std::string> paths) {
  std::vector<io::Task<>> removals;
  for (auto& path : paths) removals.push_back(remove_tree(std::move(path)));
  CO_TRY_ASSIGN(const auto results, co_await io::when_all(std::move(removals)));
  for (const auto& result : results) CO_TRY(result);
  co_return base::ok();
}

// --- the bell -------------------------------------------------------------------------------------

// Rings are in order: what was there a look ago is old. All of them in one multi, as each one that goes wakes whoever
// watches the bell.
io::Task<> Chores::sweep_rings(Table& table) {
  const auto bell = host_.layout().bell(table.agent->distribution());
  CO_TRY_ASSIGN(const auto rings, co_await coord::TaskSession(host_.session()).children(bell));
  auto ops = coord::queue_reset(bell, rings.names);
  if (!ops.empty()) {
    table.heard.clear();
    table.next_rings = now() + std::chrono::seconds(1);  // a new entry makes the multi fail
  } else {
    for (const auto& ring : rings.names)
      if (ring <= table.heard && ops.size() < kRingsRemovedAtOnce) ops.emplace_back(coord::OpRemove{bell + "/" + ring});
    if (ops.size() == kRingsRemovedAtOnce)
      table.next_rings = now();  // there may be more that are as old
    else
      table.heard = rings.names.empty() ? std::string() : rings.names.back();
  }
  // Another one that sweeps, too: the next look finds what is left.
  if (!ops.empty()) host_.session().multi(std::move(ops), [](const auto&) {});
  co_return base::ok();
}

// --- dropped tables -----------------------------------------------------------------------------------------

void Chores::remove_dropped(TableAgent& agent, Table& table, std::shared_ptr<const model::Metadata> map) {
  if (table.removing || now() < table.next_removal) return;
  table.next_removal = now() + kRemoveDroppedEvery;
  run_alone(table, table.removing, remove_if_released(agent, std::move(map)));
}

io::Task<> Chores::remove_if_released(TableAgent& agent, MapPtr map) {
  CO_TRY_ASSIGN(const bool unused, co_await released(agent, *map));
  if (!unused) co_return base::ok();
  base::log(base::Level::notice, "table-removed", {{"table", agent.name()}, {"uuid", to_string(map->table)}});
  co_return co_await remove_table(agent.distribution());
}

// Whether every assigned server has observed the drop, or is down or dead. False if a read fails.
io::Task<bool> Chores::released(TableAgent& agent, const model::Metadata& map) {
  // Both reads must be fresh: a server counts as down only if it had no session after the drop, and another metadata
  // server may already have released the name for a new table.
  const bool nodes_read = co_await io::await_value<bool>([&](auto done) { host_.refresh_nodes(done); });
  const auto answer = co_await io::await_value<proto::ConfigAnswer>([&](auto done) { agent.read_config(done); });
  if (!nodes_read || !answer || !*answer || (*answer)->config.table_uuid != map.table) co_return false;
  const auto observed = co_await await_observed(host_, agent.distribution());
  if (!observed) co_return false;
  const auto& nodes = host_.nodes();
  for (const auto& p : map.partitions)
    for (const auto& a : p.assignments) {
      const auto info = nodes.infos.find(a.server);
      if ((info != nodes.infos.end() && info->second.dead) || !nodes.partds.contains(a.server)) continue;
      const auto it = observed->find(a.server);
      if (it == observed->end() || it->second < map.txnseq) co_return false;  // it has not put its copies aside yet
    }
  co_return true;
}

// TableConfig goes when all else is gone: as long as it stands nobody makes a table of this name, so that nothing of
// the next one is removed for this one's, and nothing of this one, an old government say, is taken for the next one's.
// Until then `observed` stays, too: whoever goes on with a removal that was cut short asks it again.
io::Task<> Chores::remove_table(const std::string& d) {
  coord::TaskSession session(host_.session());
  const auto& layout = host_.layout();
  CO_TRY_ASSIGN(const auto listed, co_await session.children(layout.table(d)));
  std::vector<std::string> first;
  for (const auto& name : listed.names)
    if (auto path = layout.table(d) + "/" + name; path != layout.config(d) && path != layout.observed(d))
      first.push_back(std::move(path));
  // What is still there, another vote say, goes in the next round.
  CO_TRY(co_await remove_trees(std::move(first)));

  // All at once. /dropped/<uuid> came with the transaction, and stays.
  CO_TRY_ASSIGN(const auto servers, co_await session.children(layout.observed(d)));
  std::vector<coord::Op> ops;
  for (const auto& server : servers.names)
    ops.emplace_back(coord::OpRemove{layout.observed(d, model::ServerId{server})});
  for (const auto& last : {layout.observed(d), layout.config(d), layout.table(d)})
    ops.emplace_back(coord::OpRemove{last});
  CO_TRY(co_await session.multi(std::move(ops)));
  co_return base::ok();
}

}  // namespace cantle::meta

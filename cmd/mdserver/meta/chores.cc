#include "cmd/mdserver/meta/chores.h"

#include <algorithm>

#include "lib/common/base/log.h"
#include "cmd/mdserver/meta/queue_reset.h"
#include "lib/control/task/task_session.h"
#include "lib/control/meta/config_ops.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::meta {

Chores::Table* Chores::find(const std::string& name) {
  const auto it = tables_.find(name);
  return it != tables_.end() ? &it->second : nullptr;
}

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
    give_back(agent, table);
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
      run_alone(table, table.sweeping, [this, &agent](io::Task& task) { return sweep_ended(task, agent); });
    if (model::redis_format(map->options) == model::RedisFormat::paged && !model::has_redis_field_ttls(map->options))
      run_alone(table, table.converting, [this, &agent, map](io::Task& task) {
        return commit(task, agent, {model::ops::SetOption{model::kRedisFormatOption, model::kRedisPagedValue}},
                      map->txnid);
      });
  }
  if (agent.config() != nullptr && agent.config()->regions_behind)
    run_alone(table, table.reconciling, [this, &agent, map](io::Task& task) { return reconcile(task, agent, *map); });
  if (map->next_region.value > map->partitions.size() + kEndedRegionsMax &&
      std::exchange(table.regions_checked, map->txnid) != map->txnid)
    table.next_regions = std::min(table.next_regions, now() + kRegionsKeptMin);
  if (now() >= table.next_regions) {
    table.next_regions = now() + kRegionsEvery;
    sweep_regions(agent, table, map);
  }
  if (now() >= table.next_rings) {
    table.next_rings = now() + kRingsKept;
    sweep_rings(agent, table);
  }
}

void Chores::run_alone(Table& table, bool& busy, io::Tasks::Body<base::Nothing> chore) {
  if (!std::exchange(busy, true)) table.tasks.run(std::move(chore), [&busy](const base::Status&) { busy = false; });
}

// --- driving ----------------------------------------------------------------------------------------------

void Chores::maybe_ours(Watched& op) { op.maybe_ours_until = now() + kMaybeOurs + host_.session().timeout(); }

// Whatever became of our place in the list, and of our map: the task is our session's.
void Chores::give_back(TableAgent& agent, Table& table) {
  for (auto& [attempt, op] : table.operations)
    if (now() < op.maybe_ours_until && !op.runner && !op.asking) look_for_task(agent, table, attempt);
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
    if (!op.runner && !op.asking) look_for_task(agent, table, attempt);
  }
}

void Chores::look_for_task(TableAgent& agent, Table& table, const model::AttemptId& attempt) {
  table.operations[attempt].asking = true;
  host_.session().exists(host_.layout().op_task(attempt), nullptr,
                         lifetime_.guard([this, name = agent.name(), attempt](base::Result<coord::Stat> there) {
                           auto* t = find(name);
                           if (t == nullptr) return;
                           const auto it = t->operations.find(attempt);
                           if (it == t->operations.end()) return;
                           auto& op = it->second;
                           op.asking = false;
                           // Our own, though nothing drives under it: an answer was lost. Give it back, and take it
                           // properly.
                           if (there && there->ephemeral_owner == host_.session().session_id() && !op.runner) {
                             maybe_ours(op);
                             host_.session().remove(host_.layout().op_task(attempt), coord::kAnyVersion,
                                                    [](base::Result<base::Nothing>) {});
                             return;
                           }
                           if (there || there.error().code != base::Code::not_found || !op.in_metadata ||
                               t->agent->current() == nullptr || !t->agent->first_live_member()) {
                             op.alone = false;
                             return;
                           }
                           if (!op.alone) {
                             op.alone = true;
                             op.alone_since = now();
                           }
                           if (!t->group && !op.urgent && now() - op.alone_since < kUndrivenFor) return;
                           op.runner = std::make_unique<OpRunner>(host_, *t->agent, attempt, op.kind);
                           op.runner->start();
                         }));
}

// --- ended partitions ---------------------------------------------------------------------------------------

base::Status Chores::sweep_ended(io::Task& task, TableAgent& agent) {
  TRY_ASSIGN(const auto observed, await_observed(task, host_, agent.distribution()));
  const auto* file = agent.current();
  if (file == nullptr) return base::ok();
  std::vector<model::Operation> ops;
  for (const auto& e : file->map->ended) {
    const bool all = std::ranges::all_of(e.parent_assignments, [&](const model::Assignment& a) {
      const auto it = observed.find(a.server);
      return it != observed.end() && it->second >= e.at;
    });
    if (all && !model::being_filled(*file->map, e.interval) && ops.size() < model::kOperationsMax)
      ops.push_back(model::ops::SweepEnded{e.id, e.attempt});
  }
  return ops.empty() ? base::ok() : commit(task, agent, ops, {});
}

base::Status Chores::commit(io::Task& task, TableAgent& agent, const std::vector<model::Operation>& ops,
                            const model::TxnId& only_on) {
  auto request = agent.own_change(ops);
  request.base = only_on;
  TRY(task.await<base::Result<model::MdChangeReply>>([&](auto done) { agent.change(request, done); }));
  return base::ok();
}

// --- region nodes -------------------------------------------------------------------------------------------

base::Status Chores::reconcile(io::Task& task, TableAgent& agent, const model::Metadata& map) {
  coord::TaskSession session(task, host_.session());
  const auto& layout = host_.layout();
  const auto& d = agent.distribution();
  const int32_t config_version = agent.config_version();  // of the TableConfig that names `map`
  TRY_ASSIGN(const auto listed, session.children(layout.regions(d)));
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
    const auto written = session.multi(std::move(ops));
    if (written)
      at = end;
    else if (written.error().code != base::Code::exists && written.error().code != base::Code::not_found)
      return base::fail(written.error());
    else if (batch > 1)
      batch /= 2;
    else if (const auto region = to_string(nodes[at].first); !there.erase(region))
      there.insert(region);
  }

  // Only if it is still this map that they follow.
  const auto* file = agent.current();
  if (file == nullptr || file->map->txnid != map.txnid) return base::ok();
  return task.await<base::Status>(
      [&](auto done) { agent.edit_config([](model::TableConfig& c) { c.regions_behind = false; }, done); });
}

void Chores::sweep_regions(TableAgent& agent, Table& table, std::shared_ptr<const model::Metadata> map) {
  if (table.listing) return;
  table.listing = true;
  host_.session().children(
      host_.layout().regions(agent.distribution()), nullptr,
      lifetime_.guard([this, name = agent.name(), map](base::Result<coord::Children> names) {
        auto* t = find(name);
        if (t == nullptr) return;
        t->listing = false;
        if (!names) return;
        const auto& d = t->agent->distribution();
        const auto used = region_nodes(*map);
        std::map<model::Region, base::Instant> unused;
        std::vector<std::pair<base::Instant, model::Region>> by_age;
        for (const auto& text : names->names) {
          const model::Region region{static_cast<uint32_t>(std::strtoul(text.c_str(), nullptr, 10))};
          if (to_string(region) != text || used.contains(region) || region >= map->next_region) continue;
          const auto it = t->unused_since.find(region);
          const auto since = it != t->unused_since.end() ? it->second : now();
          unused[region] = since;
          by_age.emplace_back(since, region);
        }
        t->unused_since = std::move(unused);
        std::ranges::sort(by_age);
        const size_t excess = by_age.size() - std::min(by_age.size(), kEndedRegionsMax);
        if (excess != 0) t->next_regions = std::max(now() + kDriveEvery, by_age.front().first + kRegionsKeptMin);
        for (size_t i = 0; i < std::min(by_age.size(), kRegionsRemovedAtOnce); i++)
          if (now() - by_age[i].first >= (i < excess ? kRegionsKeptMin : kRegionsKept))
            remove_tree(host_.layout().region(d, by_age[i].second), [](const base::Status&) {});
      }));
}

void Chores::remove_tree(const std::string& path, std::function<void(base::Status)> done) {
  host_.session().children(
      path, nullptr, lifetime_.guard([this, path, done = std::move(done)](base::Result<coord::Children> names) {
        if (!names && names.error().code == base::Code::not_found) return done(base::ok());
        if (!names) return done(base::fail(std::move(names).error()));
        const auto remove_self = [this, path, done] {
          host_.session().remove(path, coord::kAnyVersion, lifetime_.guard([done](base::Result<base::Nothing> removed) {
            if (!removed && removed.error().code != base::Code::not_found)
              return done(base::fail(std::move(removed).error()));
            done(base::ok());
          }));
        };
        if (names->names.empty()) return remove_self();
        auto left = std::make_shared<size_t>(names->names.size());
        auto status = std::make_shared<base::Status>(base::ok());
        for (const auto& child : names->names)
          remove_tree(path + "/" + child, [left, status, remove_self, done](base::Status one) {
            if (!one) *status = std::move(one);
            if (--*left != 0) return;
            if (*status)
              remove_self();
            else
              done(*status);
          });
      }));
}

// --- the bell -------------------------------------------------------------------------------------

// Rings are in order: what was there a look ago is old. All of them in one multi, as each one that goes wakes whoever
// watches the bell.
void Chores::sweep_rings(TableAgent& agent, Table& table) {
  if (table.hearing) return;
  table.hearing = true;
  const auto bell = host_.layout().bell(agent.distribution());
  host_.session().children(bell, nullptr,
                           lifetime_.guard([this, name = agent.name(), bell](base::Result<coord::Children> rings) {
                             auto* t = find(name);
                             if (t == nullptr) return;
                             t->hearing = false;
                             if (!rings) return;
                             if (auto reset = coord::queue_reset(bell, rings->names); !reset.empty()) {
                               t->heard.clear();
                               t->next_rings = now() + std::chrono::seconds(1);  // a new entry makes the multi fail
                               return host_.session().multi(std::move(reset), [](const auto&) {});
                             }
                             std::vector<coord::Op> old;
                             for (const auto& ring : rings->names)
                               if (ring <= t->heard && old.size() < kRingsRemovedAtOnce)
                                 old.emplace_back(coord::OpRemove{bell + "/" + ring});
                             if (old.size() == kRingsRemovedAtOnce)
                               t->next_rings = now();  // there may be more that are as old
                             else
                               t->heard = rings->names.empty() ? std::string() : rings->names.back();
                             // Another one that sweeps, too: the next look finds what is left.
                             if (!old.empty())
                               host_.session().multi(std::move(old), [](base::Result<std::vector<coord::OpResult>>) {});
                           }));
}

// --- dropped tables -----------------------------------------------------------------------------------------

void Chores::remove_dropped(TableAgent& agent, Table& table, std::shared_ptr<const model::Metadata> map) {
  if (table.removing || now() < table.next_removal) return;
  table.next_removal = now() + kRemoveDroppedEvery;
  table.removing = true;
  table.tasks.run<bool>([this, &agent, map](io::Task& task) { return released(task, agent, *map); },
                        [this, &agent, &table, map](const base::Result<bool>& may_remove) {
                          table.removing = may_remove.value_or(false);
                          if (!table.removing) return;
                          base::log(base::Level::notice, "table-removed",
                                    {{"table", agent.name()}, {"uuid", to_string(map->table)}});
                          remove_table(agent);
                        });
}

// Whether every assigned server has observed the drop, or is down or dead. False if a read fails.
bool Chores::released(io::Task& task, TableAgent& agent, const model::Metadata& map) {
  // Both reads must be fresh: a server counts as down only if it had no session after the drop, and another metadata
  // server may already have released the name for a new table.
  const bool nodes_read = task.await<bool>([&](auto done) { host_.refresh_nodes(done); });
  const auto answer = task.await<proto::ConfigAnswer>([&](auto done) { agent.read_config(done); });
  if (!nodes_read || !answer || !*answer || (*answer)->config.table_uuid != map.table) return false;
  const auto observed = await_observed(task, host_, agent.distribution());
  if (!observed) return false;
  const auto& nodes = host_.nodes();
  for (const auto& p : map.partitions)
    for (const auto& a : p.assignments) {
      const auto info = nodes.infos.find(a.server);
      if ((info != nodes.infos.end() && info->second.dead) || !nodes.partds.contains(a.server)) continue;
      const auto it = observed->find(a.server);
      if (it == observed->end() || it->second < map.txnseq) return false;  // it has not put its copies aside yet
    }
  return true;
}

// TableConfig goes when all else is gone: as long as it stands nobody makes a table of this name, so that nothing of
// the next one is removed for this one's, and nothing of this one, an old government say, is taken for the next one's.
// Until then `observed` stays, too: whoever goes on with a removal that was cut short asks it again.
void Chores::remove_table(TableAgent& agent) {
  const auto finish = lifetime_.guard([this, name = agent.name()] {
    if (auto* t = find(name)) t->removing = false;
  });
  const auto& d = agent.distribution();
  const auto path = host_.layout().table(d);
  const std::set<std::string> last{host_.layout().config(d), host_.layout().observed(d)};
  host_.session().children(path, nullptr,
                           lifetime_.guard([this, d, path, last, finish](base::Result<coord::Children> names) {
                             if (!names) return finish();
                             auto left = std::make_shared<size_t>(1);
                             auto status = std::make_shared<base::Status>(base::ok());
                             const auto one_less = [this, left, status, d, finish](base::Status one) {
                               if (!one) *status = std::move(one);
                               if (--*left != 0) return;
                               // What is still there, another vote say, goes in the next round.
                               *status ? remove_last(d, finish) : finish();
                             };
                             for (const auto& name : names->names) {
                               if (last.contains(path + "/" + name)) continue;
                               ++*left;
                               remove_tree(path + "/" + name, one_less);
                             }
                             one_less(base::ok());
                           }));
}

// All at once. /dropped/<uuid> came with the transaction, and stays.
void Chores::remove_last(const std::string& d, std::function<void()> done) {
  const auto& at = host_.layout();
  host_.session().children(at.observed(d), nullptr,
                           lifetime_.guard([this, d, done = std::move(done)](base::Result<coord::Children> servers) {
                             if (!servers) return done();
                             std::vector<coord::Op> ops;
                             const auto& layout = host_.layout();
                             for (const auto& server : servers->names)
                               ops.emplace_back(coord::OpRemove{layout.observed(d, model::ServerId{server})});
                             for (const auto& last : {layout.observed(d), layout.config(d), layout.table(d)})
                               ops.emplace_back(coord::OpRemove{last});
                             host_.session().multi(std::move(ops),
                                                   [done](base::Result<std::vector<coord::OpResult>>) { done(); });
                           }));
}

}  // namespace cantle::meta

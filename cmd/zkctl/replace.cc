// node replace, node dead: move a server's replicas elsewhere. The moves are recorded in METADATA and run by the
// table's metadata server. This tool only waits for them, so Ctrl-C detaches.
#include <unistd.h>

#include <algorithm>
#include <set>
#include <span>

#include "cmd/zkctl/group.h"
#include "cmd/zkctl/hosts/liveness.h"
#include "cmd/zkctl/verbs.h"
#include "cmd/zkctl/world.h"
#include "lib/common/base/testing.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/json.h"
#include "lib/common/model/map/operation.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::zkctl {

using base::Code;
using base::fail;
using model::ServerId;

namespace {

constexpr base::Duration kRequestTimeout = std::chrono::seconds(15);
constexpr base::Duration kProgressEvery = std::chrono::seconds(1);

struct Step {
  std::string table;
  model::PartitionId partition;
  model::Region region;
  model::Interval interval;
  ServerId from, to;
  model::Operation operation;
  model::AttemptId attempt;
  model::AssignmentId target;
  bool begun = false;  // by an earlier command
};

struct Outcome {
  Step step;
  std::string state;  // done, failed, running
  std::string reason;
  bool maybe_committed = false;
};

base::Status refuse_busy(const std::string& table, const model::Partition& p, const model::Assignment& from,
                         bool from_dead) {
  if (from_dead && model::cancelled_move(p, from.id) != nullptr) return base::ok();
  if (!p.split && !p.merge && p.moves.empty()) {
    if (from_dead || from.state != model::AssignmentState::available || !model::being_filled(p)) return base::ok();
    return fail(Code::conflict, table + ", region " + to_string(p.region) +
                                    ": a replica is still being backfilled; retry when it is done (zkctl explain " +
                                    to_string(p.id) + ")");
  }
  const char* what = p.split ? "split" : p.merge ? "merge" : "replacement";
  return fail(Code::conflict, table + ", region " + to_string(p.region) + ": a " + what +
                                  " is in progress; retry when it is done (zkctl explain " + to_string(p.id) + ")");
}

// Chooses the new server of a partition; empty `to`: by placement.
base::Result<ServerId> target_of(const model::Partition& p, const ServerId& from, const ServerId& to,
                                 std::vector<route::Candidate>& free, const std::map<ServerId, NodeEntry>& nodes) {
  if (!to.name.empty()) {
    if (model::find_assignment(p, to))
      return fail(Code::conflict, to.name + " already holds region " + to_string(p.region) + "; choose another server");
    return to;
  }
  std::vector<std::string> racks, hosts;
  for (const auto& a : p.assignments) {
    const auto it = nodes.find(a.server);
    if (a.server == from || it == nodes.end() || !it->second.info) continue;
    racks.push_back(it->second.info->rack);
    hosts.push_back(it->second.host);
  }
  auto fitting = free;
  std::erase_if(fitting,
                [&](const route::Candidate& c) { return model::find_assignment(p, c.id) != nullptr || c.id == from; });
  TRY_ASSIGN(const auto chosen, route::place(std::move(fitting), 1, std::move(racks), hosts));
  for (auto& c : free)
    if (c.id == chosen.front()) c.assignments++;
  return chosen.front();
}

// Whether anybody but `from`, or `from` itself while it lives, can fill another replica.
bool has_source(const model::Partition& p, const ServerId& from, bool from_dead,
                const std::map<ServerId, NodeEntry>& nodes) {
  return std::any_of(p.assignments.begin(), p.assignments.end(), [&](const model::Assignment& a) {
    const auto it = nodes.find(a.server);
    return model::answers_reads(a.state) && !(from_dead && a.server == from) && it != nodes.end() && it->second.live();
  });
}

// Secondary tables follow the moves of their group's primary.
bool is_planned(const TableEntry& t, const std::vector<TableEntry>& tables, const std::string& only_table) {
  return t.config && !t.config->dropped && t.name == layout_owner(tables, only_table.empty() ? t.name : only_table);
}

struct Plan {
  std::vector<Step> steps;
  std::vector<std::string> impossible;  // why a replica stays where it is
  std::vector<base::Error> busy = {};   // partitions that another operation is changing
};

// The move that already takes this replica to `to`, or if that is empty to any live server.
const model::Move* move_in_progress(const model::Partition& p, const model::Assignment& from, const ServerId& to,
                                    const std::map<ServerId, NodeEntry>& nodes) {
  for (const auto& move : p.moves) {
    if (move.from != from.id || move.removes() || move.cancelled.value != 0) continue;
    const auto& target = model::find_assignment(p, move.to)->server;
    if (to.name.empty() ? nodes.contains(target) && nodes.at(target).live() : target == to) return &move;
  }
  return nullptr;
}

// A move cannot finish while more than half of the replicas are down.
bool mostly_down(const model::Partition& p, const std::map<ServerId, NodeEntry>& nodes) {
  const size_t down = std::ranges::count_if(p.assignments, [&](const model::Assignment& a) {
    return model::answers_reads(a.state) && (!nodes.contains(a.server) || !nodes.at(a.server).live());
  });
  return 2 * down > model::slot_count(p);
}

base::Result<Plan> plan_away(Tool& tool, const ServerId& from, const ServerId& to, const std::string& only_table,
                             bool from_dead, base::Duration timeout) {
  Plan plan;
  TRY_ASSIGN(const auto tables, tool.tables());
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::vector<route::Candidate> free;
  if (to.name.empty()) {
    TRY_ASSIGN(free, candidates(tool, timeout));
  }
  for (const auto& t : tables) {
    if (!is_planned(t, tables, only_table)) continue;
    TRY_ASSIGN(const auto map, tool.map(t.name, timeout));
    bool warned = false;
    for (const auto& p : map->partitions) {
      const auto* a = model::find_assignment(p, from);
      if (!a) continue;
      if (mostly_down(p, nodes) && !std::exchange(warned, true))
        std::fprintf(stderr, "%s, region %s: most replicas are down; if they are lost, run zkctl recover\n",
                     t.name.c_str(), to_string(p.region).c_str());
      if (const auto* move = move_in_progress(p, *a, to, nodes)) {
        const auto& target = model::find_assignment(p, move->to)->server;
        plan.steps.push_back({t.name, p.id, p.region, p.interval, from, target, {}, move->attempt, move->to, true});
        continue;
      }
      if (const auto idle = refuse_busy(t.name, p, *a, from_dead); !idle) {
        plan.busy.push_back(idle.error());
        continue;
      }
      // What was begun before and cancelled can only go on, to where it went.
      if (const auto* move = from_dead ? model::cancelled_move(p, a->id) : nullptr) {
        const auto op = model::draw_replace(p, *move, tool.random());
        plan.steps.push_back({t.name, p.id, p.region, p.interval, from, op.to.server, op, op.attempt, op.to.id});
        continue;
      }
      if (!has_source(p, from, from_dead, nodes)) {
        plan.impossible.push_back(t.name + ", region " + to_string(p.region) + ": no live replica has its data");
        continue;
      }
      const auto target = target_of(p, from, to, free, nodes);
      if (!target && to.name.empty()) {
        plan.impossible.push_back(t.name + ", region " + to_string(p.region) + ": " + target.error().text);
        continue;
      }
      if (!target) return fail(target.error());
      const auto op = model::draw_replace(p, *a, *target, from_dead, tool.random());
      plan.steps.push_back({t.name, p.id, p.region, p.interval, from, *target, op, op.attempt, op.to.id});
    }
  }
  return plan;
}

void print_plan(Tool& tool, const Plan& plan) {
  daemon::Printer out(tool.format(), {"table", "region", "interval", "from", "to"});
  for (const auto& s : plan.steps) out.row({s.table, s.region.value, to_string(s.interval), s.from.name, s.to.name});
}

void say(const Step& step, const std::string& text) {
  std::fprintf(stderr, "%s region %s: %s\n", step.table.c_str(), to_string(step.region).c_str(), text.c_str());
}

// Steps of one table, in one transaction. A refused one is halved, so that a conflict costs only its own partition.
void commit_steps(Tool& tool, std::span<const Step> steps, std::vector<Outcome>& outcomes) {
  client::ChangeSpec spec{steps.front().table, {}};
  for (const auto& step : steps) spec.operations.push_back(step.operation);
  CRASH_POINT("driver.before_change");
  const auto reply = tool.change(std::move(spec), kRequestTimeout);
  CRASH_POINT("driver.change_answered");
  const bool refused = !reply && (reply.error().code == Code::conflict || reply.error().code == Code::invalid);
  if (refused && steps.size() > 1) {
    commit_steps(tool, steps.first(steps.size() / 2), outcomes);
    return commit_steps(tool, steps.subspan(steps.size() / 2), outcomes);
  }
  for (const auto& step : steps)
    outcomes.push_back({step, reply ? "begun" : "failed", reply ? "" : to_string(reply.error()),
                        reply || reply.error().code == Code::outcome_unknown});
}

std::vector<Outcome> commit_plan(Tool& tool, const Plan& plan) {
  std::vector<Outcome> outcomes;
  std::vector<Step> fresh;
  for (const auto& step : plan.steps) {
    if (step.begun)
      outcomes.push_back({step, "begun", "", true});
    else
      fresh.push_back(step);
  }
  for (std::span rest(fresh); !rest.empty();) {
    size_t count = 1;
    while (count < std::min(rest.size(), model::kOperationsMax) && rest[count].table == rest.front().table) count++;
    commit_steps(tool, rest.first(count), outcomes);
    rest = rest.subspan(count);
  }
  return outcomes;
}

// True once the move has left the map; the outcome then says how it ended.
bool conclude(Outcome& o, const model::Metadata& map) {
  if (!map.dropped && map.partitions.by_attempt(o.step.attempt) != nullptr) return false;
  const auto* p = map.find(o.step.interval.begin);  // the partition may have been split or merged since
  const bool moved =
      model::find_assignment(*p, o.step.from) == nullptr || model::find_ended(map, o.step.target).assignment != nullptr;
  const bool cancels = std::holds_alternative<model::ops::CancelMove>(o.step.operation);
  o.state = map.dropped || moved == cancels ? "failed" : cancels ? "cancelled" : "done";
  if (map.dropped)
    o.reason = "the table was dropped";
  else if (moved)
    o.reason = cancels ? "the replacement had already finished" : "";
  else if (o.reason.empty())
    o.reason = "the replacement was cancelled";
  return true;
}

// What each of the moves is waiting for.
std::vector<std::string> reasons(Tool& tool, const std::string& table, std::span<Outcome* const> running) {
  const auto world = world_of(tool, table, kRequestTimeout);
  std::vector<std::string> out;
  for (const auto* o : running) {
    OpEntry op;
    op.kind = proto::OpKind::replace;
    op.attempt = o->step.attempt;
    out.push_back(world ? next_step(op, *world) : to_string(world.error()));
  }
  return out;
}

void await_moves(Tool& tool, client::MdClient& md, const std::string& table, std::vector<Outcome*> running,
                 base::Instant deadline, bool progress) {
  client::MdClient::MapPtr latest;
  client::FollowerEvents events;
  events.on_map = [&](client::MdClient::MapPtr map) { latest = std::move(map); };
  bool gone = false;
  events.on_gone = [&] { gone = true; };
  const client::MapFollower follower(md, table, std::move(events));
  std::string shown;
  do {
    tool.loop().run_for(kProgressEvery, [&] { return latest || gone || tool.interrupted(); });
    if (const auto map = std::exchange(latest, nullptr)) {
      std::erase_if(running, [&](Outcome* o) {
        if (!conclude(*o, *map)) return false;
        if (progress)
          say(o->step, o->state == "done" ? o->step.to.name + " has taken over from " + o->step.from.name : o->reason);
        return true;
      });
    } else if (progress && !gone) {
      const auto why = reasons(tool, table, std::span(running).first(1)).front();
      if (std::exchange(shown, why) != why) say(running.front()->step, why);
    }
  } while (!running.empty() && !gone && !tool.interrupted() && tool.loop().refresh_now() < deadline);
  if (running.empty()) return;
  const auto why =
      tool.interrupted() ? std::vector<std::string>(running.size(), "detached") : reasons(tool, table, running);
  for (size_t i = 0; i < running.size(); i++) {
    running[i]->state = gone ? "failed" : "running";
    running[i]->reason = why[i];
  }
}

int print_outcomes(Tool& tool, const std::vector<Outcome>& outcomes) {
  daemon::Printer out(tool.format(), {"attempt", "table", "region", "from", "to", "state", "reason"});
  bool failed = false, running = false;
  for (const auto& o : outcomes) {
    out.row({to_string(o.step.attempt), o.step.table, o.step.region.value, o.step.from.name, o.step.to.name, o.state,
             o.reason});
    failed |= o.state == "failed";
    running |= o.state == "running";
  }
  if (running && tool.interrupted())
    std::fprintf(stderr, "detached; the moves continue; run this command again to wait for them\n");
  return failed ? daemon::kExitFailed : running ? daemon::kExitTemporary : daemon::kExitDone;
}

// Tables stop waiting for a server that holds nothing of them any more.
base::Status forget_in_tables(Tool& tool, const ServerId& dead, base::Duration timeout) {
  TRY_ASSIGN(const auto tables, tool.tables());
  for (const auto& t : tables) {
    if (!t.config || t.config->dropped) continue;
    TRY_ASSIGN(const auto map, tool.map(t.name, timeout));
    if (!ended_waits_for(*map, dead)) continue;
    const auto reply = tool.change({t.name, {model::ops::RemoveDead{dead}}}, timeout);
    if (!reply && reply.error().code != Code::conflict)
      return fail(reply.error());  // conflict: it still holds something
  }
  return base::ok();
}

base::Result<std::vector<Outcome>> perform(Tool& tool, Plan plan, base::Duration timeout, bool progress) {
  TRY_ASSIGN(auto* md, tool.md());
  const auto deadline = tool.loop().refresh_now() + timeout;
  tool.interrupted();  // from here on, Ctrl-C detaches
  auto outcomes = commit_plan(tool, plan);
  std::map<std::string, std::vector<Outcome*>> by_table;
  for (auto& o : outcomes)
    if (o.maybe_committed) by_table[o.step.table].push_back(&o);
  for (auto& [table, running] : by_table)
    await_moves(tool, *md, table, std::move(running), deadline, progress || ::isatty(STDERR_FILENO) != 0);
  return outcomes;
}

// The other partitions have been moved by now.
base::Status report_busy(const std::vector<base::Error>& busy) {
  if (busy.empty()) return base::ok();
  const auto more = busy.size() == 1 ? "" : "; " + std::to_string(busy.size() - 1) + " more regions are busy";
  return fail(Code::conflict, busy.front().text + more + "; if a lost server holds it up, run zkctl recover");
}

void name_impossible(const std::vector<std::string>& impossible) {
  for (const auto& why : impossible) std::fprintf(stderr, "not moved: %s\n", why.c_str());
}

// The replacements of one server by another that are under way.
base::Result<Plan> plan_back(Tool& tool, const ServerId& from, const ServerId& to, const std::string& only_table) {
  Plan plan;
  TRY_ASSIGN(const auto tables, tool.tables());
  for (const auto& t : tables) {
    if (!is_planned(t, tables, only_table)) continue;
    TRY_ASSIGN(const auto map, tool.map(t.name, std::chrono::seconds(10)));
    for (const auto& p : map->partitions)
      for (const auto& m : p.moves) {
        const auto* source = model::find_assignment(p, m.from);
        const auto* target = model::find_assignment(p, m.to);
        if (source != nullptr && target != nullptr && source->server == from && target->server == to)
          plan.steps.push_back(
              {t.name, p.id, p.region, p.interval, from, to, model::ops::CancelMove{p.id, m.attempt}, m.attempt, m.to});
      }
  }
  return plan;
}

base::Result<int> cancel(Tool& tool, const NodeReplaceFlags& flags, base::Duration timeout) {
  TRY_ASSIGN(auto plan, plan_back(tool, ServerId{flags.from}, ServerId{flags.to}, flags.table));
  if (flags.dry_run) {
    print_plan(tool, plan);
    return plan.steps.empty() ? daemon::kExitDone : daemon::kExitFindings;
  }
  TRY_ASSIGN(const auto outcomes, perform(tool, std::move(plan), timeout, flags.progress));
  return print_outcomes(tool, outcomes);
}

}  // namespace

// Replaces a mark set by routegen watch, which would clear its own when the server returns.
base::Status mark_dead(Tool& tool, const ServerId& id) {
  TRY_ASSIGN(const auto cluster, tool.open<client::Rebalancer>());
  const auto marked = cluster->edit_server(id, [](coord::NodeInfo& info) {
    info.dead = true;
    info.timed_out = false;
  });
  return !marked && marked.error().code == Code::not_found ? base::ok() : marked;  // not_found: it never enrolled
}

// A push replica that is being rebuilt stops waiting for a server that is marked dead here, and then counts as
// complete.
base::Status check_survivors(Tool& tool, const ServerId& id, const std::string& only_table, const std::string& flag) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::map<std::string, std::map<model::PartitionId, std::set<ServerId>>> rebuilding;
  for (const auto& [server, node] : nodes) {
    if (!node.live_partd()) continue;
    const auto status = tool.status_of(server, "", std::chrono::seconds(2));
    if (!status) continue;  // it cannot fill a new replica either
    for (const auto& problem : status->problems)
      if (problem.kind == "rebuilding") rebuilding[problem.table][problem.partition].insert(server);
  }
  TRY_ASSIGN(const auto tables, tool.tables());
  for (const auto& [table, partitions] : rebuilding) {
    if (!only_table.empty() && layout_owner(tables, table) != layout_owner(tables, only_table)) continue;
    TRY_ASSIGN(const auto map, tool.map(table, kRequestTimeout));
    if (map->replication != model::Replication::push) continue;
    for (const auto& [partition, servers] : partitions) {
      const auto* p = map->find(partition);
      if (p == nullptr || model::find_assignment(*p, id) == nullptr) continue;
      size_t intact = 0;
      for (const auto& a : p->assignments)
        intact += a.server != id && model::answers_reads(a.state) && !servers.contains(a.server) ? 1 : 0;
      if (intact >= proto::push::read_quorum(model::slot_count(*p))) continue;
      return fail(daemon::unsafe(table + ", region " + to_string(p->region) + ": the replica on " +
                                     join({servers.begin(), servers.end()}) + " is being rebuilt, so giving up " +
                                     id.name + " loses the writes that only these servers had",
                                 flag));
    }
  }
  return base::ok();
}

base::Result<int> node_replace(Tool& tool, const NodeReplaceFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  const auto deadline = tool.loop().refresh_now() + timeout;
  const ServerId from{flags.from}, to{flags.to};
  if (from == to) return fail(Code::usage, "a server cannot replace itself; give the new server a different ID");
  if (flags.cancel) return cancel(tool, flags, timeout);
  TRY(await_liveness(tool, {from}, timeout));
  TRY_ASSIGN(const auto source, tool.node(flags.from));
  TRY_ASSIGN(const auto target, tool.node(flags.to));
  if (!target.live_partd()) return fail(Code::not_found, "no partition server " + flags.to + " is registered");
  if (target.info && (target.info->dead || target.info->drain) && !flags.force)
    return fail(daemon::unsafe(flags.to + " is marked " + (target.info->dead ? "dead" : "drain"), "--force"));
  TRY_ASSIGN(auto plan, plan_away(tool, from, to, flags.table, !source.live(), std::chrono::seconds(10)));
  const auto impossible = plan.impossible;
  const auto idle = report_busy(plan.busy);
  name_impossible(impossible);
  // The loss is accepted by marking the server dead, which --table does not do.
  if (!source.live() && !flags.table.empty())
    TRY(check_survivors(tool, from, flags.table, "--accept-loss without --table"));
  else if (!source.live() && !flags.accept_loss)
    TRY(check_survivors(tool, from, "", "--accept-loss"));
  if (flags.dry_run) {
    print_plan(tool, plan);
    TRY(idle);
    return plan.steps.empty() && impossible.empty() ? daemon::kExitDone : daemon::kExitFindings;
  }
  if (!source.live() && flags.table.empty()) TRY(mark_dead(tool, from));
  TRY_ASSIGN(const auto outcomes,
             flags.detach ? commit_plan(tool, plan) : perform(tool, std::move(plan), timeout, flags.progress));
  const int status = print_outcomes(tool, outcomes);
  TRY(idle);
  if (status != daemon::kExitDone || flags.detach) return status;
  TRY(await_secondaries(tool, from, flags.table, deadline, flags.progress));
  if (!impossible.empty()) return daemon::kExitFindings;
  if (!source.live() && flags.table.empty()) TRY(forget_in_tables(tool, from, std::chrono::seconds(10)));
  return status;
}

base::Result<int> node_dead(Tool& tool, const NodeDeadFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  const auto deadline = tool.loop().refresh_now() + timeout;
  const ServerId id{flags.id};
  if (!flags.force || !flags.mark_only) TRY(await_liveness(tool, {id}, timeout));
  TRY_ASSIGN(const auto node, tool.node(flags.id));
  if (node.live() && !flags.force) return fail(daemon::unsafe(flags.id + " is still registered as live", "--force"));
  if (!node.live() && !flags.accept_loss) TRY(check_survivors(tool, id, "", "--accept-loss"));
  if (!flags.dry_run) TRY(mark_dead(tool, id));
  if (flags.mark_only) return daemon::kExitDone;
  TRY_ASSIGN(auto plan, plan_away(tool, id, {}, "", !node.live(), std::chrono::seconds(10)));
  const auto impossible = plan.impossible;
  const auto idle = report_busy(plan.busy);
  int status = daemon::kExitDone;
  if (flags.dry_run) {
    print_plan(tool, plan);
    status = plan.steps.empty() ? daemon::kExitDone : daemon::kExitFindings;
  } else if (flags.detach) {
    status = print_outcomes(tool, commit_plan(tool, plan));
  } else {
    TRY_ASSIGN(const auto outcomes, perform(tool, std::move(plan), timeout, false));
    status = print_outcomes(tool, outcomes);
    if (status == daemon::kExitDone && idle) TRY(await_secondaries(tool, id, "", deadline, false));
  }
  name_impossible(impossible);
  TRY(idle);
  if (status == daemon::kExitDone && impossible.empty() && !flags.dry_run && !flags.detach)
    TRY(forget_in_tables(tool, id, std::chrono::seconds(10)));
  return status == daemon::kExitDone && !impossible.empty() ? daemon::kExitFindings : status;
}

}  // namespace cantle::zkctl

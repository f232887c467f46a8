#include "cmd/splitter/verbs.h"

#include <algorithm>
#include <cstdio>
#include <iostream>

#include "cmd/splitter/drive.h"
#include "cmd/splitter/group.h"
#include "cmd/splitter/moves.h"
#include "lib/control/cluster/plan_file.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/output.h"
#include "lib/common/daemon/text_input.h"
#include "lib/control/proto/reshape/merge_driver.h"
#include "lib/control/proto/reshape/split_driver.h"
#include "lib/control/cluster/listing.h"

namespace cantle::splitter {

using base::Code;
using daemon::Cell;
using daemon::Format;

namespace {

constexpr base::Duration kChangeTimeoutMin = std::chrono::milliseconds(100);

// --- What is printed -----------------------------------------------------------------------------------

using Members = std::vector<std::pair<std::string, Cell>>;

std::string servers_text(const model::ops::NewChild& child) {
  std::vector<model::ServerId> servers;
  for (const auto& a : child.assignments) servers.push_back(a.server);
  return join(servers);
}

Members about(const client::SplitPlan& plan) {
  return {{"table", plan.table},
          {"partition", to_string(plan.split.partition)},
          {"attempt", to_string(plan.split.attempt)},
          {"point", daemon::Bytes{plan.split.point}},
          {"low", to_string(plan.split.low.id)},
          {"low_servers", servers_text(plan.split.low)},
          {"high", to_string(plan.split.high.id)},
          {"high_servers", servers_text(plan.split.high)},
          {"base_txnid", to_string(plan.base)},
          {"base_txnseq", plan.base_txnseq.value}};
}

Members about(const MergePlan& plan) {
  return {{"table", plan.table},
          {"low", to_string(plan.merge.low)},
          {"high", to_string(plan.merge.high)},
          {"attempt", to_string(plan.merge.attempt)},
          {"target", to_string(plan.merge.target.id)},
          {"begin", daemon::Bytes{plan.interval.begin}},
          {"end", daemon::Bytes{plan.interval.end}},
          {"servers", join(plan.servers)},
          {"moves", plan.moves.empty() ? Cell(daemon::Missing{}) : Cell(to_string(plan.moves))},
          {"base_txnid", to_string(plan.base)},
          {"base_txnseq", plan.base_txnseq.value}};
}

// What is to be begun.
struct Planned {
  std::string table;
  model::AttemptId attempt;
  proto::OpKind kind = proto::OpKind::split;
  model::Operation operation;
  model::TxnId base;  // if set, only on exactly this map
  Members about;
};
Planned planned(const client::SplitPlan& plan, bool strict) {
  return {plan.table, plan.split.attempt, proto::OpKind::split, plan.split, strict ? plan.base : model::TxnId{},
          about(plan)};
}
Planned planned(const MergePlan& plan) {
  return {plan.table, plan.merge.attempt, proto::OpKind::merge, plan.merge, {}, about(plan)};
}

void say(const char* format, const std::string& a, const std::string& b = {}) {
  std::fprintf(stderr, format, a.c_str(), b.c_str());
}

base::Result<int> report(const daemon::GlobalFlags& global, Members members, const Driven& driven,
                         const std::string& attempt, const std::string& what) {
  members.emplace_back("outcome", std::string(to_string(driven.end)));
  members.emplace_back("seconds", driven.seconds);
  daemon::print_object(global.format, members);
  const auto continues = (driven.reason.empty() ? "" : "; last state: " + driven.reason) + "; the " + what +
                         " continues: splitter wait " + attempt + ", or splitter abort " + attempt;
  switch (driven.end) {
    case DriveEnd::done: return daemon::kExitDone;
    case DriveEnd::aborted: return base::fail(Code::faulted, "the " + what + " was aborted: " + driven.reason);
    case DriveEnd::failed: return base::fail(Code::faulted, "the " + what + " failed: " + driven.reason);
    case DriveEnd::detached: return base::fail(Code::cancelled, "detached" + continues);
    case DriveEnd::timed_out: return base::fail(Code::cancelled, "timed out" + continues);
  }
  return daemon::kExitFailed;
}

// --- Beginning -----------------------------------------------------------------------------------------

base::Result<int> begin(Cluster& cluster, const FollowFlags& flags, const Planned& plan) {
  const std::string attempt = to_string(plan.attempt);
  base::Duration limit = kChangeTimeout;
  if (!flags.timeout.empty()) {
    TRY_ASSIGN(const auto wanted, daemon::parse_duration(flags.timeout));
    limit = std::clamp<base::Duration>(wanted, kChangeTimeoutMin, kChangeTimeout);
  }
  auto committed = commit(cluster, {plan.table, {plan.operation}, plan.base}, limit);
  if (!committed && committed.error().code == Code::outcome_unknown)
    committed.error().text += "; the operation may have started; check with splitter wait " + attempt;
  if (!committed)
    return base::fail(std::move(committed).error().wrap("starting the " + std::string(proto::op_name(plan.kind))));
  if (flags.no_wait) {
    auto members = plan.about;
    members.emplace_back("outcome", std::string("begun"));
    daemon::print_object(cluster.flags().format, members);
    say("started, attempt %s; follow it with splitter wait\n", attempt);
    return daemon::kExitDone;
  }
  TRY_ASSIGN(const auto driven,
             drive(cluster, plan.table, plan.kind, plan.attempt, {true, false, flags.progress, flags.timeout}));
  TRY_ASSIGN(const auto all, await_group(cluster, plan.table, plan.attempt, driven, flags.timeout, flags.progress));
  return report(cluster.flags(), plan.about, all, attempt, std::string(proto::op_name(plan.kind)));
}

// Replicas that are to be moved before a merge or after a split, which is `what`.
base::Status moved(Cluster& cluster, const std::string& table, const model::PartitionId& partition,
                   const std::vector<model::ServerId>& servers, const FollowFlags& flags, const char* what) {
  TRY_ASSIGN(const auto driven, move_replicas(cluster, table, partition, servers, flags));
  if (driven.end == DriveEnd::done) return base::ok();
  if (driven.end == DriveEnd::failed || driven.end == DriveEnd::aborted)
    return base::fail(Code::unavailable, "a replica was not moved: " + driven.reason);
  return base::fail(Code::cancelled, std::string("the move continues in the background; ") + what +
                                         (driven.reason.empty() ? "" : "; last state: " + driven.reason));
}
base::Result<model::AttemptId> parse_attempt(const std::string& text) {
  auto id = model::parse_id<model::AttemptId>(text);
  if (!id)
    return base::fail(Code::usage, "invalid operation ID '" + text + "': " + id.error().text + "; see splitter status");
  return id;
}

// --- Status --------------------------------------------------------------------------------------------

struct Going {
  std::string phase, waits_for;
};

// Of a quorum table: whose cut it waits for.
Going where_cuts_stand(const model::Partition& p, const model::AttemptId& attempt, const proto::World& world) {
  if (p.split && p.split->phase == model::SplitPhase::barrier) return {"begun", ""};
  bool cut = true;
  for (const auto* each : proto::partitions_of(*world.map, attempt))
    if (world.cut_of(each->id, attempt) == nullptr) cut = false;
  const auto driver = proto::make_driver(p.merge ? proto::OpKind::merge : proto::OpKind::split, attempt);
  const auto look = std::get<proto::driver::Look>(driver->step(proto::driver::Begin{}).front());
  driver->step(proto::driver::Looked{{}, look.number, world});
  return {cut ? "cut" : "cutting", join(driver->waiting().for_whom)};
}

Going where_it_stands(const model::Partition& p, const proto::World& world) {
  Going out;
  if (p.merge) return {"barrier", join(merge_barrier_waits_for(*p.merge, world))};
  if (p.split->phase == model::SplitPhase::barrier) {
    out.phase = "barrier";
    out.waits_for = join(split_barrier_waits_for(p, world));
    return out;
  }
  out.phase = "filling";
  std::vector<model::ServerId> unready;
  for (const auto* child : {&p.split->low, &p.split->high}) {
    const auto ready = ready_of(p, *child, world);
    for (const auto& a : child->assignments)
      if (std::find(ready.begin(), ready.end(), a.id) == ready.end() &&
          std::find(unready.begin(), unready.end(), a.server) == unready.end())
        unready.push_back(a.server);
  }
  out.waits_for = join(unready);
  return out;
}

}  // namespace

base::Result<int> plan(const daemon::GlobalFlags& global, SplitFlags flags) {
  Cluster cluster(global);
  TRY(cluster.connect());
  TRY(default_partition(cluster, flags));
  TRY(redirect_to_primary(cluster, flags.table, {&flags.partition}));
  TRY_ASSIGN(const auto both, make_plan(cluster, flags));
  if (!both.low.empty() || !both.high.empty())
    return base::fail(
        Code::conflict,
        "a plan cannot move the children of a quorum partition; use splitter split to split and move them");
  const auto& made = both.plan;
  auto members = about(made);
  const auto text = format_plan(made);
  members.emplace_back("text", text);
  if (global.format == Format::json)
    daemon::print_object(global.format, members);
  else
    daemon::print_line(text.substr(0, text.find_last_not_of('\n') + 1));
  say("run splitter apply FILE before the partition map of %s changes; splitter abort %s rolls back an unfinished "
      "split\n",
      made.table, to_string(made.split.attempt));
  return daemon::kExitFindings;
}

base::Result<int> split(const daemon::GlobalFlags& global, SplitFlags flags) {
  Cluster cluster(global);
  TRY(cluster.connect());
  TRY(default_partition(cluster, flags));
  TRY(redirect_to_primary(cluster, flags.table, {&flags.partition}));
  TRY_ASSIGN(const auto made, make_plan(cluster, flags));
  auto plan = planned(made.plan, false);
  if (!made.coordinates.empty()) plan.about.emplace_back("coordinates", made.coordinates);
  for (const auto& [name, servers] : {std::pair("low_moved_to", made.low), std::pair("high_moved_to", made.high)})
    if (!servers.empty()) plan.about.emplace_back(name, join(servers));
  if (flags.dry_run) {
    daemon::print_object(global.format, plan.about);
    return daemon::kExitDone;
  }
  if (flags.no_wait && !(made.low.empty() && made.high.empty()))
    return base::fail(Code::usage, "cannot use --no-wait: splitter must move the children after the split");
  TRY_ASSIGN(const int exit, begin(cluster, flags, plan));
  for (const auto& [child, servers] :
       {std::pair(made.plan.split.low.id, made.low), std::pair(made.plan.split.high.id, made.high)}) {
    if (exit != daemon::kExitDone || servers.empty()) continue;
    TRY(moved(cluster, made.plan.table, child, servers, flags,
              "the split is done, but the remaining replicas were not moved (use zkctl node replace)"));
  }
  if (!made.low.empty() || !made.high.empty())
    TRY(await_group(cluster, plan.table, plan.attempt, {DriveEnd::done, "", 0}, flags.timeout, flags.progress));
  return exit;
}

base::Result<int> merge(const daemon::GlobalFlags& global, MergeFlags flags) {
  Cluster cluster(global);
  TRY(cluster.connect());
  TRY(redirect_to_primary(cluster, flags.table, {&flags.low, &flags.high}));
  TRY_ASSIGN(auto made, make_merge(cluster, flags));
  if (flags.dry_run) {
    daemon::print_object(global.format, about(made));
    return daemon::kExitDone;
  }
  if (!made.moves.empty()) {
    if (flags.no_wait)
      return base::fail(Code::usage,
                        "cannot use --no-wait: splitter must move replicas first: " + to_string(made.moves));
    TRY(moved(cluster, made.table, made.moved, made.servers, flags,
              "the merge has not started: run the same command again to continue"));
    TRY_ASSIGN(made, make_merge(cluster, flags));
    if (!made.moves.empty())
      return base::fail(Code::conflict, "another operation moved the replicas; retry to make the remaining moves: " +
                                            to_string(made.moves));
  }
  return begin(cluster, flags, planned(made));
}

base::Result<int> apply(const daemon::GlobalFlags& global, const SplitFlags& flags) {
  TRY_ASSIGN(const auto text, daemon::read_text(flags.file, client::kPlanFileBytesMax));
  const auto in_file = [&](base::Error error) { return std::move(error).wrap(flags.file); };
  TRY_ASSIGN(const auto file, client::PlanFile::parse(text).transform_error(in_file));
  const auto made = client::parse_plan(file.text).transform_error(in_file);
  if (!made) return base::fail(made.error());
  TRY(file.check_summary(about(*made)).transform_error(in_file));
  Cluster cluster(global);
  TRY(cluster.connect());
  TRY_ASSIGN(const auto map, groups(cluster).primary(made->table));
  if (map->table != made->table_uuid)
    return base::fail(Code::conflict, "the plan is for a different table named " + made->table + "; make a new plan");
  const auto* parent = map->find(made->split.partition);
  if (map->txnid != made->base || parent == nullptr)
    return base::fail(Code::conflict,
                      "the partition map of " + made->table + " has changed since the plan was made (transaction " +
                          to_string(map->txnseq) + ", not " + to_string(made->base_txnseq) + "); make a new plan");
  TRY(check_servers(cluster, *map, *parent, made->split));
  if (flags.dry_run) {
    daemon::print_object(global.format, about(*made));
    return daemon::kExitDone;
  }
  return begin(cluster, flags, planned(*made, true));
}

base::Result<int> status(const daemon::GlobalFlags& global, const std::string& table) {
  Cluster cluster(global);
  TRY(cluster.connect());
  std::vector<std::string> tables{table};
  if (table.empty()) {
    TRY_ASSIGN(tables, cluster.tables());
  }
  daemon::Printer out(global.format, {"attempt", "table", "partition", "point", "phase", "since", "driver", "waits_for",
                                      "what", "neighbour"});
  for (const auto& name : tables) {
    auto map = cluster.map(name);
    if (!map && table.empty() && map.error().code == Code::no_such_table) continue;
    if (!map) return base::fail(std::move(map).error());
    TRY_ASSIGN(const auto directory, cluster.distribution(name));
    TRY_ASSIGN(const auto world, client::read_world(cluster.coord(), cluster.layout(), directory, [&] { return map; }));
    for (const auto& p : (*map)->partitions) {
      if (!p.split && !(p.merge && p.merge->low == p.id)) continue;
      const auto attempt = p.split ? p.split->attempt : p.merge->attempt;
      const auto going = (*map)->replication == model::Replication::quorum ? where_cuts_stand(p, attempt, world)
                                                                           : where_it_stands(p, world);
      const auto task = cluster.coord().get(cluster.layout().op_task(attempt));
      const auto driver = task ? coord::parse_task(task->value) : base::Result<coord::Task>(base::fail(task.error()));
      out.row({to_string(attempt), name, to_string(p.id),
               p.split ? Cell(daemon::Bytes{p.split->point}) : Cell(daemon::Missing{}), going.phase,
               p.split ? p.split->since.value : p.merge->since.value,
               driver ? Cell(driver->driver) : Cell(daemon::Missing{}),
               going.waits_for.empty() ? Cell(daemon::Missing{}) : Cell(going.waits_for), p.split ? "split" : "merge",
               p.merge ? Cell(to_string(p.merge->high)) : Cell(daemon::Missing{})});
    }
  }
  out.flush();
  return daemon::kExitDone;
}

base::Result<int> follow(const daemon::GlobalFlags& global, const AttemptFlags& flags, bool drives, bool aborts) {
  TRY_ASSIGN(const auto attempt, parse_attempt(flags.attempt));
  Cluster cluster(global);
  TRY(cluster.connect());
  TRY_ASSIGN(const auto found, find_attempt(cluster, attempt, flags.table));
  Members members{{"table", found.table}, {"attempt", to_string(attempt)}};
  const std::string what(found.aborted ? "operation" : proto::op_name(found.kind));  // an abort records no kind
  if (aborts && found.ended)
    return base::fail(Code::conflict, "the " + what + " is finished and can no longer be aborted");
  const auto tell = [&](const Driven& driven) -> base::Result<int> {
    TRY_ASSIGN(const auto all, await_group(cluster, found.table, attempt, driven, flags.timeout, flags.progress));
    return report(global, std::move(members), all, to_string(attempt), what);
  };
  if (found.ended) return tell({DriveEnd::done, "", 0});
  if (found.aborted && !aborts) return tell({DriveEnd::aborted, past_abort_reason(cluster, found.table), 0});
  Driven driven{DriveEnd::aborted, "", 0};
  if (!found.aborted) {
    TRY_ASSIGN(driven,
               drive(cluster, found.table, found.kind, attempt, {drives, aborts, flags.progress, flags.timeout}));
  }
  if (!aborts) return tell(driven);
  if (driven.end == DriveEnd::done)
    return base::fail(Code::conflict, "the " + what + " was finished before it could be aborted");
  if (driven.end != DriveEnd::aborted) return tell(driven);
  members.emplace_back("outcome", std::string("aborted"));
  members.emplace_back("seconds", driven.seconds);
  daemon::print_object(global.format, members);
  return daemon::kExitDone;
}

}  // namespace cantle::splitter

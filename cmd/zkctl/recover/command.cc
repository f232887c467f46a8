// A recovery is a series of rounds. Each reads the cluster, asks plan.h for the next step of every partition and
// performs it; a dry run is one round that performs nothing. A table that fails does not hold up the others.
#include "cmd/zkctl/recover/command.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include <utility>
#include "cmd/zkctl/group.h"
#include "cmd/zkctl/hosts/liveness.h"
#include "cmd/zkctl/quorum.h"
#include "cmd/zkctl/recover/copies.h"
#include "cmd/zkctl/recover/map_servers.h"
#include "cmd/zkctl/recover/plan.h"
#include "cmd/zkctl/recover/redis_keys.h"
#include "cmd/zkctl/ruling.h"
#include "cmd/zkctl/stale.h"
#include "cmd/zkctl/tool.h"
#include "cmd/zkctl/verbs.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/coord/watch_history.h"
#include "lib/control/model/md_restore.h"
#include "lib/control/route/goals.h"

namespace cantle::recovery {
namespace {

using base::Code;
using model::ServerId;
using zkctl::join;
using MapPtr = client::MdClient::MapPtr;

// Survey: what the running servers report about their replicas. Each server is asked at most once per survey.
class Survey {
 public:
  Survey(zkctl::Tool& tool, const Servers& servers) : tool_(tool), servers_(servers) {}

  // Fails if the server of a replica is registered but does not answer.
  base::Result<Observed> observe(const model::Metadata& map, const model::Partition& partition);

 private:
  struct Report {
    std::set<model::AssignmentId> stored;
    std::set<model::PartitionId> rebuilding, leading;
  };
  const base::Result<Report>& report_of(const model::ServerId& server);

  zkctl::Tool& tool_;
  const Servers& servers_;
  std::map<model::ServerId, base::Result<Report>> reports_;
};

constexpr base::Duration kSurveyTimeout = std::chrono::seconds(10);

const base::Result<Survey::Report>& Survey::report_of(const model::ServerId& server) {
  if (const auto known = reports_.find(server); known != reports_.end()) return known->second;
  auto status = tool_.status_of(server, "", kSurveyTimeout);
  if (!status) return reports_.emplace(server, base::fail(std::move(status).error().wrap(server.name))).first->second;
  Report report;
  for (const auto& table : status->tables)
    for (const auto& p : table.partitions) {
      if (p.state != "creating") report.stored.insert(p.assignment);
      if (p.role == "leader" && p.state == "serving") report.leading.insert(p.id);
    }
  for (const auto& problem : status->problems)
    if (problem.kind == "rebuilding") report.rebuilding.insert(problem.partition);
  return reports_.emplace(server, std::move(report)).first->second;
}

base::Result<Observed> Survey::observe(const model::Metadata& map, const model::Partition& partition) {
  Observed observed;
  const bool quorum = map.replication == model::Replication::quorum;
  const bool affected = !lost_servers(partition, servers_).empty();
  if (!quorum && !affected) return observed;
  bool led = false;
  for (const auto& a : partition.assignments) {
    if (!servers_.up(a.server)) continue;
    const auto& report = report_of(a.server);
    if (!report && affected) return base::fail(report.error());
    if (!report) continue;
    if (report->stored.contains(a.id)) observed.stored.insert(a.id);
    if (report->rebuilding.contains(partition.id)) observed.rebuilding.insert(a.id);
    led |= report->leading.contains(partition.id);
  }
  if (!quorum || (led && !affected)) return observed;
  auto ruling = zkctl::read_ruling(tool_.session(), tool_.at(), coord::table_directory(map.name), partition.region);
  if (!ruling.government) return base::fail(base::Code::unavailable, "cannot read the leader record: " + ruling.damage);
  observed.government = std::move(*ruling.government);
  const auto& voters = observed.government.voters;
  const size_t up = std::ranges::count_if(voters, [&](const auto& voter) { return servers_.up(voter.server); });
  if (led && up >= model::majority(voters.size())) return observed;
  TRY_ASSIGN(observed.logs, zkctl::read_logs(tool_, map, partition));
  observed.government = observed.logs->government;
  return observed;
}

constexpr base::Duration kRecoveryRequest = std::chrono::seconds(15);
constexpr base::Duration kElectionWait = std::chrono::seconds(5);
constexpr std::array kActionNames = {"none", "wait", "blocked", "copy", "force", "empty"};
constexpr std::array kLossNames = {"none", "level-one", "possible", "certain", "all"};

// One line of the report: a partition, or without a region the table's map.
struct Finding {
  std::string table;
  std::optional<model::Region> region;
  std::string keys;
  std::vector<ServerId> lost;
  Step step;

  std::string name() const { return table + (region ? ", region " + to_string(*region) : ", map"); }
  bool changes() const { return step.action >= Action::copy; }
  bool rolls_back() const { return step.leader_record || (step.action >= Action::force && step.loss != Loss::none); }
};

class Recovery {
 public:
  Recovery(zkctl::Tool& tool, client::Rebalancer& cluster, const RecoverFlags& flags)
      : tool_(tool), cluster_(cluster), flags_(flags) {}

  base::Result<int> run() {
    TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags_.timeout));
    const auto deadline = tool_.loop().refresh_now() + timeout;
    TRY(choose_lost(timeout));
    TRY(first_round(deadline));
    const bool work = print_findings();
    if (breaks_transactions_) std::fprintf(stderr, "%s\n", kPartialTransactions);
    if (std::ranges::any_of(findings_, &Finding::rolls_back)) warn_about_copies(tool_);
    if (!flags_.accept_loss) {
      report_obstacles();
      if (work)
        std::fprintf(stderr, "nothing was changed; to proceed, run zkctl recover%s --accept-loss\n",
                     lost_.empty() ? "" : (" --lost " + join(lost_)).c_str());
      return work ? daemon::kExitFindings : daemon::kExitDone;
    }
    for (const auto& id : lost_) TRY(zkctl::mark_dead(tool_, id));
    apply_ = true;
    const auto recovered = cluster_.wait_until([&] { return advance(); }, deadline, flags_.progress);
    for (const auto& [name, map] : rolled_back_) zkctl::mark_redis_unchecked(tool_, map);
    TRY(recovered.transform_error([](base::Error e) {
      if (e.code == Code::cancelled) e.text += "; run this command again to finish the recovery";
      return e;
    }));
    return report_obstacles() ? daemon::kExitFindings : daemon::kExitDone;
  }

 private:
  // Decided once: a server that goes down during the recovery is waited for.
  base::Status choose_lost(base::Duration timeout) {
    TRY_ASSIGN(const auto named, zkctl::parse_servers(flags_.lost));
    TRY(zkctl::await_liveness(tool_, named, timeout));
    TRY_ASSIGN(nodes_, tool_.nodes());
    TRY_ASSIGN(const auto stale, zkctl::stale_nodes(tool_, nodes_));
    for (const auto& id : named) {
      if (!nodes_.contains(id))
        return base::fail(Code::not_found, "unknown server " + id.name + "; see zkctl node list");
      if (nodes_[id].live())
        return base::fail(Code::conflict, id.name + " is still registered as live; stop it, or leave it out of --lost");
    }
    for (const auto& [id, node] : nodes_) {
      if (!node.info && !node.live()) continue;
      const bool marked = node.dead() && !node.info->timed_out;
      const bool lost = std::ranges::count(named, id) != 0 || (!stale.contains(id) && (named.empty() || marked));
      if (lost && !node.live())
        lost_.push_back(id);
      else
        servers_.expected.insert(id);
    }
    return base::ok();
  }

  base::Status read_servers() {
    TRY_ASSIGN(nodes_, tool_.nodes());
    TRY_ASSIGN(const auto list, cluster_.servers());
    servers_.live.clear();
    servers_.spares.clear();
    for (const auto& [id, node] : nodes_)
      if (node.live()) servers_.live.insert(id);
    servers_.expected.insert(servers_.live.begin(), servers_.live.end());
    for (auto s : list) {
      servers_.racks[s.id] = s.rack;
      servers_.hosts[s.id] = s.host;
      s.reserve = false;
      if (s.receives_if_needed()) servers_.spares.push_back({s.id, s.rack, s.weight, 0, 0, s.host, s.verdict.slow});
    }
    return base::ok();
  }

  std::vector<ServerId> running(coord::Role role) const {
    std::vector<ServerId> list;
    for (const auto& [id, node] : nodes_)
      if (node.live() && node.active->role == role) list.push_back(id);
    return list;
  }

  void note_failure(Finding finding, const base::Error& error) {
    const int status = daemon::exit_status(error);
    const bool passes = status == daemon::kExitTemporary || status == daemon::kExitUnavailable ||
                        error.code == Code::conflict || error.code == Code::outcome_unknown;
    finding.step = {passes ? Action::wait : Action::blocked, error.text};
    findings_.push_back(std::move(finding));
  }

  base::Status round() {
    findings_.clear();
    TRY(read_servers());
    TRY_ASSIGN(auto tables, tool_.tables());
    std::erase_if(tables, [](const auto& t) { return !t.config || t.config->dropped; });
    std::ranges::sort(tables, {}, zkctl::member_of);  // each primary before its secondaries
    route::Maps maps;
    for (const auto& table : tables) {
      auto map = recover_map(table);
      if (map)
        maps.push_back(std::move(*map));
      else if (map.error().code != Code::no_such_table)
        note_failure({table.name, {}, "", lost_among(table.config->metadata_servers), {}}, map.error());
    }
    for (auto& spare : servers_.spares)
      for (const auto& map : maps) spare.assignments += route::partitions_on(*map, spare.id);
    Survey survey(tool_, servers_);
    for (auto& map : maps) {
      const size_t first = findings_.size();
      if (!recover_partitions(*map, route::primary_of(*map, maps), survey) && apply_) release_ended(*map);
      if (!apply_ || first == findings_.size()) continue;
      TRY_ASSIGN(map, cluster_.map(map->name));  // its secondaries follow the new goals
    }
    return base::ok();
  }

  // A healthy partition has no leader for a moment during a transfer, which is no reason to suggest a recovery.
  base::Status first_round(base::Instant deadline) {
    const auto until = std::min(deadline, tool_.loop().refresh_now() + kElectionWait);
    const auto transient = [](const Finding& f) { return f.step.action == Action::wait && !f.step.copying; };
    TRY(round());
    while (std::ranges::any_of(findings_, transient) && std::ranges::none_of(findings_, &Finding::changes) &&
           tool_.loop().refresh_now() < until) {
      tool_.loop().run_for(std::chrono::milliseconds(100), [] { return false; });
      TRY(round());
    }
    return base::ok();
  }

  std::vector<ServerId> lost_among(std::vector<ServerId> list) const {
    std::erase_if(list, [&](const ServerId& id) { return !servers_.lost(id); });
    return list;
  }

  // Replaces the table's lost metadata servers, and returns its map.
  base::Result<MapPtr> recover_map(const zkctl::TableEntry& table) {
    const auto& members = table.config->metadata_servers;
    const auto lost = lost_among(members);
    std::vector<ServerId> holders, spares;
    for (const auto& id : running(coord::Role::mdserver)) {
      if (model::is_member(*table.config, id))
        holders.push_back(id);
      else if (spares.size() < lost.size())
        spares.push_back(id);
    }
    if (2 * (holders.size() + spares.size()) <= members.size() - lost.size() + spares.size())
      return base::fail(Code::not_found, "too few of its metadata servers (" + join(members) +
                                             ") are running; start them, or start a new one and add these to --lost");
    if (lost.empty()) return cluster_.map(table.name);
    const auto current = [&](const ServerId& id) { return has_current_map(tool_, id, *table.config); };
    std::string copy;
    if (std::ranges::none_of(holders, current)) {
      TRY_ASSIGN(copy, map_from_partition_servers(tool_, table, running(coord::Role::partd)));
    }
    holders.insert(holders.end(), spares.begin(), spares.end());
    Step step{Action::copy, "the map will be on " + join(holders)};
    if (!copy.empty()) step.note += ", restored from a partition server";
    if (spares.size() < lost.size()) step.note += "; add more servers with zkctl md join";
    if (apply_) TRY(replace_map_servers(table.name, lost, spares, copy, holders));
    findings_.push_back({table.name, {}, "", lost, std::move(step)});
    if (apply_ || copy.empty()) return cluster_.map(table.name);
    return wire::decode_whole_map(copy).transform([](const wire::MetadataFile& file) { return file.map; });
  }

  base::Status replace_map_servers(const std::string& table, const std::vector<ServerId>& lost,
                                   const std::vector<ServerId>& spares, const std::string& copy,
                                   const std::vector<ServerId>& holders) {
    if (!copy.empty())
      for (const auto& id : holders) TRY(rpc::ask(tool_, id, kRpc.md_restore, {table, copy}, kRecoveryRequest));
    for (const auto& id : spares) TRY(rpc::ask(tool_, id, kRpc.md_join, {table}, kRecoveryRequest));
    TRY(remove_map_servers(tool_, table, lost));
    return base::ok();
  }

  // True if a partition needs anything.
  bool recover_partitions(const model::Metadata& map, const model::Metadata* primary, Survey& survey) {
    std::vector<Finding> found;
    for (const auto& p : map.partitions) {
      Finding finding{map.name, p.region, to_string(p.interval), lost_servers(p, servers_), {}};
      auto observed = survey.observe(map, p);
      if (!observed) {
        note_failure(std::move(finding), observed.error());
        continue;
      }
      if (apply_ && primary != nullptr) observed->group_goal = route::target_servers(*primary->find(p.interval.begin));
      finding.step = next_step(map, p, *observed, servers_, tool_.random());
      if (finding.step.action == Action::none && observed->logs && !serving(*observed->logs))
        finding.step = {Action::wait, "a leader is being elected"};
      breaks_transactions_ |= map.replication == model::Replication::quorum && finding.step.action >= Action::force;
      if (finding.step.action != Action::none || finding.step.missing != 0) found.push_back(std::move(finding));
    }
    const bool busy = std::ranges::any_of(found, [](const Finding& f) { return f.step.action != Action::none; });
    if (apply_) {
      const auto timeline = record_rollback(map, found);
      if (!timeline) {
        note_failure({map.name, {}, "", {}, {}}, timeline.error());
        return true;
      }
      perform(found, *timeline);
    }
    findings_.insert(findings_.end(), found.begin(), found.end());
    return busy;
  }

  // Returns the timeline on which the steps continue. Each round that can lose writes starts its own, because the
  // lost servers may have taken writes on the timeline of an interrupted one.
  base::Result<model::Timeline> record_rollback(const model::Metadata& map, const std::vector<Finding>& found) {
    if (std::ranges::none_of(found, &Finding::rolls_back)) return timeline_of(map);
    rolled_back_.try_emplace(map.name, map);
    if (map.replication == model::Replication::push) TRY(end_push_watches(map));
    model::Epoch highest;
    for (const auto& f : found)
      if (const auto& plan = f.step.leader_record) highest = std::max(highest, plan->epoch);
    return zkctl::start_recovery_timeline(tool_, map, highest);
  }

  // For the push cursors of older releases, which have no timeline.
  base::Status end_push_watches(const model::Metadata& map) {
    const auto add = [table = map.table, now_ms = tool_.loop().wall_ms()](coord::WatchHistory& history) {
      history.add_rollback(table, now_ms);
    };
    TRY(client::wait_for<coord::WatchHistory>(tool_.loop(), kRecoveryRequest, [&](auto done) {
      coord::update_watch_history(tool_.session().session(), tool_.at(), add, done);
    }));
    return base::ok();
  }

  static bool serving(const proto::RecoveryView& logs) {
    return std::ranges::count(logs.copies, "leader", &model::CopyReport::state) != 0;
  }

  // One transaction for many partitions. A refused one is halved, so that a conflict costs only its own partition.
  void perform(std::span<Finding> found, model::Timeline timeline) {
    std::vector<model::Operation> operations;
    for (const auto& f : found) operations.insert(operations.end(), f.step.operations.begin(), f.step.operations.end());
    base::Status status = base::ok();
    if (operations.size() > model::kOperationsMax)
      status = base::fail(Code::invalid, "too many operations for one transaction");
    else if (!operations.empty())
      status =
          cluster_.commit(found.front().table, std::move(operations)).transform([](auto) { return base::Nothing{}; });
    if (!status && found.size() > 1 &&
        (status.error().code == Code::conflict || status.error().code == Code::invalid)) {
      perform(found.first(found.size() / 2), timeline);
      return perform(found.subspan(found.size() / 2), timeline);
    }
    for (auto& f : found) {
      const auto done =
          f.step.leader_record ? zkctl::apply_recovery_plan(tool_, *f.step.leader_record, timeline) : status;
      if (done || !f.changes()) continue;
      note_failure(f, done.error());
      f.step = {};
    }
  }

  // Retired partitions otherwise stay in the map until the lost servers have seen them end.
  void release_ended(const model::Metadata& map) {
    std::set<ServerId> lost;
    for (const auto& e : map.ended)
      for (const auto& a : e.parent_assignments)
        if (servers_.lost(a.server) && route::partitions_on(map, a.server) == 0) lost.insert(a.server);
    for (const auto& id : lost)
      if (const auto done = cluster_.commit(map.name, {model::ops::RemoveDead{id}}); !done)
        note_failure({map.name, {}, "", {id}, {}}, done.error());
  }

  // Performs a round, and returns what is left.
  base::Result<std::string> advance() {
    TRY(round());
    std::vector<const Finding*> left;
    for (const auto& f : findings_)
      if (f.changes() || (f.step.action == Action::wait && !(f.step.copying && flags_.no_wait))) left.push_back(&f);
    if (left.empty()) return "";
    return std::to_string(left.size()) + " left to recover (" + left.front()->name() + ": " +
           base::printable(left.front()->step.note) + ")";
  }

  // True if there is anything to do.
  bool print_findings() const {
    daemon::Printer out(tool_.format(), {"table", "region", "keys", "lost", "action", "loss", "note"});
    bool any = false;
    for (const auto& f : findings_) {
      if (f.step.action == Action::none) continue;
      any = true;
      out.row({f.table, f.region ? daemon::Cell(f.region->value) : daemon::Cell(daemon::Missing{}), f.keys,
               join(f.lost), kActionNames.at(static_cast<size_t>(f.step.action)),
               kLossNames.at(static_cast<size_t>(f.step.loss)), f.step.note});
    }
    return any;
  }

  // True if something could not be recovered.
  bool report_obstacles() const {
    std::map<std::string, size_t> missing;
    bool blocked = false;
    for (const auto& f : findings_) {
      if (f.step.missing != 0) missing[f.table] += f.step.missing;
      if (f.step.action != Action::blocked || !apply_) continue;
      blocked = true;
      std::fprintf(stderr, "not recovered: %s: %s\n", f.name().c_str(), base::printable(f.step.note).c_str());
    }
    for (const auto& [table, count] : missing)
      std::fprintf(stderr, "table %s: no spare server for %zu replicas; add servers and run zkctl recover again\n",
                   table.c_str(), count);
    return blocked;
  }

  zkctl::Tool& tool_;
  client::Rebalancer& cluster_;
  const RecoverFlags& flags_;
  bool apply_ = false, breaks_transactions_ = false;
  std::map<ServerId, zkctl::NodeEntry> nodes_;
  std::vector<ServerId> lost_;
  Servers servers_;
  std::map<std::string, model::Metadata> rolled_back_;
  std::vector<Finding> findings_;  // of the last round
};

}  // namespace

base::Result<int> run_recover(zkctl::Tool& tool, const RecoverFlags& flags) {
  TRY_ASSIGN(const auto cluster, tool.open<client::Rebalancer>());
  return Recovery(tool, *cluster, flags).run();
}

void add_recover_verb(cli::App& app, zkctl::Verbs& verbs, RecoverFlags& f) {
  auto* sub = verbs.add(&app, "recover", "Recover all tables and partition maps after servers were permanently lost", f,
                        run_recover);
  sub->add_option("--lost", f.lost, "Servers that are lost, besides those marked dead; default: all that are down");
  auto* accept = sub->add_flag("--accept-loss", f.accept_loss, "Recover, and confirm the loss shown by the dry run");
  sub->add_flag("--dry-run", f.dry_run, "Report what may be lost and change nothing (the default)")->excludes(accept);
  sub->add_flag("--no-wait,--detach", f.no_wait, "Return once the tables take writes; the replicas are copied later")
      ->needs(accept);
  sub->add_flag("--progress", f.progress, "Show progress even if stderr is not a terminal");
  zkctl::add_timeout(sub, f.timeout);
  sub->footer("example: zkctl recover\nexample: zkctl recover --lost p2,p3 --accept-loss");
}

}  // namespace cantle::recovery

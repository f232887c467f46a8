// quorum show and recover: a partition of a quorum table, how far each of its replicas goes, and how it goes on when a
// majority of them is gone for good. What may be done, and what is lost by it, is decided in proto/quorum/quorum_recovery.h.
//
// Applying a plan is one multi: the government is swapped at the version that the plan names, and a note of the plan is
// put beside it, by which a second run knows that the first one did it. Before it only the timeline changes, behind it
// there is nothing left to do but to wait until a leader serves.
#include "cmd/zkctl/quorum.h"

#include <algorithm>
#include <iostream>

#include "cmd/zkctl/recover/copies.h"
#include "cmd/zkctl/recover/logic/quorum_recovery.h"
#include "cmd/zkctl/recover/plan.h"
#include "cmd/zkctl/recover/redis_keys.h"
#include "cmd/zkctl/ruling.h"
#include "cmd/zkctl/verbs.h"
#include "lib/common/base/printable.h"
#include "lib/control/cluster/plan_file.h"
#include "lib/control/cluster/op_driver.h"
#include "lib/control/cluster/timelines.h"
#include "lib/control/coord/recovery_text.h"
#include "lib/control/coord/ring.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/text_input.h"
#include "lib/control/model/partition_name.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {

using base::Code;
using base::fail;
using model::ServerId;

namespace {

constexpr base::Duration kLookEvery = std::chrono::milliseconds(100);
constexpr base::Duration kTimelineTimeout = std::chrono::seconds(15);

base::Result<std::string> read_text(const std::string& path, size_t most) {
  auto text = daemon::read_text(path, most);
  if (!text && text.error().code == Code::not_found) text.error().code = Code::io_error;  // exit status 1
  return text;
}

// The partition's id, #REGION, or a key in it, as explain has it.
base::Result<const model::Partition*> find_partition(const model::Metadata& map, const std::string& word) {
  if (map.dropped) return fail(Code::no_such_table, "table " + map.name + " was dropped");
  if (map.replication != model::Replication::quorum)
    return fail(Code::invalid, "this command requires a quorum table; " + map.name + " is a push table");
  if (word.starts_with('#') && !model::parse_region_number(word))
    return fail(Code::not_found, "table " + map.name + " has no region " + word);
  TRY_ASSIGN(const auto named, model::resolve_partition_name(map, word, model::PartitionShorthand::key));
  if (!named.hint.empty())
    std::cerr << "zkctl: hint: " << base::excerpt(word) << " is read as a key; " << named.hint << "\n";
  return named.partition;
}

// Everything that is seen of a partition now.
struct Seen {
  proto::RecoveryView view;
  std::string distribution;
  std::map<ServerId, std::string> away;  // why it did not answer
  std::optional<model::Recovered> recovered;
  int32_t recovered_version = coord::kAnyVersion;
};

base::Status see_government(Tool& tool, Seen& seen) {
  TRY(tool.session().sync(tool.at().root()));
  const auto& region = seen.view.region;
  TRY_ASSIGN(const auto node, tool.session().get(tool.at().government(seen.distribution, region)));
  auto government = coord::parse_government(node.value);
  if (!government) return fail(std::move(government).error().wrap("reading the leader record (run zkctl fsck)"));
  seen.view.government = std::move(*government);
  seen.view.version = node.stat.version;
  const auto note = tool.session().get(tool.at().recovered(seen.distribution, region));
  if (!note && note.error().code != Code::not_found) return fail(note.error());
  if (!note) return base::ok();
  seen.recovered_version = note->stat.version;
  auto parsed = coord::parse_recovered(note->value);
  if (!parsed) return fail(std::move(parsed).error().wrap("reading the last recovery record (run zkctl fsck)"));
  seen.recovered = std::move(*parsed);
  return base::ok();
}

base::Status ask_server(Tool& tool, const ServerId& server, base::Duration timeout, Seen& seen) {
  const model::QuorumReportRequest request{seen.view.partition};
  auto reply = rpc::ask(tool, server, kRpc.quorum_report, request, timeout);
  if (!reply) {
    seen.view.silent.insert(server);
    seen.away[server] = "registered but not responding: " + reply.error().text;
    return base::ok();
  }
  if (reply->cluster != seen.view.cluster) return fail(Code::identity, server.name + " belongs to a different cluster");
  if (reply->copies.empty()) seen.away[server] = "running, but has no replica";
  for (auto& copy : reply->copies) seen.view.copies.push_back(std::move(copy));
  return base::ok();
}

base::Status ask_servers(Tool& tool, base::Duration timeout, Seen& seen) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  std::set<ServerId> servers;
  for (const auto* list : {&seen.view.government.voters, &seen.view.assigned})
    for (const auto& v : *list) servers.insert(v.server);
  for (const auto& server : servers) {
    const auto it = nodes.find(server);
    if (it != nodes.end() && it->second.live()) {
      TRY(ask_server(tool, server, timeout, seen));
    } else {
      seen.away[server] = it != nodes.end() && it->second.dead() ? "down, marked dead" : "down: not registered";
    }
  }
  return base::ok();
}

base::Status add_reports(const std::vector<std::string>& files, Seen& seen) {
  for (const auto& file : files) {
    TRY_ASSIGN(const auto text, read_text(file, coord::kReportsTextMax));
    auto reports = coord::parse_reports(text);
    if (!reports) return fail(std::move(reports).error().wrap(file));
    for (auto& r : *reports) {
      if (r.partition != seen.view.partition || r.table != seen.view.table_uuid) continue;
      // What a server says itself is newer than what once lay in its directory.
      const bool known = std::any_of(seen.view.copies.begin(), seen.view.copies.end(), [&](const model::CopyReport& c) {
        return c.assignment == r.assignment && c.state != "aside";
      });
      if (!known) seen.view.copies.push_back(std::move(r));
    }
  }
  return base::ok();
}

base::Result<Seen> see(Tool& tool, const model::Metadata& map, const model::Partition& p, base::Duration timeout) {
  Seen seen;
  TRY_ASSIGN(const auto format, tool.cluster());
  seen.view = proto::view_of(map, p);
  seen.view.cluster = format.cluster;
  seen.distribution = coord::table_directory(map.name);
  TRY(see_government(tool, seen));
  TRY(ask_servers(tool, timeout, seen));
  return seen;
}

base::Result<Seen> see(Tool& tool, const std::string& table, const std::string& partition,
                       const std::vector<std::string>& reports, base::Duration timeout) {
  TRY_ASSIGN(const auto map, tool.map(table, timeout));
  TRY_ASSIGN(const auto* p, find_partition(*map, partition));
  TRY_ASSIGN(auto seen, see(tool, *map, *p, timeout));
  TRY(add_reports(reports, seen));
  return seen;
}

// --- show ------------------------------------------------------------------------------------------

std::string place_text(const model::LogPoint& p) { return to_string(p.epoch) + "-" + to_string(p.lsn); }

std::string role_of(const proto::CopyState& c) { return c.voter ? "votes" : c.assigned ? "assigned" : "old tenure"; }

std::string standing(const proto::RecoveryState& state, const model::Government& government) {
  const auto count = std::to_string(government.voters.size());
  return std::to_string(state.able) + " of " + count + " voters are available; a majority is " +
         std::to_string(state.needed) +
         (state.majority()
              ? "."
              : ": no leader can be elected. If the other voters are permanently lost, run zkctl recover.");
}

std::string recovered_words(const model::Recovered& r) {
  return "Recovered with epoch " + to_string(r.epoch) + " by " + r.by + " at " + std::to_string(r.at_ms) +
         " ms, plan " + to_string(r.plan) + "; loss: " + std::string(coord::loss_name(r.loss.kind)) + ", after LSN " +
         to_string(r.loss.end.lsn) + ".";
}

void show_json(const Seen& seen, const proto::RecoveryState& state) {
  daemon::Json j;
  const auto& g = seen.view.government;
  j.object()
      .member("table", seen.view.table)
      .member("partition", to_string(seen.view.partition))
      .member("region", seen.view.region.value)
      .member("epoch", g.epoch.value)
      .member("government_version", seen.view.version)
      .member("leader", leader_of(g))
      .member("able", state.able)
      .member("needed", state.needed)
      .member("majority", state.majority());
  j.key("copies").array();
  for (const auto& c : state.copies)
    j.object()
        .member("server", c.report.server.name)
        .member("assignment", to_string(c.report.assignment))
        .member("state", c.report.state)
        .member("voter", c.voter)
        .member("assigned", c.assigned)
        .member("able", c.able)
        .member("best", c.best)
        .member("epoch", c.report.end.epoch.value)
        .member("lsn", c.report.end.lsn.value)
        .member("commit", c.report.commit.value)
        .member("promised", c.report.promised.value)
        .member("whole", c.report.whole)
        .end();
  j.end().texts("missing", state.missing, &ServerId::name).key("recovered");
  if (seen.recovered)
    j.object()
        .member("plan", to_string(seen.recovered->plan))
        .member("epoch", seen.recovered->epoch.value)
        .member("loss", coord::loss_name(seen.recovered->loss.kind))
        .member("lsn", seen.recovered->loss.end.lsn.value)
        .member("at_ms", seen.recovered->at_ms)
        .member("by", seen.recovered->by)
        .end();
  else
    j.null();
  daemon::print_line(j.end().str());
}

void show_table(Tool& tool, const Seen& seen, const proto::RecoveryState& state) {
  const bool people = tool.format() == daemon::Format::table;
  const auto& g = seen.view.government;
  if (people)
    daemon::print_line("partition " + to_string(seen.view.partition) + "  region " + to_string(seen.view.region) +
                       "  epoch " + to_string(g.epoch) + "  leader " + (leader_of(g).empty() ? "none" : leader_of(g)));
  {
    daemon::Printer out(tool.format(), {"server", "state", "counts", "log_end", "commit", "promised", "note"});
    for (const auto& c : state.copies)
      out.row({c.report.server.name, c.report.state, role_of(c), place_text(c.report.end), c.report.commit.value,
               c.report.promised.value,
               !c.report.whole ? "damaged"
               : c.best        ? "most up-to-date log"
                               : ""});
    for (const auto& server : state.missing) {
      const auto why = seen.away.find(server);
      out.row({server.name, "missing", "", daemon::Missing{}, daemon::Missing{}, daemon::Missing{},
               why == seen.away.end() ? "" : why->second});
    }
  }
  if (!people) return;
  daemon::print_line(standing(state, g));
  if (seen.recovered) daemon::print_line(recovered_words(*seen.recovered));
}

}  // namespace

base::Result<int> quorum_show(Tool& tool, const QuorumFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto seen, see(tool, flags.table, flags.partition, flags.reports, timeout));
  const auto state = proto::assess(seen.view);
  if (tool.format() == daemon::Format::json)
    show_json(seen, state);
  else
    show_table(tool, seen, state);
  return state.majority() ? daemon::kExitDone : daemon::kExitFindings;
}

// --- plan ------------------------------------------------------------------------------------------

base::Result<int> recover_plan(Tool& tool, const QuorumFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto stay, parse_servers(flags.stay));
  TRY_ASSIGN(const auto seen, see(tool, flags.table, flags.partition, flags.reports, timeout));
  TRY_ASSIGN(const auto plan, proto::plan_recovery(seen.view, stay, model::AttemptId::draw(tool.random())));
  const auto sentences = proto::in_words(plan);
  auto text = coord::recovery_plan_text(plan);
  if (tool.format() == daemon::Format::json) {
    daemon::Json j;
    j.object().member("plan", to_string(plan.id)).member("loss", coord::loss_name(plan.loss.kind));
    j.member("lsn", plan.loss.end.lsn.value).member("epoch", plan.epoch.value).texts("says", sentences);
    daemon::print_line(j.member("text", text).end().str());
    return daemon::kExitDone;
  }
  for (const auto& s : sentences) text += "# " + s + "\n";
  text += "# zkctl quorum recover apply FILE" +
          std::string(plan.loss.kind == model::LossKind::none ? "" : " --accept-loss") + "; this cannot be undone.";
  daemon::print_line(text);
  for (const auto& s : sentences) std::cerr << s << "\n";
  return daemon::kExitDone;
}

// --- apply -----------------------------------------------------------------------------------------

namespace {

base::Status swap_government(Tool& tool, const model::RecoveryPlan& plan, const Seen& seen) {
  const auto now_ms = static_cast<uint64_t>(tool.loop().wall_ms());
  const model::Recovered note{plan.id, plan.epoch, plan.voters, plan.loss, now_ms, client::this_process()};
  const auto path = tool.at().recovered(seen.distribution, plan.region);
  const auto text = coord::recovered_text(note);
  std::vector<coord::Op> ops;
  if (seen.recovered_version == coord::kAnyVersion)
    ops.emplace_back(coord::OpCreate{path, text});
  else
    ops.emplace_back(coord::OpSet{path, text, seen.recovered_version});
  ops.emplace_back(coord::OpSet{tool.at().government(seen.distribution, plan.region),
                                coord::government_text(proto::government_of(plan)), plan.version});
  ops.emplace_back(coord::OpCreate{tool.at().ring_prefix(seen.distribution), coord::ring_line(plan.region),
                                   coord::CreateMode::persistent_sequential});
  auto done = tool.session().settled_multi(std::move(ops), 0);
  if (done) return base::ok();
  auto error = std::move(done).error();
  if (error.code == Code::conflict || error.code == Code::exists || error.code == Code::not_found)
    return fail(Code::conflict,
                "the leader record has changed since the plan was made: make a new plan (the voters were not changed)");
  return fail(std::move(error));
}

// A surviving leader renews its epoch once when it sees the recovery's timeline. That does not invalidate the plan.
base::Status write_government(Tool& tool, model::RecoveryPlan plan, Seen seen, model::Timeline timeline) {
  plan.epoch = std::max(plan.epoch, first_epoch(timeline));
  auto swapped = swap_government(tool, plan, seen);
  if (swapped || swapped.error().code != Code::conflict) return swapped;
  TRY(see_government(tool, seen));
  const auto& current = seen.view.government;
  const bool renewed = seen.view.version == plan.version + 1 && is_before(plan.replaces, timeline) &&
                       is_on(current.epoch, timeline) && find_voter(plan.voters, current.leader) != nullptr;
  if (!renewed) return swapped;
  plan.version = seen.view.version;
  plan.epoch = current.epoch.next().next();  // a voter may have promised the next one
  return swap_government(tool, plan, seen);
}

// Behind the swap: until a leader of the new lineage serves.
base::Result<Seen> wait_for_leader(Tool& tool, const model::RecoveryPlan& plan, base::Duration timeout) {
  const auto until = tool.loop().refresh_now() + timeout;
  for (;;) {
    TRY_ASSIGN(auto seen, see(tool, plan.table, to_string(plan.partition), {}, std::chrono::seconds(3)));
    switch (proto::recovery_verdict(plan, seen.view.government, seen.view.copies)) {
      case proto::RecoveryVerdict::serving: return seen;
      case proto::RecoveryVerdict::elsewhere:
        return fail(Code::faulted,
                    "the leader's log does not continue from the position in the plan; see zkctl quorum show");
      case proto::RecoveryVerdict::waiting: break;
    }
    if (tool.loop().refresh_now() >= until || tool.interrupted())
      return fail(Code::no_quorum, "the leader record was written, but no leader is serving yet; see zkctl explain " +
                                       to_string(plan.partition) + ", or run this command again to keep waiting");
    tool.pause(kLookEvery);
  }
}

int print_recovered(Tool& tool, const model::RecoveryPlan& plan, const Seen& seen, bool before) {
  const auto leader = leader_of(seen.view.government);
  daemon::print_object(tool.format(), {{"plan", to_string(plan.id)},
                                       {"applied", before ? "before" : "now"},
                                       {"epoch", seen.view.government.epoch.value},
                                       {"leader", leader},
                                       {"voters", seen.view.government.voters.size()},
                                       {"loss", std::string(coord::loss_name(plan.loss.kind))}});
  if (!plan.gone.empty())
    std::cerr << "next: move the replicas of " << join(plan.gone, ", ")
              << " to other servers (zkctl recover); until then "
              << (plan.voters.size() == 1 ? "only one server has" : "too few servers have") << " this partition\n";
  return daemon::kExitDone;
}

}  // namespace

base::Result<proto::RecoveryView> read_logs(Tool& tool, const model::Metadata& map, const model::Partition& partition) {
  TRY_ASSIGN(auto seen, see(tool, map, partition, std::chrono::seconds(5)));
  return std::move(seen.view);
}

base::Result<model::Timeline> start_recovery_timeline(Tool& tool, const model::Metadata& map, model::Epoch highest) {
  TRY_ASSIGN(const auto timelines, tool.open<client::Timelines>(kTimelineTimeout));
  TRY_ASSIGN(const auto next, timelines->start(map, {highest.value}));
  return timeline_of(*next);
}

base::Status apply_recovery_plan(Tool& tool, const model::RecoveryPlan& plan, model::Timeline timeline) {
  Seen seen;
  seen.view.region = plan.region;
  seen.distribution = coord::table_directory(plan.table);
  TRY(see_government(tool, seen));
  return write_government(tool, plan, seen, timeline);
}

base::Result<int> recover_apply(Tool& tool, const RecoverApplyFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto text, read_text(flags.file, client::kPlanFileBytesMax));
  TRY_ASSIGN(const auto file, client::PlanFile::parse(text));
  TRY_ASSIGN(const auto plan, coord::parse_recovery_plan(file.text));
  TRY(file.check_summary({{"plan", to_string(plan.id)},
                          {"loss", coord::loss_name(plan.loss.kind)},
                          {"lsn", plan.loss.end.lsn.value},
                          {"epoch", plan.epoch.value}}));
  TRY_ASSIGN(const auto seen, see(tool, plan.table, to_string(plan.partition), {}, std::chrono::seconds(5)));
  if (seen.view.cluster != plan.cluster || seen.view.table_uuid != plan.table_uuid)
    return fail(Code::conflict, "the plan is for a different cluster or a dropped table");
  const bool before = seen.recovered && seen.recovered->plan == plan.id;
  if (!before) {
    TRY(proto::still_holds(plan, seen.view));
    for (const auto& s : proto::in_words(plan)) std::cerr << s << "\n";
    if (plan.loss.kind != model::LossKind::none) std::cerr << recovery::kPartialTransactions << "\n";
    if (plan.loss.kind != model::LossKind::none) recovery::warn_about_copies(tool);
    if (plan.loss.kind != model::LossKind::none && !flags.accept_loss)
      return fail(daemon::unsafe("the plan loses writes that other replicas acknowledged after LSN " +
                                     to_string(plan.loss.end.lsn) + " (" +
                                     std::string(coord::loss_name(plan.loss.kind)) + ")",
                                 "--accept-loss"));
    TRY_ASSIGN(const auto map, tool.map(plan.table, kTimelineTimeout));
    TRY_ASSIGN(const auto timeline, start_recovery_timeline(tool, *map, plan.epoch));
    TRY(write_government(tool, plan, seen, timeline));
  }
  TRY_ASSIGN(const auto now, wait_for_leader(tool, plan, timeout));
  if (plan.loss.kind != model::LossKind::none)
    if (const auto map = tool.map(plan.table, kTimelineTimeout)) mark_redis_unchecked(tool, **map);
  return print_recovered(tool, plan, now, before);
}

}  // namespace cantle::zkctl

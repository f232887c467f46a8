#include "cmd/routegen/commands.h"

#include <algorithm>
#include <cstdio>

#include "cmd/routegen/connection.h"
#include "cmd/routegen/plan_file.h"
#include "cmd/routegen/svg.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/text_input.h"
#include "lib/control/cluster/groups.h"

namespace cantle::routegen {
namespace {

using base::Code;

constexpr int kCancelTries = 5;

void note(const std::string& text) { std::fprintf(stderr, "%s\n", text.c_str()); }

daemon::Cell text_cell(const std::string& text) { return text.empty() ? daemon::Cell(daemon::Missing{}) : text; }

daemon::Bytes first_key(const model::Metadata& map, std::string begin) {
  if (model::dimensions(map.keyspace) != 0) return {model::describe_point_key(begin)};
  if (map.keyspace != model::Keyspace::hash) return {begin};
  begin.resize(std::max(begin.size(), sizeof(uint32_t)));
  return {base::to_hex(begin)};
}

daemon::Cell names_cell(daemon::Format format, const route::ServerIds& servers) {
  daemon::Json list;
  list.array();
  for (const auto& id : servers) list.text(id.name);
  return format == daemon::Format::json ? daemon::Cell(daemon::JsonValue{list.end().str()}) : text_cell(join(servers));
}

client::Groups groups(Connection& c) { return {c.session(), c.clients.md()}; }

// `measure`: replace options.background by the current one.
base::Result<Proposal> propose(Connection& c, const std::string& table, route::PlanOptions options, bool measure) {
  std::optional<route::ClusterLoad> load;
  if (measure) {
    TRY(c.cluster->map(table));
    TRY_ASSIGN(load, c.load());
  }
  TRY_ASSIGN(const auto map, groups(c).primary(table));
  if (load) options.background = load->background(map->table);
  if (options.replicas != 0) TRY(groups(c).check_replicas(*map, options.replicas));
  TRY_ASSIGN(auto servers, c.cluster->servers());
  TRY_ASSIGN(auto planned, route::plan_table(*map, std::move(servers), options));
  return Proposal{map, options, std::move(planned)};
}

// Connects, and returns the verified plan in flags.file or a new one for flags.table.
base::Result<Proposal> open_plan(Connection& c, const Flags& flags) {
  if (flags.file.empty()) {
    TRY(c.open());
    return propose(c, flags.table, {flags.replicas, flags.repair, flags.leaders}, true);
  }
  if (flags.replicas != 0 || flags.repair || flags.leaders)
    return base::fail(Code::usage,
                      "--replicas, --repair and --leaders cannot change a plan file; pass them to routegen plan");
  const auto in_file = [&](base::Error e) {
    return std::move(e).wrap(flags.file == "-" ? "standard input" : base::printable(flags.file));
  };
  auto text = daemon::read_text(flags.file, kPlanBytesMax);
  if (!text && model::validate_table_name(flags.file)) text.error().text += "; for a table, use --table " + flags.file;
  if (!text) return base::fail(text.error());
  TRY_ASSIGN(const auto header, parse_plan(*text).transform_error(in_file));
  TRY(c.open());
  TRY_ASSIGN(auto proposal, propose(c, header.table, header.options, false).transform_error(in_file));
  TRY(check_current(header, proposal).transform_error(in_file));
  return proposal;
}

// `diff` and `draw` take a table or a plan file in the same position.
Flags table_or_file(Flags flags) {
  if (!model::validate_table_name(flags.table)) flags.file = flags.table;
  return flags;
}

// Prints the plan's summary on stderr and returns the exit status of `plan`.
int summarize(const Proposal& p, daemon::Format format) {
  const auto& next = p.plan;
  const bool idle = next.changes.empty() && next.goals.goals.empty();
  const bool complete = next.blocked.empty() && next.deferred.empty();
  if (format != daemon::Format::json && idle)
    note(p.map->name + (complete && !p.options.repair_only ? ": balanced" : ": no moves"));
  else if (format != daemon::Format::json)
    note(p.map->name + ": " + std::to_string(next.moves) + " moves (minimum " + std::to_string(next.minimum) + "), " +
         std::to_string(next.leader_changes) + " leader changes" + (next.goals.goals.empty() ? ", in progress" : ""));
  if (const auto group = route::group_member(*p.map).group; !group.empty() && format != daemon::Format::json)
    note("this applies to each table of group " + group);
  if (!next.blocked.empty()) note("warning: " + next.blocked);
  if (!next.deferred.empty())
    note("warning: not balancing while " + next.deferred + "; restore it, or remove it with zkctl node remove");
  return !idle ? daemon::kExitFindings : complete ? daemon::kExitDone : daemon::kExitTemporary;
}

void print_loads(daemon::Format format, const route::TablePlan& next) {
  daemon::Printer out(
      format, {"server", "state", "rack", "weight", "replicas", "planned_replicas", "leaders", "planned_leaders"});
  for (const auto& s : next.servers)
    out.row({s.server.id.name, state_name(s.server), text_cell(s.server.rack), s.server.weight, s.replicas,
             s.planned_replicas, s.leaders, s.planned_leaders});
}

void print_changes(daemon::Format format, const route::TablePlan& next) {
  daemon::Printer out(format, {"region", "from", "to", "from_leader", "to_leader"});
  for (const auto& c : next.changes)
    out.row({c.region.value, names_cell(format, c.from), names_cell(format, c.to), text_cell(c.from_leader.name),
             text_cell(c.to_leader.name)});
}

base::Status follow(Connection& c, const std::string& table, base::Instant deadline, const Flags& flags) {
  if (flags.no_wait) return base::ok();
  return c.cluster->wait_until([&] { return c.cluster->remaining(table); }, deadline, flags.progress);
}

base::Result<base::Instant> deadline_of(Connection& c, const Flags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  return c.loop.refresh_now() + timeout;
}

// A transition also ends when someone cancels or replaces it.
base::Status check_reached(Connection& c, const Proposal& p) {
  TRY_ASSIGN(const auto map, c.cluster->map(p.map->name));
  for (const auto& change : p.plan.changes) {
    const auto* partition = map->partitions.get(change.region);
    if (partition == nullptr) continue;
    const auto now = model::settled_servers(*partition);
    if (!std::is_permutation(now.begin(), now.end(), change.to.begin(), change.to.end()))
      return base::fail(Code::conflict,
                        "the plan was cancelled or replaced by a newer one; see routegen diff " + map->name);
  }
  return base::ok();
}

// The active `routegen watch`; empty if there is none.
std::string watcher_name(Connection& c) {
  const auto node = c.session().get(c.clients.layout().task(kWatchTask));
  const auto task = coord::parse_task(node ? node->value : "");
  return task ? task->driver : "";
}

std::string elected_leader(Connection& c, const model::Metadata& map, model::Region region) {
  if (map.replication != model::Replication::quorum) return "";
  const auto node =
      c.session().get(c.clients.layout().government(coord::distribution(model::Keyspace::range, map.name), region));
  if (const auto government = coord::parse_government(node ? node->value : ""))
    for (const auto& voter : government->voters)
      if (voter.assignment == government->leader) return voter.server.name;
  return "";
}

base::Result<int> print_svg(const model::Metadata& map, const route::TablePlan& next, const Flags& flags) {
  const auto view = model::Box::parse(2, flags.box.empty() ? ":,:" : flags.box);
  if (!flags.box.empty() && model::dimensions(map.keyspace) != 2)
    return base::fail(Code::usage, "--box needs a table with keyspace space:2");
  if (!view) return base::fail(Code::usage, "--box: " + view.error().text);
  daemon::print_line(render_svg(map, next, &*view));
  return daemon::kExitDone;
}

}  // namespace

base::Result<int> plan(const daemon::GlobalFlags& global, const Flags& flags) {
  Connection c(global);
  TRY_ASSIGN(const auto proposal, open_plan(c, flags));
  daemon::print_line(plan_text(proposal, global.format == daemon::Format::json));
  return summarize(proposal, global.format);
}

base::Result<int> diff(const daemon::GlobalFlags& global, const Flags& flags) {
  Connection c(global);
  TRY_ASSIGN(const auto proposal, open_plan(c, table_or_file(flags)));
  (flags.moves ? print_changes : print_loads)(global.format, proposal.plan);
  return summarize(proposal, global.format);
}

base::Result<int> apply(const daemon::GlobalFlags& global, const Flags& flags) {
  if (flags.file.empty() == flags.table.empty()) return base::fail(Code::usage, "give either a plan file or --table");
  std::vector<model::Operation> operations;
  for (const auto& [option, value] : {std::pair{"move_rate", flags.rate}, {"move_copies", flags.copies}}) {
    if (value.empty()) continue;
    if (auto valid = model::validate_option(option, value); !valid) return base::fail(Code::usage, valid.error().text);
    operations.emplace_back(model::ops::SetOption{option, value});
  }
  Connection c(global);
  const auto began = c.loop.refresh_now();
  TRY_ASSIGN(const auto deadline, deadline_of(c, flags));
  TRY_ASSIGN(const auto p, open_plan(c, flags));
  const int planned = summarize(p, global.format);
  if (flags.dry_run) {
    print_loads(global.format, p.plan);
    return planned;
  }
  if (!p.plan.goals.goals.empty()) operations.emplace_back(p.plan.goals);
  // --table needs no base: a running transition commits all the time, but never changes the target.
  if (!operations.empty())
    TRY(c.cluster->commit(p.map->name, std::move(operations), flags.file.empty() ? model::TxnId{} : p.map->txnid));
  TRY(follow(c, p.map->name, deadline, flags));
  if (!flags.no_wait) TRY(check_reached(c, p));
  const bool complete = p.plan.blocked.empty() && p.plan.deferred.empty();
  const char* state = flags.no_wait && planned == daemon::kExitFindings ? "started" : "done";
  daemon::print_object(global.format,
                       {{"table", p.map->name},
                        {"state", complete ? state : "incomplete"},
                        {"moves", p.plan.moves},
                        {"seconds", static_cast<double>(base::to_ms(c.loop.refresh_now() - began)) / 1000}});
  return complete ? daemon::kExitDone : daemon::kExitTemporary;
}

base::Result<int> cancel(const daemon::GlobalFlags& global, const Flags& flags) {
  Connection c(global);
  TRY_ASSIGN(const auto deadline, deadline_of(c, flags));
  TRY(c.open());
  size_t cancelled = 0;
  for (int tries = 1;; ++tries) {
    TRY_ASSIGN(const auto map, groups(c).primary(flags.table));
    TRY_ASSIGN(const auto goals, route::cancel_goals(*map));
    cancelled = goals.goals.size();
    if (cancelled == 0) break;
    // The last try has no base, so that a fast transition cannot outrun it. It may undo a move that just finished.
    const auto done = c.cluster->commit(map->name, {goals}, tries < kCancelTries ? map->txnid : model::TxnId{});
    if (done) break;
    if (done.error().code != Code::conflict || tries == kCancelTries) return base::fail(done.error());
  }
  if (const auto who = watcher_name(c); !who.empty())
    note("warning: routegen watch is running (" + base::printable(who) + ") and may start these moves again");
  TRY(follow(c, flags.table, deadline, flags));
  daemon::print_object(global.format, {{"table", flags.table}, {"cancelled_partitions", cancelled}});
  return daemon::kExitDone;
}

base::Result<int> status(const daemon::GlobalFlags& global, const Flags& flags) {
  Connection c(global);
  TRY_ASSIGN(const auto deadline, deadline_of(c, flags));
  TRY(c.open());
  const auto read = [&] { return flags.table.empty() ? c.cluster->maps() : groups(c).with(flags.table); };
  TRY_ASSIGN(auto maps, read());
  if (flags.wait) {
    for (const auto& map : maps) TRY(follow(c, map->name, deadline, flags));
    TRY_ASSIGN(maps, read());
  }
  TRY_ASSIGN(const auto servers, c.cluster->servers());
  TRY_ASSIGN(const auto load, c.load());
  const auto who = watcher_name(c);
  daemon::Printer out(global.format,
                      {"table", "state", "partitions", "pending", "copies_left", "moving", "down", "watch"});
  for (const auto& map : maps) {
    auto left = client::countdown(*map, servers);
    const auto* primary = route::primary_of(*map, maps);
    if (primary != nullptr) left.partitions = route::partitions_behind(*primary, *map);
    route::ServerIds down;
    for (const auto& s : servers)
      if (!s.live && route::partitions_on(*map, s.id) > 0) down.push_back(s.id);
    const auto& planned = primary != nullptr ? *primary : *map;
    TRY_ASSIGN(const auto next, route::plan_table(planned, servers, {.background = load.background(planned.table)}));
    const char* state = next.changes.empty() ? "balanced" : "unbalanced";
    if (!down.empty() || !next.blocked.empty() || !next.deferred.empty()) state = "degraded";
    out.row({map->name, left.partitions > 0 ? "moving" : state, map->partitions.size(), left.partitions, left.copies,
             left.moving, names_cell(global.format, down), text_cell(who)});
  }
  return daemon::kExitDone;
}

base::Result<int> table(const daemon::GlobalFlags& global, const Flags& flags) {
  Connection c(global);
  TRY(c.open());
  TRY_ASSIGN(const auto map, c.cluster->map(flags.table));
  daemon::Printer out(global.format, {"region", "begin", "servers", "leader", "preferred_leader", "goal"});
  for (const auto& p : map->partitions)
    out.row({p.region.value, first_key(*map, p.interval.begin), names_cell(global.format, model::settled_servers(p)),
             text_cell(elected_leader(c, *map, p.region)), text_cell(p.preferred_leader.name),
             names_cell(global.format, route::in_transition(p) ? route::target_servers(p) : route::ServerIds{})});
  return daemon::kExitDone;
}

base::Result<int> draw(const daemon::GlobalFlags& global, const Flags& flags) {
  Connection c(global);
  if (const auto source = table_or_file(flags); !source.file.empty()) {
    TRY_ASSIGN(const auto proposal, open_plan(c, source));
    return print_svg(*proposal.map, proposal.plan, flags);
  }
  TRY(c.open());
  TRY_ASSIGN(const auto map, c.cluster->map(flags.table));
  TRY_ASSIGN(auto servers, c.cluster->servers());
  return print_svg(*map, route::stored_plan(*map, std::move(servers)), flags);
}

}  // namespace cantle::routegen

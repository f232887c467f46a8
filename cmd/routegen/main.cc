// routegen: plans replica placement and rebalances tables.
#include "cmd/routegen/commands.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/program.h"
#include "lib/common/model/map/operation.h"
#include "lib/control/route/topology.h"

namespace {

using namespace cantle;
using routegen::Flags;

constexpr uint32_t kSimulatedBucketsMax = 1U << 24, kSimulatedEventsMax = 1000000;
constexpr const char* kTableOrPlan = "Table name, or path of a plan file (- for standard input)";

template <class F>
cli::App* add_command(daemon::Program& app, const F& f, base::Result<int> (*run)(const daemon::GlobalFlags&, const F&),
                      const std::string& name, const char* summary, const char* example) {
  return app.add_command(name, summary, "example: routegen " + name + " " + example,
                         [&app, &f, run] { return run(app.flags(), f); });
}

void add_planning(cli::App* sub, Flags& f) {
  sub->add_option("--replicas", f.replicas, "Also change the replica count")
      ->check(cli::Range(1U, model::kReplicasMax));
  sub->add_flag("--repair", f.repair, "Move only the replicas of dead and draining servers");
  sub->add_flag("--leaders", f.leaders, "Store preferred leaders even if the table is balanced");
}

void add_waiting(cli::App* sub, Flags& f) {
  sub->add_option("--timeout", f.timeout, "Stop waiting after this time; the moves continue")->capture_default_str();
  sub->add_flag("--progress", f.progress, "Show progress even if standard error is not a terminal");
}

void add_table_commands(daemon::Program& app, Flags& f) {
  auto* sub = add_command(app, f, routegen::plan, "plan",
                          "Print a plan that balances a table; exit 2 if it has changes", "pkgs >plan.json");
  sub->add_option("table", f.table, "Table name")->required();
  add_planning(sub, f);

  sub = add_command(app, f, routegen::diff, "diff", "Show what a plan changes; exit 2 if it has changes",
                    "plan.json --moves");
  sub->add_option("source", f.table, kTableOrPlan)->required();
  sub->add_flag("--moves", f.moves, "List partitions instead of servers");
  add_planning(sub, f);

  sub = add_command(app, f, routegen::apply, "apply", "Commit a plan and wait for its moves; Ctrl-C detaches",
                    "plan.json");
  sub->add_option("file", f.file, "Plan file (- for standard input)");
  sub->add_option("--table", f.table, "Plan and apply in one step, without a file");
  add_planning(sub, f);
  sub->add_option("--rate", f.rate, "Set table option move_rate: bytes per second per sending server (0: unlimited)");
  sub->add_option("--copies", f.copies, "Set table option move_copies: concurrent copies");
  sub->add_flag("--dry-run", f.dry_run, "Check and show the plan without committing it");
  sub->add_flag("--no-wait,--detach", f.no_wait, "Return once the plan is committed");
  add_waiting(sub, f);

  sub = add_command(app, f, routegen::status, "status", "Show each table's balance and remaining moves", "pkgs --wait");
  sub->add_option("table", f.table, "Only this table");
  sub->add_flag("--wait", f.wait, "Wait until no moves remain");
  add_waiting(sub, f);

  sub = add_command(app, f, routegen::cancel, "cancel", "Stop a table's remaining moves; completed moves stay", "pkgs");
  sub->add_option("table", f.table, "Table name")->required();
  sub->add_flag("--no-wait,--detach", f.no_wait, "Return once the cancellation is committed");
  add_waiting(sub, f);

  add_command(app, f, routegen::table, "table", "Print the routing table: servers and leader of each partition", "pkgs")
      ->add_option("table", f.table, "Table name")
      ->required();
  auto* draw =
      add_command(app, f, routegen::draw, "draw", "Print an SVG picture of a table or a plan", "pkgs >pkgs.svg");
  draw->add_option("--box", f.box, "Area of a two-dimensional table to show (default: around its split points)");
  draw->add_option("source", f.table, kTableOrPlan)->required();
}

// Like the settings of the other daemons, these belong to the program, so that the configuration file can set them.
void add_watch(daemon::Program& app, routegen::WatchFlags& f) {
  add_command(app, f, routegen::watch, "watch", "Run as a daemon that repairs and balances all tables",
              "--level repair");
  const auto setting = [&](const char* name, std::string& value, const char* help) {
    return app.add_option(name, value, help)->capture_default_str()->group("Options of watch");
  };
  setting("--level", f.level, "What to do automatically")->check(cli::IsMember({"off", "repair", "steady", "lively"}));
  setting("--dead-timeout", f.dead_timeout, "Replace a server that has been down this long");
  setting("--hold-down", f.hold_down, "Use a replaced server again once it has been up this long");
  setting("--settle", f.settle, "Balance a table once it and the servers have been unchanged this long");
  setting("--interval", f.interval, "Time between checks (10ms to 30s)");
  metrics::add_flags(app, f.monitoring, "routegen");
}

void add_simulate(daemon::Program& app, routegen::SimulateFlags& f) {
  auto* sub = add_command(app, f, routegen::simulate, "simulate", "Run the planner on random events, without a cluster",
                          "--buckets 65536 --servers 1000 --kind arrival");
  sub->add_flag("--each", f.each, "Print one line per event instead of the summary");
  sub->always_capture_default();
  sub->add_option("--buckets", f.buckets, "Partitions")->check(cli::Range(1U, kSimulatedBucketsMax));
  sub->add_option("--servers", f.servers, "Servers at the start")->check(cli::Range(1U, uint32_t{route::kServersMax}));
  sub->add_option("--replicas", f.replicas, "Replicas per partition")->check(cli::Range(1U, model::kReplicasMax));
  sub->add_option("--racks", f.racks, "Racks (0: none)");
  sub->add_option("--placement", f.placement, "Placement policy")->check(cli::IsMember({"spread", "ring", "copysets"}));
  sub->add_option("--events", f.events, "Number of events")->check(cli::Range(1U, kSimulatedEventsMax));
  sub->add_option("--kind", f.kind, "Kind of event")->check(cli::IsMember({"mixed", "arrival", "departure", "weight"}));
  sub->add_option("--seed", f.seed, "Random seed");
}

void describe(cli::App& app) {
  daemon::set_common_uses(app, {{"See whether the tables are balanced", "routegen status"},
                                {"Preview the moves that would balance a table", "routegen diff orders --moves"},
                                {"Balance it, for example after adding a server", "routegen apply --table orders"},
                                {"Repair and balance all tables until stopped", "routegen watch"}});
  daemon::group_options(app, "Options of watch", "--metrics-listen --list-metrics");
}

}  // namespace

int main(int argc, char** argv) {
  daemon::GlobalFlags global;
  daemon::Program app("Plan replica placement and rebalance tables while they stay online.", global, "notice");
  daemon::add_admin_flags(app, global);
  Flags flags;
  routegen::WatchFlags watch;
  routegen::SimulateFlags simulate;
  add_table_commands(app, flags);
  add_watch(app, watch);
  add_simulate(app, simulate);

  describe(app);
  return app.run(argc, argv);
}

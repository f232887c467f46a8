// splitter: chooses split points; starts, follows, resumes and aborts splits and merges.
#include "cmd/splitter/auto_daemon.h"
#include "cmd/splitter/double_buckets.h"
#include "cmd/splitter/verbs.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/cli/escaped_keys.h"
#include "lib/common/daemon/program.h"

namespace {

using namespace cantle;
using namespace cantle::splitter;

void add_choice(cli::App* sub, SplitFlags& f) {
  sub->add_option("table", f.table, "Table")->required();
  sub->add_option("partition", f.partition,
                  "Partition: ID, '#REGION', key:KEY or point:X,Y; default: the one that contains --at");
  sub->add_option("--at", f.at,
                  "Key or point at which the high child begins; default: the median by bytes");
  sub->add_escaped_flag({"partition", "--at"});
  sub->add_option("--low", f.low, "Servers of the low child in slot order; default: the parent's")->delimiter(',');
  sub->add_option("--high", f.high, "Servers of the high child in slot order; default: the parent's")->delimiter(',');
  sub->add_option("--data-dir", f.data_dir, "Sample this local data directory instead of asking a server");
  sub->add_option("--index-dir", f.index_dir, "Index directory, if outside --data-dir");
}
void add_following(cli::App* sub, FollowFlags& f) {
  sub->add_flag("--dry-run", f.dry_run, "Print the plan without changing anything");
  sub->add_flag("--no-wait,--detach", f.no_wait, "Start the operation and exit; the metadata servers finish it");
  sub->add_flag("--progress", f.progress, "Print progress even if stderr is not a terminal");
  sub->add_option("--timeout", f.timeout, "Time limit (5s, 2m); default: none");
}
void add_attempt(daemon::Program& app, AttemptFlags& f, const std::string& name, const char* says) {
  auto* sub = app.add_command(name, says, "example: splitter " + name + " 3f2a9c0e51d84b7799aa3c1f0e6d5b42",
                              [&app, &f, name] { return follow(app.flags(), f, name != "wait", name == "abort"); });
  sub->add_option("attempt", f.attempt, "Operation ID (attempt), as printed by split, merge and status")->required();
  sub->add_option("--table", f.table, "Table to search; default: all tables");
  sub->add_option("--timeout", f.timeout, "Time limit (5s, 2m); default: none");
  sub->add_flag("--progress", f.progress, "Print progress even if stderr is not a terminal");
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Split a table at a key", "splitter split orders --at 2025"},
            {"Split partition 1 into halves of equal size", "splitter split orders '#1'"},
            {"Merge the partitions that contain two keys", "splitter merge orders key:2024 key:2025"},
            {"List the splits and merges in progress", "splitter status"},
            {"Split and merge by size and load until stopped", "splitter auto"}});
  daemon::group_options(app, "Options of auto", "--metrics-listen --list-metrics");
}

}  // namespace

int main(int argc, char** argv) {
  daemon::GlobalFlags global;
  daemon::Program app("Split or merge partitions while the table stays online.", global, "warn");
  daemon::add_admin_flags(app, global);
  SplitFlags f;
  MergeFlags m;
  AttemptFlags a;
  DoubleFlags d;
  AutoFlags automatic;
  std::string table;

  auto* split = app.add_command("split", "Split a partition, and wait until it is done",
                                "Ctrl-C detaches; the split continues.\n"
                                "example: splitter split packages --at libm\n"
                                "example: splitter split packages '#1' --high p4,p5,p6",
                                [&] { return splitter::split(global, f); });
  add_choice(split, f);
  add_following(split, f);
  auto* plan = app.add_command("plan", "Print a split plan for apply, and exit with status 2",
                               "example: splitter plan packages --at libm >FILE\nexample: splitter apply FILE",
                               [&] { return splitter::plan(global, f); });
  add_choice(plan, f);
  auto* apply =
      app.add_command("apply", "Run a planned split if the partition map is unchanged, and wait until it is done",
                      "example: splitter apply FILE", [&] { return splitter::apply(global, f); });
  apply->add_option("file", f.file, "Plan file, as text or JSON; - for stdin")->required();
  add_following(apply, f);
  auto* merge =
      app.add_command("merge", "Merge two adjacent partitions, and wait until it is done",
                      "Ctrl-C detaches; the merge continues.\nexample: splitter merge packages key:libc6 key:libm",
                      [&] { return splitter::merge(global, m); });
  merge->add_option("table", m.table, "Table")->required();
  merge->add_option("low", m.low, "First partition: ID, '#REGION', key:KEY or point:X,Y")
      ->required();
  merge->add_option("high", m.high, "Second partition; moved to the servers of the first if necessary")->required();
  merge->add_escaped_flag({"low", "high"});
  add_following(merge, m);
  auto* doubling = app.add_command("double", "Double the number of buckets of a hash table",
                                   "example: splitter double packages", [&] { return double_buckets(global, d); });
  doubling->add_option("table", d.table, "Table")->required();
  doubling->add_option("--buckets", d.buckets, "Keep doubling up to this count, a power of two")
      ->check(cli::PositiveNumber);
  doubling->add_flag("--dry-run", d.dry_run, "Print the number of splits and change nothing");
  doubling->add_flag("--progress", d.progress, "Show progress even if stderr is not a terminal");
  doubling->add_option("--timeout", d.timeout, "Stop after this time")->capture_default_str();
  auto* watch = app.add_command(
      "auto", "Split and merge partitions by size and write rate until stopped",
      "The table options split_bytes, split_bytes_max, split_writes, split_cooldown, buckets_per_server and\n"
      "min_partitions set the thresholds.\nexample: "
      "zkctl table set packages split_bytes 256MiB\nexample: splitter auto",
      [&] { return run_auto(global, automatic); });
  watch->add_option("--interval", automatic.interval, "Time between measurements")->capture_default_str();
  metrics::add_flags(app, automatic.monitoring, "splitter");
  watch->preparse_callback([&](size_t) {
    global.log_level = "notice";                           // the default; flags are applied later
    app.get_option("--log-level")->capture_default_str();  // a reload falls back to this
  });
  auto* status = app.add_command("status", "List splits and merges in progress and the servers they are waiting for",
                                 "example: splitter status --json", [&] { return splitter::status(global, table); });
  status->add_option("table", table, "Show only this table");
  add_attempt(app, a, "wait", "Wait until a split or merge ends");
  add_attempt(app, a, "resume", "Take over a split or merge that no process is running, and wait until it ends");
  add_attempt(app, a, "abort", "Roll back an unfinished split or merge");

  describe(app);
  return app.run(argc, argv, [&]() -> base::Result<int> {
    TRY(cli::refuse_escaped_binary(cli::suspect_key().text));
    return app.run_command();
  });
}

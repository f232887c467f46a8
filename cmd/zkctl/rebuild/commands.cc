#include "cmd/zkctl/rebuild/commands.h"

#include "cmd/zkctl/rebuild/tree_writer.h"

namespace cantle::rebuild {
namespace {

base::Result<Plan> plan_from(zkctl::Tool& tool, const RebuildFlags& flags) {
  PlanOptions options;
  options.new_timeline = flags.new_timeline;
  options.now = tool.loop().wall_ms();
  options.random = tool.random().u64();
  TRY_ASSIGN(const auto lost, zkctl::parse_servers(flags.lost));
  options.lost = {lost.begin(), lost.end()};
  for (const auto& word : zkctl::split_list(flags.choose)) {
    const auto txnid = model::parse_id<model::TxnId>(word);
    if (!txnid) return base::fail(base::Code::usage, "--choose: " + txnid.error().text);
    options.chosen.insert(*txnid);
  }
  std::vector<Inventory> inventories;
  for (const auto& path : flags.sources) {
    auto inventory = load_inventory(path);
    if (!inventory) return base::fail(std::move(inventory).error().wrap(path));
    inventories.push_back(std::move(*inventory));
  }
  return make_plan(inventories, options);
}

void print_plan(daemon::Format format, const Plan& plan) {
  for (const auto& warning : plan.warnings)
    daemon::print_error("zkctl", {base::Code::not_found, "warning: " + warning}, format);
  daemon::Printer out(format, {"table", "state", "replication", "txnseq", "partitions", "epoch", "metadata_servers"});
  for (const auto& table : plan.tables) {
    const auto& map = *table.file.map;
    out.row({map.name, table.dropped ? "dropped" : "active", to_string(map.replication), map.txnseq.value,
             map.partitions.size(), table.voters.empty() ? daemon::Cell(daemon::Missing{}) : table.epoch.value,
             zkctl::join(table.metadata_servers)});
  }
}

}  // namespace

base::Result<int> run_inventory(zkctl::Tool&, const InventoryFlags& flags) {
  auto inventory = take_inventory(flags.data_dir, flags.index_dir);
  if (!inventory) return base::fail(std::move(inventory).error().wrap(flags.data_dir));
  TRY(save_inventory(*inventory, flags.file));
  return daemon::kExitDone;
}

base::Result<int> run_rebuild(zkctl::Tool& tool, const RebuildFlags& flags) {
  TRY_ASSIGN(const auto plan, plan_from(tool, flags));
  const auto session = tool.coord(/*must_exist=*/flags.dry_run);
  if (!session && !(flags.dry_run && session.error().code == base::Code::not_found)) return base::fail(session.error());
  if (session) TRY(check_target(**session, tool.at(), plan, flags.replace));
  if (!flags.dry_run)
    if (const auto written = write_tree(**session, tool.at(), plan); !written)
      return base::fail(written.error().code, written.error().text + "; run the same command again");
  print_plan(tool.format(), plan);
  return flags.dry_run ? daemon::kExitFindings : daemon::kExitDone;
}

}  // namespace cantle::rebuild

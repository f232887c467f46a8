// zkctl: everything about the coordination service. Flags here, a verb a function (verbs.h).
#include "cmd/zkctl/cli/verb_list.h"
#include "cmd/zkctl/jobs.h"
#include "cmd/zkctl/membership.h"
#include "cmd/zkctl/rebuild/commands.h"
#include "cmd/zkctl/recover/command.h"
#include "cmd/zkctl/security/commands.h"
#include "cmd/zkctl/space/command.h"
#include "cmd/zkctl/stale.h"
#include "cmd/zkctl/storage.h"
#include "cmd/zkctl/undrop/command.h"
#include "cmd/zkctl/verbs.h"
#include "lib/common/daemon/program.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/cli/escaped_keys.h"
#include "lib/common/daemon/help.h"
#include "lib/common/daemon/interrupt.h"
#include "lib/common/model/map/table_options.h"
#include "lib/control/zkctl/command_line.h"

namespace {

using namespace cantle;
using namespace cantle::zkctl;

struct AllFlags {
  NoFlags none;
  InitFlags init;
  TreeFlags tree;
  PathFlags ls, cat;
  SetFlags set;
  TableCreateFlags create;
  TableFlags show;
  TableSetFlags table_set;
  TableDropFlags drop;
  undrop::UndropFlags undrop;
  WaitFlags wait;
  NodeFlags node;
  NodeAcceptFlags accept;
  NodeDeadFlags dead;
  NodeDrainFlags drain;
  NodeSetFlags node_set;
  NodeReplaceFlags replace;
  QuorumFlags quorum;
  RecoverApplyFlags recover_apply;
  MdFlags md;
  StatusFlags status;
  JobsFlags jobs;
  StorageFlags storage;
  space::SpaceFlags space;
  SecurityFlags security;
  FsckFlags fsck;
  ExplainFlags explain;
  recovery::RecoverFlags recover;
  rebuild::InventoryFlags inventory;
  rebuild::RebuildFlags rebuild;
};

void add_znode_verbs(cli::App& app, Verbs& verbs, AllFlags& f) {
  auto* init = verbs.add(&app, "init", "Create a cluster in the coordination service", f.init, zkctl::init);
  init->add_flag("--if-missing", f.init.if_missing, "Succeed if the cluster already exists");
  init->footer("example: zkctl init --coord file:///var/lib/cantle/coord");

  auto* tree = verbs.add(&app, "tree", "Show servers, tables and regions with their split and merge history", f.tree,
                         zkctl::tree);
  tree->add_option("table", f.tree.table, "Show only this table");
  tree->add_flag("--all", f.tree.all, "Include regions of aborted splits and merges");
  tree->add_flag("--raw", f.tree.raw, "Show raw znodes and the start of their values");
  tree->footer("example: zkctl tree packages");

  auto* ls = verbs.add(&app, "ls", "List the znodes below a path", f.ls, zkctl::ls);
  ls->add_option("path", f.ls.path, "Znode path, absolute or relative to the cluster root");
  ls->footer("example: zkctl ls nodes/active");

  auto* cat = verbs.add(&app, "cat", "Show a znode, or the METADATA file of a table", f.cat, zkctl::cat);
  cat->add_option("path", f.cat.path, "Znode path as for ls, or table name")->required();
  cat->footer("example: zkctl cat distribution/1_packages/config\nexample: zkctl cat packages");

  auto* set = verbs.add(&app, "set", "Write a znode with compare-and-swap", f.set, zkctl::set);
  set->add_option("path", f.set.path, "Znode path, absolute or relative to the cluster root")->required();
  set->add_option("value", f.set.value, "Value; - for stdin")->required();
  set->add_option("--version", f.set.version, "Write only if the znode has this version");
  set->add_flag("--create", f.set.create, "Create the znode if it does not exist");
  set->add_flag("--force", f.set.force, "Allow writing znodes that the servers manage");
  set->footer("example: zkctl cat nodes/info/p1 | sed 's/^rack:.*/rack: r2/' | zkctl set nodes/info/p1 -");
}

void add_table_verbs(cli::App& app, Verbs& verbs, AllFlags& f) {
  auto* table = app.add_subcommand("table", "Tables: create, list, show, size, set, drop, undrop");
  table->require_subcommand(1);
  auto* create = verbs.add(table, "create", "Create a table", f.create, zkctl::table_create);
  create->add_option("name", f.create.name, "[a-z][a-z0-9_-]{0,62}")->required();
  create
      ->add_option("--keyspace", f.create.keyspace,
                   "range (keys in order), hash (keys spread evenly) or space:N (points in 1 to 8 dimensions)")
      ->capture_default_str();
  create
      ->add_option("--buckets", f.create.buckets,
                   "Partitions of a hash table, a power of two (default: by cluster size)")
      ->check(cli::Range(size_t{1}, model::kPartitionsAtCreation));
  create->add_option("--hash", f.create.hash, "Hash function: murmur3 (default), xxhash, or slots for {tags}");
  create
      ->add_option("--replication", f.create.replication,
                   "quorum (a leader per partition; 1, 3, 5 or 7 replicas) or push")
      ->capture_default_str();
  create->add_flag("--redis", f.create.redis, "Create a table for respgate, with redis_format 4");
  create
      ->add_option("--replicas", f.create.replicas, "Replica count; lower by default below 3 servers")
      ->capture_default_str()
      ->check(cli::Range(1, 9));
  create->add_option("--servers", f.create.servers,
                     "Partition servers, such as p1,p2,p3; default: unused servers first, in distinct racks");
  create->add_option("--points", f.create.points,
                     "File of initial split keys in ascending order, or of points, one per line");
  create->add_flag("--escaped", f.create.escaped, "The keys in --points are percent-encoded: %XX is a byte")
      ->needs("--points");
  create->add_option("--metadata-servers", f.create.metadata_servers,
                     "Servers for the partition map, such as m1,m2,m3; default: all live metadata servers");
  create->add_option("--group", f.create.group,
                     "Share the keyspace, split points and servers of this distribution group");
  create->get_option("--keyspace")->each([&f](const std::string&) { f.create.has_keyspace = true; });
  create->get_option("--replicas")->each([&f](const std::string&) { f.create.has_replicas = true; });
  create->get_option("--replication")->each([&f](const std::string&) { f.create.has_replication = true; });
  create->add_flag("--if-not-exists", f.create.if_not_exists, "Succeed without changes if the table already exists");
  create->add_option("--option", f.create.options, "Table option as NAME=VALUE; repeatable");
  create->add_flag("--dry-run", f.create.dry_run, "Print the placement without creating the table");
  create->add_flag("--no-wait,--detach", f.create.no_wait, "Do not wait until the table is available");
  add_timeout(create, f.create.timeout);
  daemon::group_options(*create, "Partitioning and placement options",
                        "--buckets --hash --points --escaped --servers --metadata-servers --group");
  create->footer(
      "example: zkctl table create orders\n"
      "example: zkctl table create sessions --keyspace hash --option ttl=30m\n"
      "example: zkctl table create resp --redis");

  verbs.add(table, "list", "List the tables", f.none, zkctl::table_list)->footer("example: zkctl table list -o name");

  auto* show = verbs.add(table, "show", "Show a table and its options", f.show, zkctl::table_show);
  show->add_option("name", f.show.name, "Table")->required();
  add_timeout(show, f.show.timeout);
  show->footer("example: zkctl table show orders --json");

  auto* set = verbs.add(table, "set", "Set a table option or the replica count", f.table_set, zkctl::table_change);
  set->add_option("name", f.table_set.name, "Table")->required();
  set->add_option("option", f.table_set.option, "Option name, as listed by zkctl table show")->required();
  set->add_option("value", f.table_set.value, "Value");
  set->add_flag("--default", f.table_set.fallback, "Reset the option to its default");
  set->add_flag("--no-wait,--detach", f.table_set.no_wait, "replicas: return once the change is committed");
  set->add_flag("--progress", f.table_set.progress, "replicas: show progress even if stderr is not a terminal");
  set->add_option("--timeout", f.table_set.timeout, "How long to wait (default 15s; 24h for replicas)");
  set->footer("Table options:\n" + model::options_help() + "\nexample: zkctl table set orders ttl 30d");

  auto* drop = verbs.add(table, "drop", "Drop a table and all its records", f.drop, zkctl::table_drop);
  drop->add_option("name", f.drop.name, "Table")->required();
  drop->add_flag("--accept-loss", f.drop.accept_loss, "Confirm that all records in the table will be deleted");
  drop->add_flag("--force", f.drop.force, "Drop it even if other tables may lose writes of committed transactions");
  drop->add_option("--uuid", f.drop.uuid, "Drop it only if it has this UUID, so that a retry spares a recreated table");
  add_timeout(drop, f.drop.timeout);
  drop->footer("example: zkctl table drop orders --accept-loss");
}

void add_membership_verbs(cli::App* node, Verbs& verbs, AllFlags& f) {
  const auto add = [&](const char* name, const char* summary, auto& flags, auto verb) {
    auto* sub = verbs.add(node, name, summary, flags, verb);
    sub->add_option("id", flags.id, "Partition server")->required();
    return sub->footer(std::string("example: zkctl node ") + name + " p2");
  };
  auto* drain = add("drain", "Move all replicas off a server and keep it empty", f.drain, zkctl::node_drain);
  drain->add_flag("--no-wait,--detach", f.drain.no_wait, "Return once the moves are committed");
  for (auto* sub : {drain, add("remove", "Drain a server, then forget it", f.drain, zkctl::node_remove)}) {
    sub->add_flag("--dry-run", f.drain.dry_run, "Check, and count the replicas that would move");
    sub->add_flag("--force", f.drain.force, "Proceed even if the server is down or replicas must share a rack");
    sub->add_flag("--progress", f.drain.progress, "Show progress even if stderr is not a terminal");
    add_timeout(sub, f.drain.timeout);
  }
  add("undrain", "Return a drained, reserve or dead server to normal use", f.node, zkctl::node_undrain);
  add("reserve", "Keep an empty server as the replacement for one that dies", f.node, zkctl::node_reserve);
  auto* set = add("set", "Override a server's weight or rack", f.node_set, zkctl::node_set);
  set->add_option("property", f.node_set.property, "Property")->required()->check(cli::IsMember({"weight", "rack"}));
  set->add_option("value", f.node_set.value, "Value");
  set->add_flag("--default", f.node_set.fallback, "Use the server's own setting from its next start");
  set->footer("example: zkctl node set p2 weight 200");
}

void add_node_verbs(cli::App& app, Verbs& verbs, AllFlags& f) {
  constexpr const char* kRebuildLoss = "Proceed even if another replica is being rebuilt and writes may be lost";
  auto* node = app.add_subcommand("node", "Servers: list, configure, drain, replace, remove; show disk space");
  node->require_subcommand(1);
  verbs.add(node, "list", "List the servers", f.none, zkctl::node_list)->footer("example: zkctl node list");

  auto* show = verbs.add(node, "show", "Show a server and its replicas", f.node, zkctl::node_show);
  show->add_option("id", f.node.id, "Server")->required();
  add_timeout(show, f.node.timeout);
  show->footer("example: zkctl node show p2");

  auto* dead =
      verbs.add(node, "dead", "Mark a server permanently dead and move its replicas", f.dead, zkctl::node_dead);
  dead->add_option("id", f.dead.id, "Server")->required();
  dead->add_flag("--mark-only", f.dead.mark_only, "Mark the server without moving replicas");
  dead->add_flag("--dry-run", f.dead.dry_run, "Print the moves without changing anything");
  dead->add_flag("--force", f.dead.force, "Mark the server dead even if it is still registered as live");
  dead->add_flag("--no-wait,--detach", f.dead.detach, "Return once the moves are committed");
  dead->add_flag("--accept-loss", f.dead.accept_loss, kRebuildLoss);
  add_timeout(dead, f.dead.timeout);
  dead->footer("example: zkctl node dead p2");

  auto* replace =
      verbs.add(node, "replace", "Move the replicas of one server to another", f.replace, zkctl::node_replace);
  replace->add_option("old", f.replace.from, "Source server, live or down")->required();
  replace->add_option("new", f.replace.to, "Target server")->required();
  replace->add_option("--table", f.replace.table, "Move only replicas of this table");
  replace->add_flag("--dry-run", f.replace.dry_run, "Print the moves without changing anything");
  replace->add_flag("--detach,--no-wait", f.replace.detach, "Return once the moves are committed");
  auto* back = replace->add_flag("--cancel", f.replace.cancel, "Roll back moves that are not yet final");
  replace->get_option("--detach")->excludes(back);
  replace->add_flag("--progress", f.replace.progress, "Print progress even if stderr is not a terminal");
  replace->add_flag("--force", f.replace.force, "Allow a target that is marked dead or drain");
  replace->add_flag("--accept-loss", f.replace.accept_loss, kRebuildLoss);
  add_timeout(replace, f.replace.timeout);
  replace->footer("Ctrl-C detaches; the same command resumes waiting.\nexample: zkctl node replace p2 p4");

  auto* accept = verbs.add(node, "accept", "Use stale data directories where no current replica exists", f.accept,
                           zkctl::node_accept);
  accept->add_option("servers", f.accept.servers, "Servers that have no current data, separated by commas")->required();
  accept->add_flag("--accept-loss", f.accept.accept_loss,
                   "Confirm the loss of writes made since the copies were taken");
  accept->footer("example: zkctl node accept p1,p2,p3 --accept-loss");

  add_membership_verbs(node, verbs, f);

  verbs.add(&app, "arrivals", "Show the log of servers joining and leaving", f.none, zkctl::arrivals)
      ->footer("example: zkctl arrivals");
}

void add_quorum_verbs(cli::App& app, Verbs& verbs, AllFlags& f) {
  auto* quorum = app.add_subcommand("quorum", "Partitions of quorum tables: show, recover");
  quorum->require_subcommand(1);
  const auto about = [&f](cli::App* sub) {
    sub->add_option("table", f.quorum.table, "Table")->required();
    sub->add_option("partition", f.quorum.partition, "Partition ID, #REGION, or a key in the partition")->required();
    sub->add_escaped_flag({"partition"});
    sub->add_option("--report", f.quorum.reports, "File with partd report output for a stopped server; repeatable");
  };
  auto* show = verbs.add(quorum, "show", "Show each replica's log position and whether it can vote", f.quorum,
                         zkctl::quorum_show);
  about(show);
  add_timeout(show, f.quorum.timeout);
  show->footer("example: zkctl quorum show orders '#1'");

  auto* recover = quorum->add_subcommand("recover", "Recover from the permanent loss of a majority: plan, apply");
  recover->require_subcommand(1);
  auto* plan = verbs.add(recover, "plan", "Print a recovery plan to stdout and report what would be lost",
                         f.quorum, zkctl::recover_plan);
  about(plan);
  plan->add_option("--stay", f.quorum.stay,
                   "Voters after recovery, such as p1,p4; default: all eligible servers");
  add_timeout(plan, f.quorum.timeout);
  plan->footer("example: zkctl quorum recover plan orders '#1' --stay p1 >FILE");
  auto* apply =
      verbs.add(recover, "apply", "Apply a plan if nothing has changed; if already applied, wait for it to finish",
                f.recover_apply, zkctl::recover_apply);
  apply->add_option("file", f.recover_apply.file, "Plan file; - for stdin")->required();
  apply->add_flag("--accept-loss", f.recover_apply.accept_loss, "Confirm the data loss described in the plan");
  add_timeout(apply, f.recover_apply.timeout);
  apply->footer("example: zkctl quorum recover apply FILE --accept-loss");
}

void add_md_verbs(cli::App& app, Verbs& verbs, AllFlags& f) {
  auto* md = app.add_subcommand("md", "Metadata servers: list, join, leave");
  md->require_subcommand(1);
  verbs.add(md, "list", "List the metadata servers and their tables", f.none, zkctl::md_list)
      ->footer("example: zkctl md list");

  auto* join = verbs.add(md, "join", "Add a metadata server to a table", f.md, zkctl::md_join);
  join->footer("example: zkctl md join orders m4");

  auto* leave = verbs.add(md, "leave", "Remove a metadata server from a table", f.md, zkctl::md_leave);
  leave->footer("example: zkctl md leave orders m1");
  for (auto* sub : {join, leave}) sub->add_option("table", f.md.table, "Table")->required();
  join->add_option("server", f.md.server, "Metadata server to add")->required();
  leave->add_option("server", f.md.server, "Metadata server to remove, live or down")->required();
  for (auto* sub : {join, leave}) add_timeout(sub, f.md.timeout);
}

void add_rebuild_verbs(cli::App& app, Verbs& verbs, AllFlags& f) {
  auto* inventory = verbs.add(&app, "inventory", "Summarize a stopped server's data directory for zkctl rebuild",
                              f.inventory, rebuild::run_inventory);
  inventory->add_option("dir", f.inventory.data_dir, "Data directory of a partd or mdserver")->required();
  inventory->add_option("file", f.inventory.file, "Output file")->required();
  inventory->add_option("--index-dir", f.inventory.index_dir, "Index directory of a partd (default: DIR/index)");
  inventory->footer("example: zkctl inventory /var/lib/cantle/p1 p1.inventory");

  auto* sub = verbs.add(&app, "rebuild", "Rebuild lost coordination data from the stopped servers", f.rebuild,
                        rebuild::run_rebuild);
  sub->add_option("source", f.rebuild.sources, "Data directory or inventory file of every mdserver and partd")
      ->required();
  sub->add_flag("--dry-run", f.rebuild.dry_run, "Print the plan, change nothing and exit with status 2");
  sub->add_option("--lost", f.rebuild.lost, "Partition servers that are permanently lost, comma-separated");
  sub->add_option("--choose", f.rebuild.choose, "Transaction IDs of the maps to use where several are possible");
  sub->add_flag("--new-timeline", f.rebuild.new_timeline, "Start new timelines because the sources are old copies");
  sub->add_flag("--replace", f.rebuild.replace, "Overwrite this cluster's outdated or damaged coordination data");
  sub->footer("example: zkctl rebuild --dry-run *.inventory");
}

void add_security_verbs(cli::App& app, Verbs& verbs, SecurityFlags& f) {
  daemon::add_roles_flag(app, f.roles_file);
  auto* token = app.add_subcommand("token", "Access tokens: create")->require_subcommand(1);
  auto* create = verbs.add(token, "create", "Print a new token and add its hash to the roles file", f, token_create);
  create->add_option("principal", f.principal, "New or existing principal")->required();
  create->add_option("--reader", f.reads, "Tables it may read, comma-separated; a trailing * matches any suffix")
      ->join(',');
  create->add_option("--writer", f.writes, "Tables it may read and write")->join(',');
  create->add_flag("--operator", f.is_operator, "Allow it to manage tables and servers");
  create->add_flag("--server", f.is_server, "Allow it to act as a server of the cluster");
  create->footer("Reload the daemons afterwards.\nexample: zkctl token create shop --writer orders >shop.token");

  auto* roles = app.add_subcommand("roles", "The roles file: check, status")->require_subcommand(1);
  verbs.add(roles, "check", "Validate the roles file", f, roles_check)
      ->footer("example: zkctl roles check --roles-file roles.conf");
  auto* status = verbs.add(roles, "status", "Check that all running servers have the same roles", f, roles_status);
  add_timeout(status, f.timeout);
  status->footer("example: zkctl roles status");

  auto* acl = app.add_subcommand("acl", "ZooKeeper ACLs: secure, check, open")->require_subcommand(1);
  auto* secure =
      verbs.add(acl, "secure", "Allow changes only with the credentials in --coord-auth-file", f, acl_secure);
  secure->add_flag("--force", f.force, "Proceed even if running processes lack these credentials");
  secure->footer("example: zkctl acl secure --coord-auth-file /etc/cantle/zk.auth");
  verbs.add(acl, "check", "List the znodes that are not secured", f, acl_check)->footer("example: zkctl acl check");
  verbs.add(acl, "open", "Allow anyone to change the znodes again", f, acl_open)
      ->footer("example: zkctl acl open --coord-auth-file /etc/cantle/zk.auth");
  for (auto* sub : acl->all_subcommands())
    sub->add_flag("--ensemble", f.ensemble, "Include ZooKeeper's root and its own znodes");
}

void add_checks(cli::App& app, Verbs& verbs, AllFlags& f) {
  auto* wait = verbs.add(&app, "wait", "Wait until conditions hold", f.wait, zkctl::wait);
  wait->add_option("condition", f.wait.conditions, "KIND:NAME:STATE, see below");
  wait->add_option_function<std::string>(
          "--can-stop", [&f](const std::string& host) { f.wait.can_stop = host; },
          "Wait until every partition, map and ZooKeeper has a caught-up majority without this host")
      ->type_name("HOST");
  add_timeout(wait, f.wait.timeout);
  wait->add_flag("--progress", f.wait.progress, "Show progress even if stderr is not a terminal");
  wait->footer(
      "table:NAME:exists|gone|available|settled|writable\n"
      "node:ID:active|gone|ready|readwrite  op:ATTEMPT:done  md:ID:current\n"
      "A table is available if it answers reads now, and writable if it takes writes now.\n"
      "example: zkctl wait table:packages:writable node:p2:ready --timeout 2m");

  auto* status = verbs.add(&app, "status", "Show a cluster summary; exit with status 2 if there is a problem", f.status, zkctl::status);
  status->add_flag("-x", f.status.problems_only, "Show only the problems");
  status->add_flag("--html", f.status.html, "Print a self-contained HTML page instead of text or JSON");
  add_timeout(status, f.status.timeout);
  status->footer("example: zkctl status\nexample: zkctl status -x || mail -s cantle operator");

  auto* jobs = verbs.add(&app, "jobs", "List the backup, archive and mirror jobs", f.jobs, zkctl::jobs);
  auto* forget = jobs->add_option("--remove", f.jobs.remove, "Forget a job that no longer runs");
  auto* expect = jobs->add_option("--expect", f.jobs.expect, "List the job KIND:NAME as overdue until it first reports")
                     ->excludes(forget);
  jobs->add_option("--fail", f.jobs.fail, "List the job KIND:NAME as failing until it next reports")
      ->excludes(forget, expect);
  jobs->footer("example: zkctl jobs");

  auto* fsck =
      verbs.add(&app, "fsck", "Check consistency; exit with status 2 if there are problems", f.fsck, zkctl::fsck);
  fsck->add_option("table", f.fsck.table, "Check only this table");
  fsck->add_flag("--offline", f.fsck.offline, "Do not contact partition servers");
  add_timeout(fsck, f.fsck.timeout);
  fsck->footer("example: zkctl fsck");

  auto* explain =
      verbs.add(&app, "explain", "Explain an object's state and what it is waiting for", f.explain, zkctl::explain);
  explain->add_option("what", f.explain.what, "PARTITION | ATTEMPT | TASK | SERVER | TABLE | TABLE {ID,#REGION,KEY}")
      ->required()
      ->expected(1, 2);
  explain->add_escaped_flag({"what"});
  add_timeout(explain, f.explain.timeout);
  explain->footer("example: zkctl explain packages bash");
}

void describe(cli::App& app) {
  daemon::set_common_uses(
      app, {{"Check the cluster; each problem comes with the command that fixes it", "zkctl status"},
            {"Create a table", "zkctl table create orders"},
            {"Make its new records expire after 30 days", "zkctl table set orders ttl 30d"},
            {"Move all replicas off a server and remove it", "zkctl node remove p4"},
            {"Install a cluster on three hosts",
             "zkctl setup site db1 db2 db3 && zkctl deploy site --package cantle_*.deb"}});
  daemon::group_subcommands(app, "Installation", "init setup deploy upgrade");
  daemon::group_subcommands(app, "Znodes", "tree ls cat set");
  daemon::group_subcommands(app, "Tables and servers", "table node arrivals quorum md trash");
  daemon::group_subcommands(app, "Recovery", "recover inventory rebuild");
  daemon::group_subcommands(app, "Security", "token roles acl cert");
  daemon::group_subcommands(app, "Health", "wait status jobs fsck explain");
}

}  // namespace

int main(int argc, char** argv) {
  SharedFlags shared;
  daemon::Program app("Set up, inspect and repair a cantle cluster through its coordination service.", shared.global, "warn");
  daemon::add_admin_flags(app, shared.global);
  Tool tool(shared.global);
  AllFlags flags;
  Verbs verbs(app, tool);
  cli::defer(app, "wait status jobs fsck explain", [&] { add_checks(app, verbs, flags); });
  cli::defer(app, "table node arrivals trash upgrade", [&] {
    add_table_verbs(app, verbs, flags);
    add_node_verbs(app, verbs, flags);
    add_storage_verbs(app, verbs, flags.storage);
    add_space_verb(app, verbs, flags.space);
    add_undrop_verb(app, verbs, flags.undrop);
  });
  cli::defer(app, "quorum", [&] { add_quorum_verbs(app, verbs, flags); });
  cli::defer(app, "md", [&] { add_md_verbs(app, verbs, flags); });
  cli::defer(app, "recover", [&] { add_recover_verb(app, verbs, flags.recover); });
  cli::defer(app, "inventory rebuild", [&] { add_rebuild_verbs(app, verbs, flags); });
  cli::defer(app, "token roles acl", [&] { add_security_verbs(app, verbs, flags.security); });
  cli::defer(app, "cert setup deploy", [&] { add_site_commands(app, shared); });
  cli::delegate(app, "cert setup deploy", "zkctl-site");
  cli::defer(app, "init tree ls cat set", [&] { add_znode_verbs(app, verbs, flags); });
  cli::defer(app, "", [&] { describe(app); });
  return app.run(argc, argv, [&]() -> base::Result<int> {
    TRY(cli::refuse_escaped_binary(cli::suspect_key().text));
    if (app.got_subcommand("fsck")) daemon::set_interrupt_note("the check is incomplete");
    if (app.got_subcommand("recover") || app.got_subcommand("rebuild") ||
        (app.got_subcommand("quorum") && app.get_subcommand("quorum")->got_subcommand("recover")))
      daemon::set_interrupt_note("any changes made so far remain; run the command again to finish");
    return verbs.run();
  });
}

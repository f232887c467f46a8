// zkctl setup. Each step keeps what already exists, so the command can be repeated after a failure or with more hosts.
#include <algorithm>
#include <cstdio>
#include <utility>

#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>
#include "cmd/zkctl-site/setup/commands.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/history.h"
#include "cmd/zkctl-site/setup/host_files.h"
#include "cmd/zkctl-site/setup/instances.h"
#include "cmd/zkctl-site/setup/plan.h"
#include "cmd/zkctl-site/setup/principals.h"
#include "cmd/zkctl-site/setup/site.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"

namespace cantle::zkctl::setup {
namespace {

// setup wrote the line between these two settings. Either may have been edited away since.
std::string without_generated_order(const std::string& config) {
  std::vector<std::string> lines = absl::StrSplit(config, '\n');
  for (size_t i = 1; i + 1 < lines.size(); ++i) {
    if (!lines[i].starts_with("pipeline-order = \"slot\"") || lines[i].contains('#')) continue;
    if (!lines[i - 1].starts_with("listen = ") && !lines[i + 1].starts_with("full-sweep-interval = ")) continue;
    lines.erase(lines.begin() + static_cast<std::ptrdiff_t>(i));
    break;
  }
  return absl::StrJoin(lines, "\n");
}

// Release 0.8.0 wrote pipeline-order = "slot" into each new site, which lets the ordinary Redis port reorder a
// pipeline. setup removes that line once, if the plan has `scale_out` but not `order_reviewed`.
// Keeps a line that the operator has moved or rewritten, and says what it did for each host.
base::Status remove_slot_order(const Site& site, const Plan& plan) {
  for (const auto& host : plan.current_hosts()) {
    const auto file = Site::host_directory(host) + "/cantle.conf";
    TRY_ASSIGN(const auto config, site.read_config(file));
    if (config_values(config, "respgate", "pipeline-order") != std::vector<std::string>{"slot"}) continue;
    const auto corrected = without_generated_order(config);
    if (corrected != config) TRY(site.write(file, corrected));
    std::fprintf(stderr, "zkctl: %s: %s pipeline-order = \"slot\", which lets Redis pipelines run out of order; %s\n",
                 site.path(file).c_str(), corrected != config ? "removed" : "kept your",
                 corrected != config ? "add it again if you want that" : "remove it unless you want that");
  }
  return base::ok();
}

coord::zk::Target ensemble_of(const std::string& url) {
  return coord::zk::parse_url(url).value_or(coord::zk::Target());
}

// Whether two URLs can name one ensemble before and after a membership change, or a move to or from a TLS port.
bool same_ensemble(const std::string& before, const std::string& after) {
  const auto a = ensemble_of(before), b = ensemble_of(after);
  const auto same_server = [&](const auto& x, const auto& y) { return a.tls == b.tls ? x == y : x.first == y.first; };
  return a.chroot == b.chroot && std::ranges::find_first_of(a.servers, b.servers, same_server) != a.servers.end();
}

// The settings of the whole cluster are fixed by the first run.
base::Status apply_settings(Plan& plan, const daemon::GlobalFlags& global, const SetupFlags& flags) {
  const bool first = plan.hosts.empty(), host_leaves = !flags.replace.empty() || !flags.remove.empty();
  const auto take = [&](const char* flag, std::string& stored, const std::string& given) -> base::Status {
    if (!first && !given.empty() && given != stored)
      return base::fail(base::Code::conflict, flags.directory + " was set up with " + flag + " " + stored + ", not " +
                                                  given + "; use another directory for another cluster");
    if (!given.empty()) stored = given;
    return base::ok();
  };
  const bool changes_tls = ensemble_of(plan.coord).tls != ensemble_of(global.coord).tls;
  if ((host_leaves || changes_tls) && !plan.own_ensemble && same_ensemble(plan.coord, global.coord))
    plan.coord = global.coord;
  TRY(take("--coord", plan.coord, global.coord));
  TRY(take("--cluster", plan.cluster, first || global.cluster != daemon::GlobalFlags().cluster ? global.cluster : ""));
  TRY(take("--config-dir", plan.config_dir, flags.config_dir));
  TRY(take("--user", plan.user, flags.user));
  if (flags.zookeeper && !plan.own_ensemble && (first ? !plan.coord.empty() : plan.uses_zookeeper()))
    return base::fail(base::Code::conflict, "--zookeeper conflicts with the coord setting " + plan.coord +
                                                "; it is for a new site without one, or an existing file:// site");
  if (!plan.own_ensemble && (flags.zookeeper || plan.coord.empty())) {
    plan.own_ensemble = true;
    plan.tls_stage = deploy::kTlsRequired;
  }
  plan.http |= flags.http;
  plan.resp |= flags.resp;
  plan.retired = {};
  if (plan.metrics && flags.no_metrics)
    return base::fail(base::Code::conflict, "--no-metrics is for a new site; edit metrics-listen in cantle.conf");
  plan.metrics |= flags.metrics || (first && !flags.no_metrics);
  for (const auto& name : flags.names)
    if (std::ranges::count(plan.names, name) == 0) plan.names.push_back(name);
  return base::ok();
}

// To the named hosts, or to all. Those after the first `old_hosts` are new.
base::Status apply_layout(Plan& plan, const SetupFlags& flags, std::vector<std::string> names, size_t old_hosts) {
  if (!flags.replace_disk.empty() && (names.size() != 1 || plan.hosts.size() != old_hosts))
    return base::fail(base::Code::usage,
                      "--replace-disk needs one of the site's hosts, as in zkctl setup site db2 --replace-disk /srv/b");
  if (flags.gateways != 0 && !plan.http && !plan.resp)
    return base::fail(base::Code::usage, "--gateways needs --http or --resp");
  if (names.empty()) std::ranges::transform(plan.current_hosts(), std::back_inserter(names), &Host::address);
  for (const auto& name : names) {
    TRY_ASSIGN(auto* host, plan.find_host(name));
    auto& layout = host->layout;
    if (!flags.replace_disk.empty()) TRY(layout.replace_disk(flags.replace_disk));
    if (flags.servers != 0 || !flags.disks.empty()) TRY(layout.spread(flags.servers, split_list(flags.disks)));
    if (flags.gateways != 0) layout.gateways = flags.gateways;
    layout.memory_mib = flags.memory_mib.value_or(layout.memory_mib);
    if (host->number > old_hosts) layout = layout.for_new_host();
  }
  return base::ok();
}

base::Status apply_hosts(Plan& plan, const SetupFlags& flags) {
  const size_t old_hosts = plan.hosts.size();
  std::vector<std::string> hosts;
  for (const auto& list : flags.hosts)
    for (auto& host : split_list(list)) hosts.push_back(std::move(host));
  if (!flags.replace.empty() && hosts.size() != 1)
    return base::fail(base::Code::usage,
                      "--replace needs exactly one new host, as in zkctl setup site db4 --replace db2");
  if (!flags.replace.empty()) TRY(plan.replace_host(flags.replace, hosts[0]));
  for (const auto& host : hosts) TRY(plan.add_host(host));
  for (size_t i = old_hosts; i < plan.hosts.size() && flags.replace.empty(); ++i) plan.hosts[i].metadata = false;
  TRY(apply_layout(plan, flags, hosts, old_hosts));
  if (!flags.remove.empty()) TRY(plan.remove_host(flags.remove));
  if (!flags.backup.empty()) TRY(plan.set_backup(flags.backup));
  plan.assign_servers();
  return plan.validate();
}

base::Result<Plan> changed_plan(const Plan& before, const daemon::GlobalFlags& global, const SetupFlags& flags) {
  auto plan = before;
  TRY(apply_settings(plan, global, flags));
  TRY(apply_hosts(plan, flags));
  const auto stays = [&](const Host& host) { return !plan.hosts[host.number - 1].removed; };
  if (!before.hosts.empty() && plan.own_ensemble && std::ranges::none_of(before.current_hosts(), stays))
    return base::fail(base::Code::conflict,
                      "no host would keep the coordination data; add a host and deploy, then "
                      "remove the old one");
  return plan;
}

// Only once: a new CA or password in place of a lost one would cut new hosts off from the others.
base::Status create_secrets(const Site& site, base::Random& random, const Plan& before, const Plan& plan) {
  if (plan.uses_zookeeper() && !before.uses_zookeeper()) {
    TRY(site.write_if_missing("zk.auth", "cantle:" + random_secret(random) + "\n"));
    if (plan.own_ensemble) TRY(site.write_if_missing("zk-admin.auth", "admin:" + random_secret(random) + "\n"));
    if (plan.own_ensemble) TRY(site.write_if_missing(kPeerSecretsFile, "1:" + random_secret(random) + "\n"));
  }
  if (!before.hosts.empty()) return base::ok();
  const auto certificates = site.certificates();
  if (!certificates.has(kCaName)) TRY(certificates.create_ca(plan.cluster, kCaValidity));
  if (!certificates.has(kAdminName)) TRY(certificates.issue(kAdminName, {}, kCertificateValidity));
  return site.write_if_missing("roles.conf", plan.first_roles());
}

// A host that replaces itself keeps its settings, and gets a new key.
base::Status delete_host_files(const Site& site, const Plan& plan, const Host& host) {
  TRY(remove_certificate(site, host.name()));
  TRY(site.remove(Site::host_directory(host) + "/cantle-zookeeper.service"));
  if (std::ranges::count(plan.current_hosts(), host.address, &Host::address) > 0) return base::ok();
  for (const auto& server : ensemble_of(plan.coord).servers)
    if (server.first == host.address)
      std::fprintf(stderr, "zkctl: warning: %s is still in the ZooKeeper list; to change that, repeat with --coord\n",
                   host.address.c_str());
  return site.remove(Site::host_directory(host));
}

// The plan is written last, so that repeating a failed command finds the same differences.
base::Status commit_plan(const Site& site, const Plan& before, const Plan& plan) {
  TRY(update_host_roles(site, before, plan));
  if (plan.coord != before.coord) TRY(write_coord(site, plan));
  for (const auto& host : before.current_hosts())
    if (plan.hosts[host.number - 1].removed) TRY(delete_host_files(site, plan, host));
  if (before.resp && before.retired.scale_out && !before.retired.order_reviewed) TRY(remove_slot_order(site, plan));
  return site.write("plan", plan.text());
}

base::Status change_principals(const Site& site, base::Random& random, const SetupFlags& flags) {
  if (!flags.revoke.empty()) TRY(revoke_principal(site, flags.revoke));
  if (flags.mirror) TRY(add_mirror(site, random));
  if (!flags.app.empty()) TRY(add_application(site, random, flags));
  if (!flags.rotate.empty()) TRY(rotate_token(site, random, flags.rotate));
  return flags.finish_rotation.empty() ? base::ok() : finish_rotation(site, flags.finish_rotation);
}

base::Status change_site(const daemon::GlobalFlags& global, const Site& site, const SetupFlags& flags) {
  TRY_ASSIGN(const auto before, site.has("plan") ? site.read_plan() : Plan());
  TRY_ASSIGN(const auto plan, changed_plan(before, global, flags));
  if (!flags.app.empty()) TRY(validate_application(site, plan, flags));
  TRY(relocate(site));
  TRY_ASSIGN(const auto absolute, site.absolute_path());
  TRY_ASSIGN(const auto old_admin_config, site.read_config("admin.conf"));
  TRY_ASSIGN(const auto admin_config, plan.admin_config(absolute, old_admin_config));

  TRY(site.make_directory(""));
  TRY(site.make_directory("hosts"));
  base::SystemRandom random;
  TRY(create_secrets(site, random, before, plan));
  TRY(add_admin_token(site, random));
  TRY(site.write("admin.conf", admin_config));
  TRY(commit_plan(site, before, plan));
  TRY(change_principals(site, random, flags));
  return write_derived_files(site, plan);
}

// What a failed command has changed can be undone too.
base::Status change_with_undo(const daemon::GlobalFlags& global, const Site& site, const SetupFlags& flags) {
  TRY_ASSIGN(const auto snapshot, take_snapshot(site));
  auto changed = change_site(global, site, flags);
  TRY(save_for_undo(site, snapshot));
  return changed;
}

}  // namespace

base::Result<int> write_setup(const daemon::GlobalFlags& global, const SetupFlags& flags) {
  if (flags.directory.empty()) return base::fail(base::Code::usage, "the directory name must not be empty");
  const Site site(flags.directory);
  TRY_ASSIGN(const auto lock, site.has("") ? site.lock() : std::shared_ptr<void>());
  TRY(flags.undo ? undo(site) : change_with_undo(global, site, flags));
  if (flags.undo) TRY(relocate(site));
  TRY_ASSIGN(const auto revisions, read_revisions(site));
  TRY(write_revisions(site, revisions));
  TRY_ASSIGN(const auto plan, site.read_plan());
  daemon::Printer out(global.format, {"host", "directory", "units"});
  for (const auto& host : plan.current_hosts())
    out.row({host.address, site.path(Site::host_directory(host)), plan.units(host.number - 1)});
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl::setup

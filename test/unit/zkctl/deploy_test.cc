#include <gtest/gtest.h>

#include <algorithm>

#include "cmd/zkctl-site/deploy/logic/checks.h"
#include "cmd/zkctl-site/deploy/logic/recovery.h"
#include "cmd/zkctl-site/deploy/logic/zookeeper_address.h"

namespace cantle::deploy {
namespace {

HostState new_host(size_t number) {
  HostState host{.address = "db" + std::to_string(number), .number = number, .metadata = true};
  host.partds = {"p" + std::to_string(number)};
  host.disks[host.partds[0]] = "/srv/a";
  host.units = {kZooKeeperUnit, "partd@" + host.partds[0]};
  host.facts.values = {{"installed", {"systemd", "cantle", "zookeeper"}}, {"hostname", {host.address}}};
  return host;
}

State running_site() {
  State state{.own_ensemble = true};
  state.cluster = {
      .uuid = "c1", .ensemble = {1, 2, 3}, .tables = {{"t", 3, {"m1", "m2", "m3"}}}, .ensemble_closed = true};
  for (const size_t number : state.cluster.ensemble) {
    auto& host = state.hosts.emplace_back(new_host(number));
    for (const char* kind : {"running", "active", "enabled"})
      host.facts.values[kind] = {host.units.begin(), host.units.end()};
    host.facts.values["cluster"] = {"c1"};
    host.facts.values["serving"] = {"zookeeper"};
    host.facts.values["member"] = {"1", "2", "3"};
    host.facts.values["installed"].insert({"zookeeper-data", "key"});
    state.cluster.live.insert({host.partds[0], host.mdserver()});
  }
  state.cluster.known = state.cluster.live;
  return state;
}

State replacing_db2() {
  auto state = running_site();
  state.leaving = {state.hosts[1]};
  state.hosts = {state.hosts[0], state.hosts[2], new_host(4)};
  return state;
}

Words steps_of(const State& state) {
  Words lines;
  for (const auto& step : plan_steps(state))
    if (!step.text().starts_with("zkctl wait node:") && step.text() != "zkctl roles status")
      lines.push_back((step.host == 0 ? "" : std::to_string(step.host) + " ") + step.text());
  return lines;
}

void expect_one_problem(const State& state, const std::string& start) {
  const auto problems = find_problems(state);
  ASSERT_EQ(problems.size(), 1U) << start;
  EXPECT_EQ(problems[0].substr(0, start.size()), start);
}

TEST(Deploy, zookeeper_moves_to_tls_only_while_every_host_can_follow) {
  auto state = running_site();
  state.tls_stage = kTlsAccepted;
  EXPECT_EQ(steps_of(state), Words{"zookeeper-tls-stage 2"});
  state.hosts[1].facts.values["lacks"] = {"zookeeper-tls"};
  EXPECT_EQ(steps_of(state), Words{});
  EXPECT_EQ(find_problems(state), Words{});
  state.tls_stage = kTlsUsed;
  expect_one_problem(state, "db2: releases before 1.0.0 cannot reach ZooKeeper with TLS");
}

TEST(Deploy, the_plaintext_flag_postpones_tls_but_never_turns_it_off) {
  auto state = running_site();
  state.plaintext_zookeeper = true;
  for (const size_t stage : {kTlsOff, kTlsAccepted, kTlsUsed, kTlsRequired}) {
    state.tls_stage = stage;
    EXPECT_EQ(steps_of(state), Words{}) << stage;
  }
}

TEST(Deploy, an_old_format_needs_all_servers_stopped_unless_the_package_is_old_too) {
  auto state = running_site();
  state.tls_stage = 0;
  state.cluster.format = model::kFormatServed - 1;
  state.package_hash = "new";
  state.package_architecture = "amd64";
  for (auto& host : state.hosts) {
    host.facts.values["lacks"] = {"zookeeper-tls"};
    host.facts.values["architecture"] = {"amd64"};
  }
  state.package_lacks_tls = true;
  EXPECT_EQ(find_problems(state), Words{});
  state.package_lacks_tls = false;
  state.cluster.format = model::kFormatServed;
  expect_one_problem(state, "servers of an older release are running");
  state.cluster.format = model::kFormatServed - 1;
  expect_one_problem(state, "the cluster has format 8, but a rolling upgrade needs release 1.0.0");
  state.cluster.live.clear();
  expect_one_problem(state, "the cluster has format 8");

  for (auto& host : state.hosts)
    for (const char* kind : {"running", "active"}) host.facts.values[kind] = {kZooKeeperUnit};
  EXPECT_EQ(find_problems(state), Words{});
  auto steps = steps_of(state);
  ASSERT_GT(steps.size(), 3U);
  steps.erase(std::ranges::find_if(steps, [](const auto& s) { return s.contains("partd@"); }), steps.end());
  EXPECT_EQ(std::ranges::count_if(steps, [](const auto& s) { return s.ends_with("install-package"); }), 3);
}

TEST(Deploy, zookeeper_restarts_for_new_certificates_even_if_it_refuses_this_machine) {
  auto state = running_site();
  state.hosts[1].facts.values["certificates"] = {"old"};
  EXPECT_EQ(steps_of(state), (Words{"zkctl wait --can-stop db2", "2 restart zookeeper"}));
  state.cluster = {.unreachable = "unknown CA"};
  EXPECT_EQ(steps_of(state), (Words{"2 load-zookeeper-certificates", "zkctl cat format"}));
}

TEST(Deploy, a_current_site_needs_nothing_and_a_masked_unit_stays_down) {
  auto state = running_site();
  state.hosts[0].units.emplace_back("splitter-auto");
  state.hosts[0].facts.values["masked"] = {"splitter-auto"};
  EXPECT_EQ(find_problems(state), Words{});
  EXPECT_TRUE(plan_steps(state).empty());
}

TEST(Deploy, an_interrupted_upgrade_starts_the_stopped_host_before_it_stops_another) {
  auto state = running_site();
  state.package_hash = "new";
  state.hosts[0].facts.values["package"] = state.hosts[1].facts.values["package"] = {"new"};
  state.hosts[0].facts.values["pending"] = {"cantle"};
  state.hosts[1].facts.values["active"].erase("partd@p2");
  EXPECT_EQ(steps_of(state),
            (Words{"2 launch partd@p2", "2 start partd@p2", "zkctl wait --can-stop db1", "1 restart cantle",
                   "3 install-package", "zkctl wait --can-stop db3", "3 restart cantle"}));
}

TEST(Deploy, a_running_host_keeps_its_role_and_vote_until_its_data_has_moved) {
  EXPECT_EQ(steps_of(replacing_db2()),
            (Words{"4 join-zookeeper", "4 launch partd@p4", "4 start partd@p4", "zkctl md join t m4",
                   "zkctl md leave t m2", "zkctl node drain p2", "1 remove-zookeeper-member 2", "2 retire",
                   "zkctl node dead m2", "zkctl node dead p2", "1 revoke-roles", "3 revoke-roles", "4 revoke-roles"}));
}

TEST(Deploy, a_lost_host_leaves_before_its_successor_joins) {
  auto state = replacing_db2();
  state.leaving[0].unreachable = "no route";
  state.leaving[0].facts = {};
  expect_one_problem(state, "db2: its old servers are running");
  state.cluster.live = {"m1", "p1", "m3", "p3"};
  EXPECT_EQ(steps_of(state), (Words{"1 remove-zookeeper-member 2", "4 join-zookeeper", "4 launch partd@p4",
                                    "4 start partd@p4", "zkctl md leave t m2", "zkctl md join t m4",
                                    "zkctl node drain p2 --force", "zkctl node dead m2", "zkctl node dead p2"}));
}

TEST(Deploy, new_hosts_form_no_ensemble_while_the_old_one_is_down) {
  auto state = running_site();
  state.hosts = {state.hosts[0], new_host(2), new_host(3)};
  state.hosts[0].facts.values["active"].erase(kZooKeeperUnit);
  state.hosts[0].facts.values["serving"] = {};
  state.hosts[0].facts.values["member"] = {"1"};
  state.cluster = {.unreachable = "down"};
  EXPECT_EQ(steps_of(state), (Words{"1 start cantle-zookeeper", "zkctl cat format"}));
}

TEST(Deploy, restarting_every_host_is_downtime_for_a_table_with_one_replica) {
  auto state = running_site();
  for (auto& host : state.hosts) host.changed_files = {"cantle.conf"};
  EXPECT_EQ(downtime_reason(state, plan_steps(state)), "");
  state.cluster.tables[0].replicas = 1;
  EXPECT_NE(downtime_reason(state, plan_steps(state)), "");
  for (auto& host : state.hosts) host.changed_files = {"roles.conf", "host.pem"};
  EXPECT_EQ(downtime_reason(state, plan_steps(state)), "");
}

TEST(Deploy, a_host_gets_its_settings_only_after_the_previous_one_works_with_them) {
  auto state = running_site();
  state.hosts[0].changed_files = state.hosts[2].changed_files = {"cantle.conf"};
  Words expected;
  for (const std::string n : {"1", "3"})
    expected.insert(expected.end(), {"zkctl wait --can-stop db" + n, n + " save-files", n + " schedule-restart cantle",
                                     n + " install-files cantle.conf", n + " restart cantle", n + " confirm-files"});
  EXPECT_EQ(steps_of(state), expected);
}

TEST(Deploy, a_host_with_an_unknown_server_is_not_removed) {
  auto state = replacing_db2();
  state.leaving[0].facts.values["running"].insert("partd@p9");
  expect_one_problem(state, "db2: it runs p9");
}

TEST(Deploy, force_overrides_another_copy_only_if_that_has_no_further_servers) {
  auto state = running_site();
  state.revisions.advance("ours", 3);
  state.cluster.revision = {1, "theirs", 3};
  expect_one_problem(state, "this copy of the directory has diverged");
  state.force = true;
  EXPECT_EQ(find_problems(state), Words{});
  state.hosts[1].facts.values["revision"] = {"2 newer 4"};
  expect_one_problem(state, "this copy of the directory is stale");
}

TEST(Deploy, new_secrets_wait_if_they_would_need_downtime) {
  auto state = running_site();
  state.old_passwords = true;
  EXPECT_EQ(steps_of(state), Words{"rotate-secrets"});
  state.cluster.tables[0].replicas = 1;
  EXPECT_EQ(steps_of(state), Words{});
  EXPECT_EQ(find_advice(state).size(), 1U);
}

TEST(Deploy, the_checks_protect_existing_data) {
  auto state = running_site();
  state.hosts[1].facts.values["cluster"] = {};
  expect_one_problem(state, "db2: the data of p2 is missing");
  state.hosts[1].facts.values["cluster"] = {"c2"};
  expect_one_problem(state, "db2: its data belongs to cluster c2");
  state.hosts[1].changed_files = {"ca.pem", "host.key"};
  expect_one_problem(state, "db2: it has another CA");
  state = replacing_db2();
  state.hosts.pop_back();
  expect_one_problem(state, "table t has 3 replicas, but only 2");
}

bool mentions(const Words& texts, const std::string& part) {
  return std::ranges::any_of(texts, [&](const std::string& text) { return text.contains(part); });
}

TEST(Deploy, a_unit_that_runs_but_does_not_serve_is_restarted) {
  auto state = running_site();
  state.hosts[1].facts.values["serving"] = {};
  EXPECT_EQ(steps_of(state),
            (Words{"2 stop-unready cantle-zookeeper", "2 start cantle-zookeeper", "2 await-zookeeper"}));
  state = running_site();
  state.cluster.live.erase("p3");
  EXPECT_EQ(steps_of(state), Words{"3 restart-unregistered partd@p3"});
  // One that is not ready yet may be replaying its journal.
  state.hosts[2].facts.values["active"].erase("partd@p3");
  EXPECT_EQ(steps_of(state), (Words{"3 launch partd@p3", "3 start partd@p3"}));
}

TEST(Deploy, no_server_is_created_on_a_disk_that_is_not_mounted) {
  auto state = replacing_db2();
  auto& facts = state.hosts[2].facts.values;
  facts["missing"] = {"p4", "m4"};
  facts["storage"] = {"/srv/a/p4 9000 /"};
  expect_one_problem(state, "db4: /srv/a is on the root file system; mount its disk");
  state.hosts[0].facts.values["storage"] = {"/srv/a/p1 9000 /srv/a"};
  expect_one_problem(state, "db4: /srv/a is on the root file system; mount its disk");
  facts["storage"] = {"/srv/a/p4 9000 /srv"};
  EXPECT_EQ(find_problems(state), Words{});
}

TEST(Deploy, data_on_an_unmounted_disk_is_not_called_lost) {
  auto state = running_site();
  auto& facts = state.hosts[1].facts.values;
  facts["missing"] = {"p2"};
  facts["unmounted"] = {"/srv/a"};
  EXPECT_EQ(find_problems(state), Words{"db2: /srv/a is in /etc/fstab, but is not mounted; mount it; to deploy to the "
                                        "other hosts meanwhile, pass --skip db2"});
  facts["missing"] = facts["unmounted"] = facts["serving"] = {};
  facts["zookeeper-unmounted"] = {"/var/lib/cantle-zookeeper"};
  EXPECT_EQ(find_problems(state), Words{});  // the operator has moved the data
  facts["installed"].erase("zookeeper-data");
  expect_one_problem(state, "db2: ZooKeeper's data is on /var/lib/cantle-zookeeper, which is not mounted");
  state.reset_zookeeper = 2;
  EXPECT_EQ(find_problems(state), Words{});
}

TEST(Deploy, a_full_disk_stops_only_what_would_need_it) {
  auto state = running_site();
  auto& facts = state.hosts[0].facts.values;
  facts["storage"] = {"/srv/a/p1 0 /srv/a", "/usr 100 /", "/etc/cantle 100 /", "/var/lib/cantle-deploy 100 /"};
  EXPECT_EQ(find_problems(state), Words{});
  EXPECT_TRUE(mentions(find_advice(state), "db1: the file system on /srv/a has 0 MiB free"));
  state.package_hash = "new";
  state.package_mib = 50;
  for (auto& host : state.hosts) host.facts.values["architecture"] = {""};
  expect_one_problem(state, "db1: the file system on / has 100 MiB free, but this deploy needs 116 MiB");
  state.package_hash = "";
  facts["read-only"] = {"/srv/a"};
  expect_one_problem(state, "db1: the file system on /srv/a is read-only");
  facts["read-only"] = {};
  state.cluster.known.erase("p1");
  facts["missing"] = {"p1"};
  expect_one_problem(state, "db1: the file system on /srv/a has 0 MiB free, but this deploy needs 512 MiB");
}

TEST(Deploy, the_loss_of_two_hosts_gives_the_recovery_procedure_and_not_skip) {
  auto state = running_site();
  const auto lose = [&](size_t index) {
    state.hosts[index].unreachable = "no route";
    state.hosts[index].facts = {};
  };
  lose(1);
  EXPECT_TRUE(mentions(find_problems(state), "--skip db2"));
  EXPECT_EQ(recovery_procedure(state), "");

  lose(2);
  state.cluster = {.unreachable = "down"};
  state.hosts[0].facts.values["serving"] = {};
  EXPECT_FALSE(mentions(find_problems(state), "--skip"));
  EXPECT_TRUE(mentions(find_problems(state),
                       "--replace db2, then zkctl setup DIRECTORY NEW-HOST --replace db3, then "
                       "zkctl deploy DIRECTORY --package FILE --accept-loss"));

  state.leaving = {state.hosts[1]};
  state.skipped = {state.hosts[2]};
  state.hosts = {state.hosts[0], new_host(4)};
  expect_one_problem(state, "ZooKeeper has no majority without db2 and db3");
  EXPECT_FALSE(mentions(find_problems(state), "--replace db2"));
}

TEST(Deploy, the_loss_of_two_hosts_without_zookeeper_names_the_recovery_of_partitions) {
  auto state = running_site();
  for (const size_t number : {4, 5}) {
    EXPECT_EQ(find_advice(state), Words{});
    state.leaving.push_back(new_host(number));
    state.leaving.back().unreachable = "no route";
    state.cluster.known.insert(state.leaving.back().partds[0]);
  }
  EXPECT_TRUE(mentions(find_advice(state), "LOST MAJORITY"));
}

TEST(Deploy, zookeeper_gets_the_address_that_its_peers_connect_to) {
  auto state = running_site();
  auto& host = state.hosts[1];
  auto& facts = host.facts.values;
  const auto chosen = [&] { return choose_zookeeper_address(state, host).address; };
  host.waits_for_address = true;
  facts["address"] = {"203.0.113.2", "2001:db8::2", "192.0.2.2"};
  state.hosts[0].facts.values["resolves"] = {"db2 2001:db8::2", "db2 192.0.2.2", "db22 192.0.2.22"};
  for (const char* own : {"db2 127.0.1.1", "db2 2001:db8::2", "db2 203.0.113.2"}) {
    facts["resolves"] = {own};
    EXPECT_EQ(chosen(), "192.0.2.2") << own;
  }

  // Its private IPv4 address has not arrived, or is outside a NAT.
  facts["resolves"] = {"db2 2001:db8::2"};
  facts["address"] = {"10.0.0.2", "2001:db8::2"};
  facts["zookeeper-bound"] = {"10.0.0.2"};
  EXPECT_EQ(chosen(), "10.0.0.2");
  facts["serving"] = {};
  expect_one_problem(state, "db2: ZooKeeper needs the address 192.0.2.2");
  host.zookeeper_address = "10.0.0.2";
  EXPECT_EQ(chosen(), "10.0.0.2");
  host.zookeeper_address = "10.0.0.3";
  expect_one_problem(state, "db2: it does not have the address 10.0.0.3");
}

TEST(Deploy, zookeeper_follows_a_new_address_but_not_a_skipped_peer) {
  auto state = running_site();
  auto& facts = state.hosts[0].facts.values;
  facts["address"] = {"192.0.2.1", "198.51.100.1"};
  facts["zookeeper-address"] = {"192.0.2.1"};
  facts["resolves"] = {"db1 198.51.100.1"};
  EXPECT_EQ(choose_zookeeper_address(state, state.hosts[0]).address, "198.51.100.1");
  state.skipped = {state.hosts[2]};
  state.hosts.pop_back();
  EXPECT_EQ(choose_zookeeper_address(state, state.hosts[0]).address, "192.0.2.1");
}

}  // namespace
}  // namespace cantle::deploy

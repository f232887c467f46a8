// Runs the planner on modelled hosts, with an operator who makes mistakes and then follows the advice in each refusal.
// DEPLOY_SEEDS sets the number of seeds.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "cmd/zkctl-site/deploy/logic/checks.h"
#include "cmd/zkctl-site/deploy/logic/recovery.h"
#include "lib/common/base/random.h"
#include "test/unit/zkctl/deploy_model.h"

namespace cantle::deploy {
namespace {

using Tally = std::map<std::string, size_t>;

class ModelOperator {
 public:
  ModelOperator(uint64_t seed, Tally& tally) : random_(seed), tally_(tally) {}

  void run() {
    plan().own_ensemble = plan().resp = true;
    plaintext_ = random_.chance(0.5);
    plan().tls_stage = plaintext_ ? kTlsOff : kTlsRequired;
    for (const char* file : {"cantle.conf", "zoo.cfg", "roles.conf", "host.pem"}) edit(file, "good");
    for (int i = 0; i < 3; ++i) EXPECT_TRUE(plan().add_host(next_address()));
    converge();
    site_.cluster.tables = {{"t", 3, {"m1", "m2", "m3"}}};
    site_.replicas = {"p1", "p2", "p3"};
    for (int day = 0; day < 4 && !testing::Test::HasFailure(); ++day) {
      const auto copy = directory_;
      change();
      if (random_.chance(0.5)) deploy(directory_, 0.1);
      if (random_.chance(0.5)) change();
      if (random_.chance(0.6)) fault();
      converge();
      if (copy.revisions.current() != directory_.revisions.current()) deploy_stale(copy);
    }
  }

  std::string log;

 private:
  zkctl::setup::Plan& plan() { return directory_.plan; }
  std::string next_address() { return "db" + std::to_string(plan().hosts.size() + 1); }
  zkctl::setup::Host& any_host() {
    const auto hosts = plan().current_hosts();
    return plan().hosts[hosts[random_.below(hosts.size())].number - 1];
  }
  void edit(const std::string& file, const std::string& quality) {
    log += "edit " + file + ": " + quality + "\n";
    directory_.edits[file] = quality + std::to_string(random_.u64());
  }

  void change() {
    const auto address = any_host().address;
    const char* file = random_.chance(0.5) ? "cantle.conf" : "zoo.cfg";
    const auto kind = random_.below(7);
    if (random_.chance(0.3)) plaintext_ = false;
    if (kind == 0) edit(random_.chance(0.5) ? "roles.conf" : "host.pem", "good");
    if (kind == 1) edit(file, "good");
    if (kind == 2) edit(file, "bad");
    EXPECT_TRUE(kind == 3                                        ? plan().add_host(next_address())
                : kind == 4                                      ? plan().replace_host(address, next_address())
                : kind == 5                                      ? any_host().layout.spread(1 + random_.below(3), {})
                : kind == 6 && plan().current_hosts().size() > 3 ? plan().remove_host(address)
                                                                 : base::ok());
    directory_.commit();
  }

  // A permanent loss either leaves every majority, or takes ZooKeeper's. The others need zkctl recover.
  void fault() {
    const auto& host = any_host();
    auto& machine = site_.hosts[host.number];
    const auto kind = random_.below(5);
    log += "fault " + std::to_string(kind) + " on " + host.address + "\n";
    if (kind == 0) machine.up = false;
    if (kind == 1 && site_.is_available(host.number)) lose(host.number);
    if (kind == 2 && site_.is_available(host.number) && machine.data.size() > 1)
      machine.data.erase(host.layout.current().back().id(host.number));
    if (kind == 3 && site_.is_live("m" + std::to_string(host.number)))
      for (const size_t other : site_.cluster.ensemble)
        if (other != host.number) lose(other);
    if (kind != 4) return;
    for (const auto& [unit, files] : machine.running)
      if (!is_client(unit) && !unit.starts_with("replpush") && machine.works(unit) && random_.chance(0.5))
        machine.hung.insert(unit);
  }
  void lose(size_t host) {
    site_.hosts[host].up = false;
    lost_.insert(host);
  }

  bool take(ModelDirectory& directory, const Step& step) {
    const bool was_available = site_.is_available();
    const bool done = site_.perform(directory, step);
    log += (done ? "  " : "  FAILED ") + std::to_string(step.host) + " " + step.text() + "\n";
    ++tally_[step.action];
    EXPECT_TRUE(site_.is_available() || !was_available) << step.text() << " has taken a majority down";
    std::set<int> stages;
    for (const size_t member : site_.cluster.ensemble)
      if (const auto& host = site_.hosts[member]; host.works(kZooKeeperUnit))
        stages.insert(std::stoi(host.running.at(kZooKeeperUnit).at("zk-peers.auth")));
    EXPECT_TRUE(stages.empty() || *stages.rbegin() - *stages.begin() <= 1) << "ZooKeeper's servers share no secret";
    expect_compatible_tls();
    return done;
  }

  void expect_compatible_tls() {
    for (const size_t member : site_.cluster.ensemble) {
      if (!site_.hosts[member].works(kZooKeeperUnit)) continue;
      const size_t stage = std::stoul(site_.hosts[member].running.at(kZooKeeperUnit).at("zk.tls"));
      for (const auto& planned : plan().current_hosts())
        for (const auto& [unit, files] : site_.hosts[planned.number].running) {
          if (!site_.hosts[planned.number].works(unit)) continue;
          const bool uses_tls = is_zookeeper(unit) ? std::stoul(files.at("zk.tls")) >= kTlsUsed
                                                   : files.at("cantle.conf").contains("zks://");
          const bool refuses_plaintext = is_zookeeper(unit) ? stage == kTlsRequired : site_.tls_only.contains(member);
          EXPECT_TRUE(uses_tls ? stage >= kTlsAccepted : !refuses_plaintext)
              << unit << " on " << planned.address << " cannot connect to member " << member;
        }
    }
  }

  // As zkctl deploy --accept-loss. Returns "" or why it stopped.
  std::string deploy(ModelDirectory& directory, double interruptions) {
    log += "deploy\n";
    for (int round = 1; round <= kRoundsMax; ++round) {
      auto state = site_.survey(directory, skip_);
      state.plaintext_zookeeper = plaintext_;
      if (const auto problems = find_problems(state); !problems.empty()) return problems[0];
      const auto steps = plan_steps(state);
      if (steps.empty()) return "";
      for (const auto& step : steps) {
        if (random_.chance(interruptions)) return "interrupted";
        if (!take(directory, step)) return roll_back(step, interruptions);
      }
      if (steps.back().changes_directory()) round = 0;
    }
    return "too many rounds";
  }

  std::string roll_back(const Step& failed, double interruptions) {
    const auto take_all = [&](const std::vector<Step>& steps) {
      return std::ranges::all_of(
          steps, [&](const Step& step) { return !random_.chance(interruptions) && take(directory_, step); });
    };
    const auto rollback = plan_rollback(site_.survey(directory_, skip_), failed);
    if (!take_all(rollback) || !take_all(plan_restarts(site_.survey(directory_, skip_), rollback))) return "failed";
    for (const auto& step : rollback)
      for (const auto& [unit, files] : site_.hosts[step.host].running)
        EXPECT_TRUE(is_zookeeper(unit) || files.at("cantle.conf") == site_.hosts[step.host].files["cantle.conf"])
            << unit;
    return "failed";
  }

  bool restore_hosts() {
    bool any = !std::exchange(skip_, {}).empty();
    for (auto& [number, host] : site_.hosts)
      if (!host.up && !lost_.contains(number)) {
        host.reboot();
        any = true;
      }
    return any;
  }

  bool correct_files() {
    bool any = false;
    for (const auto& [file, text] : ModelFiles(directory_.edits))
      if (text.starts_with("bad")) {
        edit(file, "good");
        any = true;
      }
    return any;
  }

  bool follow(const std::string& advice) {
    const auto says = [&](const char* words) { return advice.contains(words) && ++tally_[words] > 0; };
    if (says("interrupted")) return true;
    if (advice == "failed") return correct_files() || restore_hosts();
    if (says("restore or replace")) return restore_hosts();
    if (says("when they return")) return restore_hosts();
    if (!advice.starts_with("db")) return false;
    const size_t host = std::stoul(advice.substr(2));
    if (says("--replace-disk"))
      return plan().hosts[host - 1].layout.replace_disk(zkctl::setup::kDefaultDisk).has_value();
    if (says("shut it down")) return lose(host), true;
    if (!says("restore access")) return false;
    if (skip_.empty() && says("--skip") && random_.chance(0.4)) return skip_.insert(host).second;
    return lost_.contains(host) ? plan().replace_host("db" + std::to_string(host), next_address()).has_value()
                                : restore_hosts();
  }

  void converge() {
    for (int attempt = 0;; ++attempt) {
      ASSERT_LT(attempt, 60);
      directory_.commit();
      const auto result = deploy(directory_, attempt < 10 ? 0.02 : 0);
      log += "result: " + result + "\n";
      if (testing::Test::HasFailure()) return;
      if (!result.empty()) {
        ASSERT_TRUE(follow(result)) << "the operator can do nothing about: " << result;
        continue;
      }
      EXPECT_EQ(site_.cluster.skipped.size(), skip_.size());
      if (!restore_hosts()) return expect_wanted_state();
    }
  }

  void expect_wanted_state() {
    EXPECT_FALSE(directory_.has_old_passwords());
    EXPECT_TRUE(site_.cluster.ensemble_closed);
    EXPECT_EQ(plan().tls_stage, plaintext_ ? kTlsOff : kTlsRequired);
    for (const size_t member : site_.cluster.ensemble) {
      EXPECT_NE(site_.tls_only.contains(member), plaintext_) << member;
      EXPECT_TRUE(plaintext_ ||
                  site_.hosts[member].running[kZooKeeperUnit]["host.pem"] == directory_.edits["host.pem"]);
    }
    for (const auto& host : plan().hosts)
      EXPECT_EQ(site_.cluster.ensemble.contains(host.number), host.metadata && !host.removed) << host.address;
    for (const auto& planned : plan().current_hosts()) {
      auto& host = site_.hosts[planned.number];
      EXPECT_EQ(host.files, directory_.files(planned));
      EXPECT_TRUE(site_.is_available(planned.number) && !host.saved && host.pending.empty()) << planned.address;
      EXPECT_EQ(host.running.size(), plan().unit_names(planned).size()) << planned.address;
      for (const auto& unit : plan().unit_names(planned))
        for (const auto& file : is_zookeeper(unit) ? Words{"zoo.cfg", "zk-peers.auth", "zk.tls"} : Words{"cantle.conf"})
          EXPECT_EQ(host.running[unit][file], host.files[file]) << planned.address << " " << unit;
    }
  }

  void deploy_stale(ModelDirectory copy) {
    for (auto edits = random_.below(8); edits > 0; --edits) {
      copy.edits["roles.conf"] += " diverged";
      copy.commit();
    }
    const auto before = tally_;
    EXPECT_NE(deploy(copy, 0).find("use that copy"), std::string::npos);
    EXPECT_EQ(tally_, before);
  }

  base::SeededRandom random_;
  Tally& tally_;
  ModelDirectory directory_;
  SiteModel site_;
  std::set<size_t> skip_, lost_;
  bool plaintext_ = false;
};

TEST(DeployProperty, no_deploy_takes_a_majority_down_and_repeating_it_reaches_the_plan) {
  const char* seeds = std::getenv("DEPLOY_SEEDS");
  Tally tally;
  for (uint64_t seed = 1; seed <= (seeds != nullptr ? std::stoul(seeds) : 200); ++seed) {
    ModelOperator person(seed, tally);
    person.run();
    ASSERT_FALSE(HasFailure()) << person.log << "seed " << seed;
  }
  for (const char* event :
       {"restore-files", "stop-unready", "rebuild", "retire", "rotate-secrets", "interrupted", "--skip",
        "--replace-disk", "restart-unregistered", "zookeeper-tls-stage", "bind-zookeeper"})
    EXPECT_GT(tally[event], 0U) << event;
}

}  // namespace
}  // namespace cantle::deploy

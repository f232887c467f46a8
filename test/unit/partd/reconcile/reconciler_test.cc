// The shared reconciler, with a policy that records its decisions. The tests of PushServer and QuorumTables cover the
// two real policies.
#include "cmd/partd/reconcile/logic/reconciler.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/common/base/random.h"

namespace cantle::proto::reconcile {
namespace {

using Actions = std::vector<std::string>;

// A map and the replicas of server p1. Partitions and assignments are named by the test, and their IDs are generated.
struct Site {
  model::PartitionId partition(const std::string& name) {
    const auto [it, added] = partitions.try_emplace(name);
    if (added) it->second = model::PartitionId::draw(random);
    return it->second;
  }
  // An assignment has the name of its partition, unless the test needs several.
  model::AssignmentId id(const std::string& name) {
    const auto [it, added] = ids.try_emplace(name);
    if (added) it->second = model::AssignmentId::draw(random);
    return it->second;
  }
  std::string name(const model::AssignmentId& assignment) const {
    for (const auto& [text, known] : ids)
      if (known == assignment) return text;
    return "-";
  }
  model::Assignment assignment(const std::string& name, const std::string& source, const std::string& on) {
    model::Assignment a;
    a.server = {on};
    a.id = id(on == server.name ? name : name + "@" + on);
    a.state = model::AssignmentState::available;
    a.since = {1};
    if (!source.empty()) a.source = id(source);
    return a;
  }
  void add(const std::string& name, const std::string& source = "", const std::string& on = "p1") {
    model::Partition p;
    p.id = partition(name);
    p.region.value = static_cast<uint32_t>(map.partitions.size() + 1);
    p.interval = {name, name + "~"};
    p.assignments = {assignment(name, source, on)};
    map.partitions.put(std::move(p));
  }
  model::EndedPartition& end(const std::string& name, const std::string& source) {
    auto& e = map.ended.emplace_back();
    e.id = partition(name);
    e.interval = {name, name + "~"};
    e.at = {map.ended.size() + 1};
    e.parent_assignments = {assignment(name, source, "p1")};
    return e;
  }
  void split(const std::string& parent, const std::string& low, const std::string& high,
             const std::string& source = "") {
    auto& e = end(parent, source);
    e.low = partition(low);
    e.high = partition(high);
  }
  void merge(const std::string& low, const std::string& high, const std::string& into, const std::string& source = "") {
    for (const auto& input : {low, high}) end(input, source).into = partition(into);
  }
  void hold(const std::string& name, bool creating = false) { live[partition(name)] = {id(name), creating}; }

  base::SeededRandom random{7};
  std::map<std::string, model::PartitionId> partitions;
  std::map<std::string, model::AssignmentId> ids;
  model::ServerId server{"p1"};
  std::string table = "t";
  model::Metadata map;
  std::map<model::PartitionId, Reconciler::Live> live;
  std::set<model::AssignmentId> aside, lost, busy;
  bool first_map = false, wiped = false, wait = false;
  std::string last_text;
};

class RecordingPolicy final : public Reconciler {
 public:
  explicit RecordingPolicy(Site& site)
      : Reconciler({site.server, site.table, site.map, site.first_map, site.wiped}), site_(site) {}

  Actions run() {
    replay();
    for (const auto& p : in_.map.partitions)
      if (!place(p)) return actions_;
    const auto replicas = site_.live;
    for (const auto& [partition, replica] : replicas) review(partition, replica.id);
    return actions_;
  }

 private:
  void record(std::string action, const std::vector<Id>& ids) {
    for (const auto& id : ids) action += " " + site_.name(id);
    actions_.push_back(std::move(action));
  }
  void remove(const Id& id) {
    std::erase_if(site_.live, [&](const auto& entry) { return entry.second.id == id; });
  }
  void add(const Child& child) {
    if (!child.assignment.none()) site_.live[child.partition] = {child.assignment};
  }

  std::optional<Live> live(const model::PartitionId& partition) const override {
    const auto it = site_.live.find(partition);
    return it == site_.live.end() ? std::nullopt : std::optional(it->second);
  }
  bool stored(const Id& id) const override { return site_.aside.contains(id); }
  void create(const Wanted& wanted) override {
    record("create", {wanted.id.assignment});
    add(wanted.id);
  }
  bool stop(const Id& id, const Ended&) override { return !site_.busy.contains(id); }
  void split(const Id& parent, const Ended&, const Child& low, const Child& high) override {
    record("split", {parent, low.assignment, high.assignment});
    remove(parent);
    add(low);
    add(high);
  }
  void merge(const Id& low, const Id& high, const Ended&, const Ended&, const Child& target) override {
    record("merge", {low, high, target.assignment});
    remove(low);
    remove(high);
    add(target);
  }
  void say(Say line) override {
    record(line.what, {});
    site_.last_text = line.text;
  }
  void exit(Exit reason) override {
    record("exit", {});
    site_.last_text = reason.text;
  }
  void retire(const Id& id, std::string_view) override {
    record("retire", {id});
    remove(id);
    site_.aside.insert(id);
  }
  bool must_wait(const model::PartitionId&) const override { return site_.wait; }
  bool lost(const Wanted& missing) override { return site_.lost.contains(missing.id.assignment); }
  void merge_alone(const Id& id, const Ended&, const Ended&, const Child& target) override {
    record("alone", {id, target.assignment});
    remove(id);
  }
  void review_unlisted(const Id& id, const Ended* ended) override {
    record(ended != nullptr ? "ended" : "unlisted", {id});
  }

  Site& site_;
  Actions actions_;
};

Actions run_pass(Site& site) { return RecordingPolicy(site).run(); }

TEST(Reconciler, creates_only_this_servers_missing_replicas_and_only_once) {
  Site site;
  site.add("a");
  site.add("b");
  site.add("c", "", "p2");
  site.hold("a");
  EXPECT_EQ(run_pass(site), Actions{"create b"});
  EXPECT_EQ(run_pass(site), Actions{});
}

TEST(Reconciler, does_not_create_an_assignment_that_is_set_aside) {
  Site site;
  site.add("a");
  site.aside = {site.id("a")};
  EXPECT_EQ(run_pass(site), Actions{});
}

TEST(Reconciler, a_replica_that_must_wait_is_neither_created_nor_lost) {
  Site site;
  site.add("a");
  site.add("b");
  site.lost = {site.id("a")};
  site.wait = true;
  EXPECT_EQ(run_pass(site), Actions{});
}

TEST(Reconciler, retires_a_replica_that_moved) {
  Site site;
  site.add("a", "", "p2");
  site.hold("a");
  EXPECT_EQ(run_pass(site), Actions{"retire a"});
}

TEST(Reconciler, retires_an_older_assignment_before_it_creates_the_new_one) {
  Site site;
  site.add("a");
  site.live[site.partition("a")] = {site.id("old")};
  EXPECT_EQ(run_pass(site), (Actions{"retire old", "create a"}));
}

TEST(Reconciler, s06_a_lost_replica_is_reported_with_the_fix_and_stops_only_a_starting_server) {
  Site site;
  site.add("a");
  site.add("b");
  site.lost = {site.id("a")};
  site.first_map = true;
  EXPECT_EQ(run_pass(site), Actions{"exit"});
  EXPECT_TRUE(std::exchange(site.last_text, {}).ends_with("zkctl node replace p1 NEW"));
  site.first_map = false;
  EXPECT_EQ(run_pass(site), (Actions{"copy-lost", "create b"}));
  EXPECT_TRUE(site.last_text.ends_with("zkctl node replace p1 NEW"));
}

TEST(Reconciler, s06_a_wiped_server_has_lost_whatever_its_first_map_assigns) {
  Site site;
  site.add("a");
  site.wiped = site.first_map = true;
  EXPECT_EQ(run_pass(site), Actions{"exit"});
  site.first_map = false;
  EXPECT_EQ(run_pass(site), Actions{"create a"});
}

TEST(Reconciler, s52_absence_from_the_map_does_not_retire_a_replica) {
  Site site;
  site.hold("a");
  EXPECT_EQ(run_pass(site), Actions{"unlisted a"});
}

TEST(Reconciler, s42_replays_missed_splits_and_merges_in_order) {
  Site site;
  site.split("a", "b", "c");
  site.merge("b", "c", "d", "a");
  site.split("d", "e", "f", "b");
  site.add("e", "d");
  site.add("f", "", "p2");
  site.hold("a");
  EXPECT_EQ(run_pass(site), (Actions{"split a b c", "merge b c d", "split d e -"}));
  EXPECT_EQ(run_pass(site), Actions{});
}

TEST(Reconciler, retires_replicas_whose_successors_are_all_elsewhere) {
  Site site;
  site.split("a", "b", "c");
  site.merge("x", "y", "z");
  for (const char* name : {"b", "c", "z"}) site.add(name, "", "p2");
  for (const char* name : {"a", "x", "y"}) site.hold(name);
  EXPECT_EQ(run_pass(site), (Actions{"retire a", "retire x", "retire y"}));
}

// Even if no child is left here, a parent that the store is working on must not be retired.
TEST(Reconciler, a_split_waits_until_the_store_has_finished_with_the_parent) {
  Site site;
  site.split("a", "b", "c");
  site.hold("a", true);
  EXPECT_EQ(run_pass(site), Actions{"ended a"});
  site.hold("a");
  site.busy = {site.id("a")};
  EXPECT_EQ(run_pass(site), Actions{"ended a"});
  site.busy.clear();
  EXPECT_EQ(run_pass(site), Actions{"retire a"});
}

TEST(Reconciler, a_merge_waits_until_both_inputs_are_created) {
  Site site;
  site.merge("a", "b", "c");
  site.add("c", "a");
  site.wait = true;
  site.hold("a");
  site.hold("b", true);
  auto waiting = run_pass(site);
  std::ranges::sort(waiting);
  EXPECT_EQ(waiting, (Actions{"ended a", "ended b"}));
  site.hold("b");
  EXPECT_EQ(run_pass(site), Actions{"merge a b c"});
}

TEST(Reconciler, the_policy_decides_about_a_merge_with_one_input) {
  for (const std::string present : {"a", "b"}) {
    Site site;
    site.merge("a", "b", "c");
    site.add("c", "a");
    site.hold(present);
    EXPECT_EQ(run_pass(site), (Actions{"alone " + present + " c", "create c"}));
  }
}

TEST(Reconciler, a_replica_that_was_replaced_before_a_split_is_not_split) {
  Site site;
  site.split("a", "b", "c");
  site.add("b", "a");
  site.live[site.partition("a")] = {site.id("old")};
  EXPECT_EQ(run_pass(site), (Actions{"create b", "ended old"}));
}

TEST(Reconciler, a_quorum_replica_is_split_only_at_a_cut) {
  Site site;
  site.map.replication = model::Replication::quorum;
  site.split("a", "b", "c");
  site.add("b", "a");
  site.wait = true;
  site.hold("a");
  EXPECT_EQ(run_pass(site), Actions{"ended a"});
  site.map.ended[0].cut = model::CutEnd{};
  EXPECT_EQ(run_pass(site), Actions{"split a b -"});
}

TEST(Reconciler, s36_only_an_older_map_is_a_regression) {
  model::Metadata map;
  map.txnseq = {5};
  EXPECT_FALSE(regression("t", map, {4}));
  EXPECT_FALSE(regression("t", map, {5}));
  EXPECT_EQ(regression("t", map, {6}).value().what, "map-regressed");
}

TEST(Lineage, visits_each_ancestor_once_and_tells_whether_they_came_with_the_table) {
  Site site;
  site.split("a", "b", "c");
  site.merge("b", "c", "d", "a");
  site.add("d", "b");
  const Lineage lineage(site.map, site.server);
  Actions visited;
  const auto initial = [&] {
    visited.clear();
    const auto& d = site.map.partitions.front();
    return lineage.visit_ancestors(d.id, d.assignments[0], [&](const model::AssignmentId& id) {
      visited.push_back(site.name(id));
      return true;
    });
  };
  EXPECT_TRUE(initial());
  EXPECT_EQ(visited, (Actions{"b", "c", "a"}));
  EXPECT_EQ(lineage.last_end(), site.map.ended.back().at);

  site.map.ended[0].parent_assignments[0].since = {2};  // it was moved here
  EXPECT_FALSE(initial());
  site.map.ended.erase(site.map.ended.begin());  // the map has forgotten it
  EXPECT_FALSE(initial());
  EXPECT_EQ(visited, (Actions{"b", "c"}));
}

}  // namespace
}  // namespace cantle::proto::reconcile

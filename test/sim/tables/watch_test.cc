// Watches under faults and repartitioning: the production state machine against production servers.
//
// Consumers are prompt, filtering or slow. Replaying each watch must reproduce the table.
#include <gtest/gtest.h>

#include "cmd/partd/engine/index/readers.h"
#include "lib/client/watch/logic/watcher.h"
#include "test/sim/daemons.h"
#include "test/sim/push/push_world.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rpc.h"

namespace cantle::sim {
namespace {

struct WatchedTable {
  Scheduler& scheduler;
  Network& network;
  std::string name;
  std::function<proto::watch::Watcher::MapPtr()> map;
  std::function<std::vector<model::ServerId>()> servers;
};

// Records the changes of a watch. At random events it pauses, or restarts from its cursor. After FEED_LOST it starts
// again with the current contents, as an application would.
class WatchConsumer {
 public:
  WatchConsumer(const WatchedTable& table, const std::string& host, std::string key_prefix, Duration delay,
                Duration pause_max)
      : prefix(std::move(key_prefix)), table_(table), process_(table.scheduler, host, "client"), pause_max_(pause_max) {
    process_.after(delay, [this] { open(""); });
  }
  void stop_pausing() { pause_max_ = {}; }

  const std::string prefix;
  std::map<std::string, std::vector<model::WatchEvent>> changes;
  std::string lost, failure;
  bool synced = false;

 private:
  void open(const std::string& cursor) {
    process_.kill();
    process_.restart();
    machine_.emplace(process_.random().u64() | 1, table_.name, model::WatchOptions{prefix, cursor, true, 10min});
    paused_ = synced = false;
    step();
  }

  void step() {
    const auto effects = machine_->step(process_.now());
    process_.cancel(timer_);
    if (effects.wake_at) timer_ = process_.after(*effects.wake_at - process_.now(), [this] { step(); });
    if (effects.fetch_map)
      process_.after(table_.scheduler.between(1ms, 50ms), [this, map = table_.map()] {
        machine_->on_map(map, table_.servers(), process_.now());
        consume();
      });
    for (const auto& send : effects.interrupts) call(send, [](const Network::Answer&) {});
    for (const auto& send : effects.polls)
      call(send, [this, from = send.to](const Network::Answer& answer) {
        machine_->on_reply(from, decode_answer<model::WatchReply>(answer), process_.now());
        consume();
      });
  }

  void call(const proto::watch::Send& send, const std::function<void(const Network::Answer&)>& done) {
    table_.network.call(process_, send.to.name + "/partd", Rpc{"watch", wire::encode(send.request)},
                        proto::watch::kPollTimeout, done);
  }

  void consume() {
    while (!paused_) {
      const auto next = machine_->next();
      if (!next) return ended(next.error());
      if (!*next) break;
      const auto& event = **next;
      if (event.is_change()) changes[event.key].push_back(event);
      synced = synced || event.type == model::WatchEvent::Type::synced;
      if (pause_max_ > 0s && process_.random().chance(0.04)) pause();
    }
    step();
  }

  void pause() {
    paused_ = true;
    process_.after(table_.scheduler.between(0ms, pause_max_), [this] {
      paused_ = false;
      process_.random().chance(0.5) ? open(machine_->cursor()) : consume();
    });
  }

  void ended(const base::Error& error) {
    (error.code == base::Code::feed_lost ? lost : failure) = to_string(error);
    changes.clear();
    if (failure.empty()) open("");
  }

  const WatchedTable& table_;
  Process process_;
  Duration pause_max_;
  std::optional<proto::watch::Watcher> machine_;
  EventId timer_{};
  bool paused_ = false;
};

// Runs a prompt, a filtering and a slow consumer during `run`, then waits until `compare` accepts each.
std::string check_watches(const WatchedTable& table, bool may_lose, const std::function<Verdict()>& run,
                          const std::function<std::string(const WatchConsumer&)>& compare,
                          std::deque<WatchConsumer>& consumers) {
  consumers.emplace_back(table, "w1", "", 10ms, 20ms);
  consumers.emplace_back(table, "w2", "k", table.scheduler.between(10ms, 4s), 300ms);
  consumers.emplace_back(table, "w3", "", table.scheduler.between(10ms, 3s), 8s);
  if (auto verdict = run(); !verdict.violation.empty()) return verdict.violation;
  for (auto& consumer : consumers) consumer.stop_pausing();
  for (const auto& consumer : consumers) {
    const auto problem = [&] { return consumer.synced ? compare(consumer) : "the watch does not catch up"; };
    for (int i = 0; i < 150 && !problem().empty(); i++) table.scheduler.run_for(200ms);
    if (!consumer.failure.empty()) return consumer.failure;
    if (!may_lose && !consumer.lost.empty()) return "no history was discarded, but: " + consumer.lost;
    if (!problem().empty()) return problem();
  }
  return "";
}

// The events of each key must be the end of its committed history, and lead to its final value.
std::string compare_with_ledger(const QuorumWorld& world, const WatchConsumer& consumer) {
  const auto& timelines = world.ledger.timelines(0);
  for (const auto& [key, events] : consumer.changes)
    if (!key.starts_with(consumer.prefix) || !timelines.contains(key)) return "the watch has the unexpected key " + key;
  for (const auto& [key, line] : timelines) {
    const auto seen = consumer.changes.find(key);
    if (seen == consumer.changes.end()) {
      if (key.starts_with(consumer.prefix) && !line.back().deleted) return "the watch lacks the key " + key;
      continue;
    }
    const auto& events = seen->second;
    const auto same = [](const model::WatchEvent& event, const QuorumLedger::Written& written) {
      return event.version == written.version && (event.type == model::WatchEvent::Type::del) == written.deleted;
    };
    if (events.size() > line.size() || !std::equal(events.rbegin(), events.rend(), line.rbegin(), same))
      return "the watch skips, repeats or reorders changes of " + key;
    if (!line.back().deleted &&
        events.back().value != world.ledger.contents(0, world.map(0)->find(key)->id).at(key).value)
      return "the watch has the wrong value of " + key;
  }
  return "";
}

Verdict run_quorum_watch(uint64_t seed) {
  base::SeededRandom random(seed * 59 + 19);
  auto chaos = seed % 2 == 0 ? QuorumChaos::draw_everything(random) : QuorumChaos::draw_merges(random);
  chaos.partitions = 1;
  QuorumWorld world(seed, chaos);
  if (chaos.forgets) world.engine.epochs_kept = static_cast<uint32_t>(1 + seed % 3);
  const auto servers = [&] {
    std::vector<model::ServerId> ids;
    for (const auto& host : world.hosts) ids.push_back(host->id);
    return ids;
  };
  const WatchedTable table{world.scheduler, world.network, "q0", [&] { return world.map(0); }, servers};
  std::deque<WatchConsumer> consumers;
  const auto problem = check_watches(
      table, chaos.forgets || chaos.losses || chaos.flip, [&] { return world.run(); },
      std::bind_front(compare_with_ledger, std::cref(world)), consumers);
  if (!problem.empty()) world.violation(problem);
  return world.verdict();
}
const Simulation quorum_watch("quorum_watch", run_quorum_watch);

TEST(SimWatch, a_quorum_watch_has_each_change_once_and_in_order) { run_seeds("quorum_watch", 150, run_quorum_watch); }

// The newest event of each key must be the table's record. If a server lost data, the watch may be ahead of the table.
std::string compare_with_replicas(PushWorld& world, bool loses_writes, const WatchConsumer& consumer) {
  std::map<std::string, model::WatchEvent> newest;
  for (const auto& [key, events] : consumer.changes)
    newest[key] = *std::max_element(events.begin(), events.end(),
                                    [](const auto& a, const auto& b) { return a.version < b.version; });
  std::string problem;
  const auto check = [&](std::string_view key, const store::Found& found) {
    if (!key.starts_with(consumer.prefix)) return true;
    const auto event = newest[std::string(key)];
    newest.erase(std::string(key));
    const bool same = event.version == found.version && event.value == found.value;
    if (!same && !(loses_writes && event.version > found.version))
      problem = "the watch has version " + to_string(event.version) + " of " + std::string(key) + ", not " +
                to_string(found.version);
    return true;
  };
  const auto map = world.cluster().maps.current("t");
  for (const auto& partition : map->partitions) {
    const auto& node = world.host(partition.assignments.front().server.name).partd_node;
    if (!node || !node->engine() ||
        !node->engine()->readers().scan(partition.id, {.from = "", .to = "", .bytes_max = SIZE_MAX}, check))
      return "a replica cannot be read";
  }
  for (const auto& [key, event] : newest)
    if (event.type == model::WatchEvent::Type::put &&
        (!loses_writes || world.history().acknowledged("t", key) > event.version))
      return "the watch missed the delete of " + key;
  return problem;
}

Verdict run_push_watch(uint64_t seed) {
  Scheduler dice(seed);
  Chaos chaos = seed % 2 == 0 ? Chaos::draw(dice.random()) : Chaos::draw_merges(dice.random());
  chaos.tables = false;
  const bool collects = seed % 3 == 0;
  if (collects) chaos.lasts *= 2, chaos.every_max = 2s;
  // With many keys, a missed change is rarely hidden by a later one.
  PushWorld world(seed, chaos, {.think_max = 80ms, .keys = 120, .del = 0.3});
  auto& cluster = world.cluster();
  const std::function<void()> note_tombstones = [&] {
    world.checks().note_tombstones();
    cluster.scheduler.after(100ms, note_tombstones);
  };
  if (collects)
    cluster.scheduler.after(1ms, [&] {
      const model::ops::SetOption grace{"tombstone_grace", "1"};
      EXPECT_TRUE(cluster.maps.change({"t", model::ChangeId::draw(dice.random()), {grace}}));
      world.unsettled = [&] { return world.checks().note_tombstones() == 0 ? "" : "tombstones are not collected"; };
      note_tombstones();
    });
  const auto servers = [&] {
    std::vector<model::ServerId> ids;
    for (const auto& [name, host] : cluster.hosts)
      if (host->partd.alive()) ids.push_back(host->id);
    return ids;
  };
  const WatchedTable table{cluster.scheduler, cluster.network, "t", [&] { return cluster.maps.current("t"); }, servers};
  const bool loses_writes = chaos.lose_server || chaos.wipe || chaos.flip || (collects && chaos.replace);
  std::deque<WatchConsumer> consumers;
  const auto problem = check_watches(
      table, collects, [&] { return world.run(); },
      std::bind_front(compare_with_replicas, std::ref(world), loses_writes), consumers);
  if (!problem.empty()) world.checks().fail(problem);
  return world.verdict();
}
const Simulation push_watch("push_watch", run_push_watch);

TEST(SimWatch, replaying_a_push_watch_reproduces_the_table) { run_seeds("push_watch", 150, run_push_watch); }

}  // namespace
}  // namespace cantle::sim

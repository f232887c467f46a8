// Arrivals, departures, abandoned transitions and replica count changes, under the faults of both worlds.
#include <gtest/gtest.h>

#include "cmd/splitter/logic/auto_split.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/control/route/sizing.h"
#include "test/sim/push/push_world.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rebalancer.h"
#include "test/sim/txn/txn_clients.h"

namespace cantle::sim {
namespace {

constexpr size_t kRebalanceServers = 6;

// The world commits one operation at a time, so a batch is checked first to keep it atomic.
void commit_batch(QuorumWorld& w, size_t table, const std::vector<model::Operation>& operations) {
  auto& random = w.scheduler.random();
  const model::ApplyContext context{model::TxnId::draw(random), model::ChangeId::draw(random), std::string(32, 'h')};
  const auto next = model::apply(w.map(table).get(), operations, context);
  // A late transaction can name a server that has the partition by now, or goals for an earlier replica count.
  if (!next && next.error().code == base::Code::invalid && next.error().detail != "server-twice" &&
      next.error().detail != "goal")
    w.violation("a transaction is invalid: " + next.error().text);
  if (next)
    for (const auto& operation : operations) (void)w.commit(table, operation);
}

Rebalancer::Hooks rebalancer_hooks(QuorumWorld& w, size_t table) {
  const auto live = [&w](const model::ServerId& id) {
    return std::any_of(w.hosts.begin(), w.hosts.end(), [&](const auto& host) {
      return host->id == id && host->process.alive() && w.coord.reachable(id.name);
    });
  };
  return {[&w, table] { return w.map(table); }, [&w, table](const auto& batch) { commit_batch(w, table, batch); }, live,
          [&w] { return w.striking(); }};
}

std::string unsettled_placement(QuorumWorld& w, size_t table, const Rebalancer& rebalancer) {
  if (auto why = rebalancer.unsettled(); !why.empty()) return why;
  for (const auto& p : w.map(table)->partitions)
    if (w.leader(p.id) == nullptr || w.leader(p.id)->id != p.preferred_leader)
      return "a preferred leader does not lead";
  return "";
}

QuorumChaos draw_rebalance_chaos(base::Random& random) {
  auto chaos = QuorumChaos::draw(random);
  chaos.servers = 3;
  chaos.spares = kRebalanceServers - 3;
  chaos.partitions = 1;
  chaos.points = {"k1", "n"};
  chaos.moves = random.chance(0.3);
  chaos.splits = chaos.merges = random.chance(0.3);
  chaos.losses = !chaos.flip && random.chance(0.3);
  return chaos;
}

Verdict run_quorum_rebalance(uint64_t seed) {
  base::SeededRandom random(seed * 59 + 19);
  const auto chaos = draw_rebalance_chaos(random);
  QuorumWorld w(seed, chaos);
  // A single replica cannot survive a damaged or lost disk.
  Rebalancer rebalancer(w.scheduler, w.coord, rebalancer_hooks(w, 0), kRebalanceServers, 3,
                        {chaos.flip || chaos.losses ? 3U : 1U, 3, 5});
  w.unsettled = [&] { return unsettled_placement(w, 0, rebalancer); };
  return w.run();
}

// A table with hash slots and the options of a new site. `splitter auto` splits it as servers arrive, while
// transactions run on it and on a second table. The splitter is told that each hash value holds one byte.
class ScaleOutWorld {
 public:
  explicit ScaleOutWorld(uint64_t seed) : random_(seed * 71 + 29), world_(seed, draw_chaos()), clients_(world_, seed) {
    set_option(model::kPlacementOption, model::kCopysetsValue);
    set_option(model::kBucketsPerServerOption, "1");
    set_option(model::kSplitBytesMaxOption, std::to_string(kSplitBytesMax));
    set_option("split_bytes", std::to_string(split_bytes_));
    set_option("split_cooldown", "1");  // a merged partition is not split again before this time
  }

  Verdict run() {
    world_.network.faults().late_max = kLateMax;
    world_.set_up();
    clients_.start(10);
    run_splitter();
    world_.run_faults();
    clients_.stop();
    world_.unsettled = [this, quiet = world_.scheduler.now() + 2 * kLateMax] {
      return world_.scheduler.now() < quiet ? "delayed requests can still arrive" : unsettled();
    };
    world_.finish();
    clients_.commit_everywhere(10s);
    clients_.verify();
    return world_.verdict();
  }

 private:
  static constexpr size_t kTable = 1, kPartitionsMax = 128;
  static constexpr uint64_t kSplitBytesMax = uint64_t{16} << 30;
  static constexpr Duration kLateMax = 1s;

  QuorumChaos draw_chaos() {
    auto chaos = draw_rebalance_chaos(random_);
    chaos.clients = 0;
    chaos.partitions = 2;
    chaos.last_table_hashed = true;
    chaos.hash_function = "slots";
    chaos.split_keys = TxnClients::split_keys();
    chaos.points = {chaos.split_keys[1]};
    return chaos;
  }
  void set_option(const std::string& name, const std::string& value) {
    CHECK(world_.commit(kTable, model::ops::SetOption{name, value}));
  }

  void run_splitter() {
    world_.scheduler.after(world_.scheduler.between(100ms, 500ms), [this] { run_splitter(); });
    const auto map = world_.map(kTable);
    if (map->partitions.size() > kPartitionsMax) world_.violation("the split size does not grow with the table");
    proto::auto_split::Measured measured{world_.scheduler.now(), map, {}, route::count_members(rebalancer_.servers())};
    for (const auto& p : map->partitions)
      for (const auto& a : p.assignments)
        if (const auto width = model::hash_range(p.interval).width(); world_.coord.reachable(a.server.name))
          measured.replicas[a.id] = {width, width, {}};
    for (const auto& effect : splitter_.step(measured))
      if (const auto* split = std::get_if<proto::auto_split::Split>(&effect))
        world_.split(kTable, split->partition, *model::bucket_split_point(map->find(split->partition)->interval));
  }

  std::string unsettled() {
    const auto map = world_.map(kTable);
    const auto servers = route::count_members(rebalancer_.servers());
    if (model::bucket_count(*map) < servers) return "there are fewer buckets than servers";
    const auto limit = route::split_size(model::kHashValues, map->replicas, servers, split_bytes_, kSplitBytesMax);
    for (const auto& p : map->partitions)
      if (model::being_reshaped(p) || model::hash_range(p.interval).width() > limit) return "a split is outstanding";
    return unsettled_placement(world_, kTable, rebalancer_);
  }

  base::SeededRandom random_;
  QuorumWorld world_;
  TxnClients clients_;
  Rebalancer rebalancer_{
      world_.scheduler, world_.coord, rebalancer_hooks(world_, kTable), kRebalanceServers, 3, {3, 5}};
  // Splits by size give 16 to 32 partitions, which makes a seed slow.
  const uint64_t split_bytes_ = random_.chance(0.05) ? uint64_t{1} << 20 : model::kHashValues;
  proto::AutoSplit splitter_;
};

// Three or four hosts with two servers each. Whole hosts restart while the table is rebalanced and servers are drained.
// After every committed map, no host has more of a partition's voters than it must.
class PlacementWorld {
 public:
  explicit PlacementWorld(uint64_t seed) : random_(seed * 73 + 31), world_(seed, draw_chaos()) {
    rebalancer_.use_hosts(hosts_, random_.chance(0.3) ? Duration(1s) : Duration(1h));
    CHECK(world_.commit(0, model::ops::SetOption{"move_copies", "1"}));  // so that most moves start late
  }

  Verdict run() {
    raise_limits();
    rebalancer_.on_submit = [this] { raise_limits(); };
    world_.on_commit = [this](const model::Metadata& map) { check(map); };
    world_.unsettled = [this] { return unsettled_placement(world_, 0, rebalancer_); };
    restart_hosts();
    return world_.run();
  }

 private:
  QuorumChaos draw_chaos() {
    auto chaos = draw_rebalance_chaos(random_);
    chaos.spares = 2 * hosts_ - 3;
    chaos.points = {"k1", "k2", "k3", "k4", "n"};
    chaos.moves = chaos.losses = false;  // the world's own replacements go to random servers
    chaos.lasts = 10s;
    return chaos;
  }

  void restart_hosts() {
    world_.scheduler.after(world_.scheduler.between(500ms, 2s), [this] {
      const auto host = random_.below(hosts_);
      const auto down_for = world_.scheduler.between(200ms, 2s);
      for (size_t i = host; i < world_.hosts.size() && world_.striking(); i += hosts_) {
        world_.kill(*world_.hosts[i]);
        world_.scheduler.after(down_for, [this, i] { world_.start(*world_.hosts[i]); });
      }
      world_.scheduler.after(down_for, [this] { restart_hosts(); });
    });
  }

  // Drains and dead servers can leave too few hosts, and what is planned then takes a while to undo. A server that is
  // merely down could still take a replica, unless a repair cannot wait for it.
  void raise_limits() {
    const auto& servers = rebalancer_.servers();
    const bool repairing = std::ranges::any_of(servers, &route::Server::dead);
    std::map<std::string, size_t> usable;
    for (const auto& s : servers) usable[s.host] += s.member() && (s.live || !repairing) ? 1 : 0;
    const auto capacity = [&](size_t per_host) {
      size_t sum = 0;
      for (const auto& [host, count] : usable) sum += std::min(count, per_host);
      return sum;
    };
    for (auto& [replicas, limit] : limits_)
      while (limit < replicas && capacity(limit) < replicas) ++limit;
  }

  void check(const model::Metadata& map) {
    for (const auto& p : map.partitions) {
      const auto voters = model::should_vote(p);
      std::map<std::string, size_t> on_host;
      for (const auto* voter : voters) {
        const auto& host = std::ranges::find(rebalancer_.servers(), voter->server, &route::Server::id)->host;
        if (++on_host[host] > limits_.lower_bound(voters.size())->second)
          world_.violation("host " + host + " has " + std::to_string(on_host[host]) + " of the " +
                           std::to_string(voters.size()) + " voters of region " + to_string(p.region) +
                           ", although another host could take one");
      }
    }
  }

  base::SeededRandom random_;
  const size_t hosts_ = 3 + random_.below(2);
  QuorumWorld world_;
  Rebalancer rebalancer_{world_.scheduler, world_.coord, rebalancer_hooks(world_, 0),
                         2 * hosts_,       2 * hosts_,   {3, 3, 5}};
  std::map<size_t, size_t> limits_{{3, 1}, {5, 1}};  // voters per host, by replica count
};

Verdict run_placement(uint64_t seed) { return PlacementWorld(seed).run(); }

Verdict run_push_rebalance(uint64_t seed) {
  base::SeededRandom random(seed * 61 + 23);
  auto chaos = Chaos::draw_merges(random);
  chaos.replicas = 3;
  chaos.servers = kRebalanceServers;
  chaos.tables = false;
  PushWorld w(seed, chaos, Load());
  auto& c = w.cluster();
  const Rebalancer::Hooks hooks{
      [&] { return c.maps.current("t"); },
      [&](const auto& batch) {
        (void)c.maps.change({"t", model::ChangeId::draw(random), batch});
      },
      [&](const model::ServerId& id) { return c.coord.value(c.maps.layout().active(id)) != nullptr; },
      [&] { return w.striking(); }};
  const bool loses = chaos.flip || chaos.lose_server || chaos.wipe;
  Rebalancer rebalancer(c.scheduler, c.coord, hooks, kRebalanceServers, 3, {loses ? 3U : 1U, loses ? 3U : 2U, 3, 4, 5});
  w.unsettled = [&] { return rebalancer.unsettled(); };
  return w.run();
}

const Simulation quorum_rebalance("quorum_rebalance", run_quorum_rebalance);
const Simulation placement_simulation("placement", run_placement);
const Simulation push_rebalance("push_rebalance", run_push_rebalance);

TEST(SimRebalance, s51_to_s60_a_quorum_table_ends_balanced_and_linearizable) {
  run_seeds("quorum_rebalance", 100, run_quorum_rebalance);
}
TEST(SimRebalance, voters_stay_on_different_hosts_while_hosts_restart) { run_seeds("placement", 100, run_placement); }
TEST(SimRebalance, a_table_with_the_options_of_a_new_site_grows_with_the_cluster) {
  run_seeds("scale_out", narrow(30), [](uint64_t seed) { return ScaleOutWorld(seed).run(); });
}
TEST(SimRebalance, s51_to_s60_a_push_table_ends_balanced_with_every_acknowledged_write) {
  run_seeds("push_rebalance", 100, run_push_rebalance);
}

}  // namespace
}  // namespace cantle::sim

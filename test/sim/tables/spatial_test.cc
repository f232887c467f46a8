// Box queries on spatial tables equal brute force, under faults, splits, merges and moves.
#include <gtest/gtest.h>

#include "lib/common/model/map/table_config.h"
#include "test/sim/push/push_world.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rpc.h"
#include "test/support/random_space.h"

namespace cantle::sim {
namespace {

// Puts each key once, deletes some later, and scans random boxes in small pages through random servers.
class BoxClient {
 public:
  BoxClient(Scheduler& scheduler, Network& network, History& history, const model::Metadata& map,
            std::vector<std::string> servers)
      : scheduler_(scheduler),
        network_(network),
        history_(history),
        process_(scheduler, "boxes", "client"),
        table_(map.name),
        dimensions_(model::dimensions(map.keyspace)),
        quorum_(map.replication == model::Replication::quorum),
        servers_(std::move(servers)) {
    write();
    start_scan();
  }

  // Once the faults have stopped, scans that find records must complete.
  Verdict conclude(const std::function<void()>& restart_servers, const std::function<Verdict()>& world) {
    const auto wanted = checked_ + 5;
    for (int i = 0; i < 300 && checked_ < wanted && violation_.empty(); i++) {
      restart_servers();
      scheduler_.run_for(200ms);
    }
    if (violation_.empty() && checked_ < wanted) violation_ = "box scans do not complete: " + last_error_;
    auto verdict = world();
    if (verdict.violation.empty()) verdict.violation = violation_;
    return verdict;
  }

 private:
  struct Record {
    model::Point point;
    std::optional<Instant> put{}, deleted{};  // when acknowledged
    bool deleting = false;
  };

  base::Random& random() { return process_.random(); }

  template <class Request>
  void call(const char* method, Request request, std::function<void(Network::Answer)> done) {
    request.table = table_;
    request.level = model::Level::majority;
    request.deadline_ms = 300;
    network_.call(process_, servers_[random().below(servers_.size())] + "/partd", Rpc{method, wire::encode(request)},
                  400ms, std::move(done));
  }

  template <class Request>
  void send(const char* method, const std::string& key, std::optional<Instant>& acknowledged) {
    Request request;
    request.key = key;
    constexpr bool kDeletes = std::is_same_v<Request, model::DeleteRequest>;
    const auto number = history_.begin(table_, {key}, kDeletes, model::Level::majority, "", scheduler_.now()).number;
    if constexpr (!kDeletes) request.value = History::value(number, 0) + key;
    if (quorum_) request.client = number, request.series = request.series_low = 1;
    call(method, request, [this, &acknowledged](const Network::Answer& answer) {
      if (answer) acknowledged = scheduler_.now();
    });
  }

  void write() {
    process_.after(scheduler_.between(1ms, 60ms), [this] { write(); });
    const auto point = test::random_point(random(), dimensions_);
    const auto key = model::point_code(point) + std::to_string(records_.size());
    const auto old = records_.lower_bound(key);
    // The pause gives the delete a newer version than the put, whichever server assigns it.
    if (old != records_.end() && old->second.put && *old->second.put + 100ms < scheduler_.now() &&
        random().chance(0.3)) {
      old->second.deleting = true;
      return send<model::DeleteRequest>("delete", old->first, old->second.deleted);
    }
    send<model::PutRequest>("put", key, records_.emplace(key, Record{point}).first->second.put);
  }

  void start_scan() {
    bounds_ = test::random_bounds(random(), dimensions_);
    scan_ = {};
    scan_.box = bounds_.text();
    scan_.reverse = random().chance(0.5);
    scan_.consistent = quorum_ && random().chance(0.15);
    began_ = scheduler_.now();
    found_.clear();
    next_page();
  }

  void next_page() {
    // Pages grow with the table, so that a scan outruns the writes.
    scan_.limit = static_cast<uint32_t>(1 + random().below(4 + (records_.size() / 16)));
    process_.after(scheduler_.between(1ms, 30ms), [this] {
      call("scan", scan_, [this](const Network::Answer& answer) { take(decode_answer<model::ScanReply>(answer)); });
    });
  }

  void take(const base::Result<model::ScanReply>& page) {
    if (!page) {
      last_error_ = to_string(page.error());
      return scan_.consistent ? start_scan() : next_page();
    }
    for (const auto& r : page->records) {
      if (!found_.empty() && (scan_.reverse ? r.key >= *found_.begin() : r.key <= *found_.rbegin()))
        fail("repeats or misorders", r.key);
      if (!records_.contains(r.key) || !r.value.ends_with(r.key)) fail("invents", r.key);
      found_.insert(r.key);
    }
    scan_.cursor = page->cursor;
    if (!scan_.cursor.empty()) return next_page();
    for (const auto& [key, r] : records_) {
      const bool inside = bounds_.contains(r.point);
      if (inside && r.put && *r.put < began_ && !r.deleting && !found_.contains(key)) fail("misses", key);
      if (found_.contains(key) && (!inside || (r.deleted && *r.deleted < began_))) fail("wrongly returns", key);
    }
    checked_ += found_.empty() ? 0 : 1;
    start_scan();
  }

  void fail(const std::string& what, const std::string& key) {
    if (violation_.empty()) violation_ = "box " + bounds_.text() + " " + what + " " + model::describe_point_key(key);
  }

  Scheduler& scheduler_;
  Network& network_;
  History& history_;  // a push world checks that every stored record is in it
  Process process_;
  std::string table_;
  size_t dimensions_;
  bool quorum_;
  std::vector<std::string> servers_;
  std::map<std::string, Record> records_;
  uint64_t checked_ = 0;
  test::Bounds bounds_;
  model::ScanRequest scan_;
  Instant began_;
  std::set<std::string> found_;
  std::string violation_, last_error_;
};

// Only the BoxClient writes, and no fault may lose an acknowledged write.
template <class Faults>
Faults with_spatial_table(Faults chaos, base::Random& random) {
  const size_t dimensions = random.chance(0.5) ? 2 : 1 + random.below(model::kDimensionsMax);
  chaos.keyspace = model::parse_keyspace("space:" + std::to_string(dimensions)).value();
  for (int i = 0; i < 12; i++)
    chaos.split_keys.push_back(model::point_code(test::random_point(random, dimensions)) + (i % 2 == 0 ? "" : "5"));
  chaos.clients = 0;
  chaos.flip = false;
  return chaos;
}

Verdict run_push_boxes(uint64_t seed) {
  base::SeededRandom random(seed);
  auto chaos = with_spatial_table(Chaos::draw_merges(random), random);
  chaos.clocks = chaos.tables = chaos.wipe = chaos.lose_server = false;
  chaos.split = chaos.replace = true;
  PushWorld world(seed, chaos, {});
  world.set_up();
  world.come_to_rest(40s);  // run_faults() waits for this, which the client would prevent
  auto& cluster = world.cluster();
  std::vector<std::string> servers;
  servers.reserve(cluster.hosts.size());
  for (const auto& [name, host] : cluster.hosts) servers.push_back(name);
  BoxClient client(cluster.scheduler, cluster.network, world.history(), *cluster.maps.current("t"), servers);
  world.run_faults();
  return client.conclude([] {}, [&] { return world.verdict(); });
}

Verdict run_quorum_boxes(uint64_t seed) {
  base::SeededRandom random(seed);
  auto chaos = with_spatial_table(QuorumChaos::draw_splits_and_moves(random), random);
  chaos.partitions = 1;
  chaos.merges = true;
  chaos.points = {chaos.split_keys.front()};
  QuorumWorld world(seed, chaos);
  world.set_up();
  std::vector<std::string> servers;
  servers.reserve(world.hosts.size());
  for (const auto& host : world.hosts) servers.push_back(host->id.name);
  History history;
  BoxClient client(world.scheduler, world.network, history, *world.map(0), servers);
  world.run_faults();
  return client.conclude([&] { world.stop_faults(); }, [&] { return world.verdict(); });
}

TEST(SimSpatial, box_queries_of_a_push_table_equal_brute_force) { run_seeds("push boxes", 60, run_push_boxes); }
TEST(SimSpatial, box_queries_of_a_quorum_table_equal_brute_force) { run_seeds("quorum boxes", 60, run_quorum_boxes); }

}  // namespace
}  // namespace cantle::sim

// Slow disks, links and processes, with three servers and production clients.
//
// If all servers are slow, no leader record changes, no server becomes unfit, and every request succeeds.
// If one is slow, then within 15 s it reports that, leads nothing and gets no client's writes. It later recovers.
// If a majority has slow disks, marks and transactions both make progress.
//
// Syncs take up to 2 s, and links are as narrow as 10 Mbit/s. A mark must succeed within 30 s.
#include <gtest/gtest.h>

#include <deque>

#include "lib/client/client.h"
#include "lib/client/marker.h"
#include "lib/common/model/messages/txn_messages.h"
#include "test/sim/io/context.h"
#include "test/sim/seeds.h"
#include "test/sim/table_world.h"

namespace cantle::sim {
namespace {

// A client that repeats one kind of request. It reads each put back.
class SteadyClient final : client::MapSource {
 public:
  enum class Work : uint8_t { puts, transactions, marks };
  SteadyClient(Cluster& cluster, const std::string& host, size_t value_bytes, Work work)
      : cluster_(cluster), process_(cluster.scheduler, host, "client"), value_bytes_(value_bytes), work_(work) {
    servers_.refresh([this] { begin_round(); });
  }

  void stop() { stopping_ = true; }
  bool stopped() const { return stopped_; }
  size_t rounds() const { return rounds_; }

 private:
  static constexpr Duration kTimeout = 30s;

  io::Loop& attached_loop() {
    context_of(loop_) = {&process_, &cluster_.network};
    return loop_;
  }

  void fetch(const std::string& table, MapPtr, model::TxnSeq, Duration, client::Done<MapPtr> done) override {
    process_.post([done, map = cluster_.maps.current(table)] { done(map); });
  }

  void begin_round() {
    stopped_ = stopping_;
    if (stopped_) return;
    switch (work_) {
      case Work::puts: return write();
      case Work::transactions: return transact();
      case Work::marks: return take_mark();
    }
  }

  void end_round(bool succeeded) {
    rounds_ += succeeded ? 1 : 0;
    process_.after(cluster_.scheduler.between(50ms, 400ms), [this] { begin_round(); });
  }

  void transact() {
    std::vector<model::TxnOp> ops(2, {.op = model::TxnOpKind::put, .table = "t"});
    ops[0].key = "1" + std::to_string(process_.random().u64());
    ops[1].key = "7" + ops[0].key;
    client_.txn(std::move(ops), {.timeout = kTimeout}, [this](const auto& reply) { end_round(reply.has_value()); });
  }

  void take_mark() {
    if (mark_failed_) servers_.refresh([] {});
    io::spawn(marker_.send(client::mark_request({cluster_.maps.current("t")}), loop_.now()),
              [this](const base::Result<model::Mark>& mark) {
                mark_failed_ = !mark;
                end_round(mark.has_value());
              });
  }

  void write() {
    key_ = std::to_string(process_.random().below(9)) + process_.host();
    value_ = std::to_string(rounds_) + std::string(value_bytes_, '.');
    client_.put("t", key_, value_, {.timeout = kTimeout}, [this](const base::Result<model::WriteReply>& reply) {
      if (!reply) return cluster_.watchers.violation("a put failed: " + to_string(reply.error()));
      read();
    });
  }

  void read() {
    client_.get("t", key_, {.timeout = kTimeout}, [this](const base::Result<model::GetReply>& reply) {
      if (!reply) return cluster_.watchers.violation("a get failed: " + to_string(reply.error()));
      if (reply->value != value_) return cluster_.watchers.violation("a get returned an old value");
      end_round(true);
    });
  }

  Cluster& cluster_;
  Process process_;
  size_t value_bytes_, rounds_ = 0;
  Work work_;
  std::string key_, value_;
  bool stopping_ = false, stopped_ = false, mark_failed_ = false;
  io::Loop loop_;
  std::unique_ptr<coord::Session> session_ = cluster_.coord.open(process_);
  client::CoordServers servers_{attached_loop(), *session_, cluster_.maps.layout()};
  client::Client client_{loop_, servers_, *this, {}};
  client::Marker marker_{client_};
};

class SlowWorld : TableWorld {
 public:
  SlowWorld(uint64_t seed, model::Replication replication) : TableWorld(seed, replication) {
    cluster_.engine.segment_bytes = 4 << 20;
    cluster_.engine.reserve_bytes = 256 << 10;
    start_cluster(3, {"3", "6", ""});
    add_clients(2, 100);
    if (!wait(1s, [this] { return clients_.back().rounds() > 0; })) fail("the healthy cluster takes no writes");
  }

  Verdict run_all_slow() {
    const bool narrow_links = random_.chance(0.5);
    const Duration sync =
        narrow_links && random_.chance(0.5) ? 0s : std::min<Duration>(2s, scheduler_.between(20ms, 2500ms));
    const Duration stall = random_.chance(0.2) ? scheduler_.between(5ms, 60ms) : 0s;
    LinkSpeed link;
    if (narrow_links) link = {random_.chance(0.7) ? 10 : 10 + random_.below(91), scheduler_.between(0ms, 20ms)};
    settled_ = leader_records();
    for (const auto& [name, host] : cluster_.hosts) slow_down(*host, sync, stall, link);
    if (narrow_links) {
      add_clients(2, random_.chance(0.6) ? 1'000'000 : 1 + random_.below(500'000));
      // About the same amount of data at any rate.
      scheduler_.after(Duration(40s) / static_cast<int64_t>(link.mbit),
                       [this] { clients_[2].stop(), clients_[3].stop(); });
    }
    pass(12s);
    stop_clients();
    for (const auto& [name, host] : cluster_.hosts) slow_down(*host, {}, {});
    add_clients(1, 100);
    pass(3s);
    return finish();
  }

  Verdict run_one_slow() {
    const Duration usual = random_.chance(0.5) ? 0s : scheduler_.between(0ms, 10ms);
    for (const auto& [name, host] : cluster_.hosts) slow_down(*host, usual, {});
    for (int tries = 0; tries == 0 || (quorum() && !victim_leads() && tries < 100); tries++) victim_ = &any_host();
    if (random_.chance(0.7))
      slow_down(*victim_, scheduler_.between(200ms, 2s), {});
    else
      slow_down(*victim_, usual, scheduler_.between(200ms, 280ms));

    auto used_at = scheduler_.now();
    cluster_.network.taps().sent = [&](const std::string& from, const std::string& to, const std::any& request) {
      if (from.ends_with("/client") && to == victim_->partd.name() &&
          std::any_cast<const Rpc&>(request).method == "put")
        used_at = scheduler_.now();
    };
    std::string role = "gets writes";
    const auto avoided = [&] {
      const bool leads = victim_leads(), reported = verdict_of(*victim_).slow;
      if (leads || !reported) used_at = scheduler_.now();
      role = !reported ? "does not report it" : leads ? "still leads" : "was in use after 15 s";
      return scheduler_.now() - used_at >= kAvoidedFor;
    };
    if (!wait(15s + kAvoidedFor, avoided)) fail(victim_->id.name + " is slow, but " + role);
    cluster_.network.taps().sent = nullptr;

    if (random_.chance(0.15)) {
      slow_down(*victim_, usual, {});
      if (!wait(90s, [this] { return verdict_of(*victim_).fit(); })) fail(victim_->id.name + " stays unfit");
    }
    return finish();
  }

  Verdict run_slow_marks() {
    const auto sync = std::min<Duration>(2s, scheduler_.between(300ms, 2500ms));
    for (const auto& [name, host] : cluster_.hosts) slow_down(*host, sync, {});
    if (random_.chance(0.3)) slow_down(any_host(), {}, {});
    add_clients(3, 0, SteadyClient::Work::transactions);
    const auto& writer = clients_.back();
    pass(scheduler_.between(0s, 10s));
    add_clients(1, 0, SteadyClient::Work::marks);
    for (size_t taken = 0; taken < 2; taken++)
      if (!wait(30s, [&] { return clients_.back().rounds() > taken; })) fail("no mark was taken for 30 s");
    const auto committed = writer.rounds();
    if (!wait(90s, [&] { return writer.rounds() > committed; })) fail("no transaction commits between the marks");
    return finish();
  }

 private:
  static constexpr Duration kAvoidedFor = 4s;

  void add_clients(int count, size_t value_bytes, SteadyClient::Work work = SteadyClient::Work::puts) {
    while (count-- > 0) clients_.emplace_back(cluster_, "c" + std::to_string(clients_.size() + 2), value_bytes, work);
  }

  void stop_clients() {
    for (auto& each : clients_) each.stop();
    if (!wait(70s, [this] { return std::ranges::all_of(clients_, &SteadyClient::stopped); })) fail("a request hangs");
  }

  void slow_down(Host& host, Duration sync, Duration stall, const LinkSpeed& link = {}) {
    host.partd.set_sync_time(sync);
    host.partd.throttle(stall);
    cluster_.network.set_speed(host.id.name, link);
  }

  model::ServerVerdict verdict_of(const Host& host) {
    const auto* text = cluster_.coord.value(layout_.active(host.id));
    if (text != nullptr) return coord::parse_active(*text).value().verdict;
    fail(host.id.name + " is not registered");
    return {};
  }

  std::vector<std::string> leader_records() const {
    std::vector<std::string> records;
    for (const auto& p : map()->partitions)
      if (quorum()) records.push_back(*cluster_.coord.value(layout_.government(path_, p.region)));
    return records;
  }

  bool victim_leads() const {
    for (const auto& text : leader_records()) {
      const auto record = coord::parse_government(text).value();
      for (const auto& voter : record.voters)
        if (voter.assignment == record.leader && voter.server == victim_->id) return true;
    }
    return false;
  }

  // Checks the invariants while it waits.
  bool wait(Duration limit, const std::function<bool()>& done) {
    for (const auto end = scheduler_.now() + limit; !done();) {
      if (scheduler_.now() >= end || !violation_.empty()) return false;
      scheduler_.run_for(100ms);
      if (settled_ && leader_records() != *settled_) fail("uniform slowness caused an election");
      for (const auto& [name, host] : cluster_.hosts)
        if (const auto verdict = verdict_of(*host); host.get() != victim_ && !verdict.fit())
          fail(name + " wrongly reports that it " + std::string(verdict.fault()));
    }
    return true;
  }
  void pass(Duration time) {
    wait(time, [] { return false; });
  }

  Verdict finish() {
    stop_clients();
    return {scheduler_.trace_hash(), scheduler_.events(), violation_};
  }

  std::deque<SteadyClient> clients_;
  std::optional<std::vector<std::string>> settled_;  // leader records that must not change
  Host* victim_ = nullptr;
};

Verdict run_push_all_slow(uint64_t seed) { return SlowWorld(seed, model::Replication::push).run_all_slow(); }
Verdict run_quorum_all_slow(uint64_t seed) { return SlowWorld(seed, model::Replication::quorum).run_all_slow(); }
Verdict run_push_one_slow(uint64_t seed) { return SlowWorld(seed, model::Replication::push).run_one_slow(); }
Verdict run_quorum_one_slow(uint64_t seed) { return SlowWorld(seed, model::Replication::quorum).run_one_slow(); }
Verdict run_marks_slow(uint64_t seed) { return SlowWorld(seed, model::Replication::quorum).run_slow_marks(); }
const Simulation marks_slow("marks_slow", run_marks_slow);
const Simulation push_all_slow("push_all_slow", run_push_all_slow),
    quorum_all_slow("quorum_all_slow", run_quorum_all_slow);
const Simulation push_one_slow("push_one_slow", run_push_one_slow),
    quorum_one_slow("quorum_one_slow", run_quorum_one_slow);

TEST(SimSlow, uniform_slowness_leaves_push_servers_fit) { run_seeds("push_all_slow", narrow(100), run_push_all_slow); }
TEST(SimSlow, uniform_slowness_causes_no_election) { run_seeds("quorum_all_slow", narrow(100), run_quorum_all_slow); }
TEST(SimSlow, one_slow_server_stops_taking_push_writes) { run_seeds("push_one_slow", narrow(100), run_push_one_slow); }
TEST(SimSlow, one_slow_server_stops_leading) { run_seeds("quorum_one_slow", narrow(100), run_quorum_one_slow); }
TEST(SimSlow, marks_wait_for_slow_disks) { run_seeds("marks_slow", narrow(100), run_marks_slow); }

}  // namespace
}  // namespace cantle::sim

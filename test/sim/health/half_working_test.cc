// One server at a time half works: its disk is full, its clock is wrong, or its links are cut. Each fault lasts, and
// partitions are split, merged and moved meanwhile.
//
// While a fault lasts, every partition must take writes and the server's verdict must name the fault. Afterwards the
// cluster must settle without an operator: every server is fit, holds only its assigned replicas, and has the last
// acknowledged value of each key, with the right expiry time.
#include <gtest/gtest.h>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/service.h"
#include "cmd/partd/serving.h"
#include "test/sim/daemons.h"
#include "test/sim/seeds.h"
#include "test/sim/table_world.h"

namespace cantle::sim {
namespace {

class HalfWorkingWorld : TableWorld {
 public:
  HalfWorkingWorld(uint64_t seed, model::Replication replication) : TableWorld(seed, replication) {}

  Verdict run() {
    set_up();
    cluster_.network.faults() = {};
    write_everywhere();
    for (int round = 0; round < 2 && violation_.empty(); round++) {
      auto& victim = any_host();
      const auto fault = static_cast<Fault>(random_.below(static_cast<uint64_t>(Fault::count)));
      const uint64_t disk_bytes = victim.medium.faults().bytes_max;
      begin(fault, victim);
      for (int second = 0; second < 4; second++) {
        if (random_.chance(0.4))
          reshape(random_.below(map()->partitions.size()), static_cast<Reshape>(random_.below(3)));
        pass(1s);
      }
      if (!shows(fault, status(victim))) fail("the status of " + victim.id.name + " does not show its fault");
      write_everywhere();
      victim.medium.faults().bytes_max = disk_bytes;
      victim.clock->wall_offset_ms = 0;
      cluster_.network.heal();
      for (int wait = 0; wait < 120 && violation_.empty() && !unsettled().empty(); wait++) pass(500ms);
      if (const auto why = unsettled(); !why.empty()) fail(why);
      write_everywhere();
    }
    return {scheduler_.trace_hash(), scheduler_.events(), violation_};
  }

 private:
  enum class Fault { full_disk, clock_at_boot, clock_step, cut_both_ways, cut_in, cut_out, one_link, count };
  static constexpr uint64_t kHourMs = 3600000;
  struct Written {
    std::string value;
    base::WallMs at = 0;
  };

  void pass(Duration time) {
    for (const auto end = scheduler_.now() + time; scheduler_.now() < end; scheduler_.run_for(100ms))
      drive_operations();
  }
  void restart(Host& host) {
    cluster_.kill_partd(host);
    scheduler_.run_for(scheduler_.between(10ms, 1s));
    start(host);
  }
  static model::StatusReply status(Host& host) {
    return host.partd.alive() && host.partd_node->serving() ? host.partd_node->service().serving()->status()
                                                            : model::StatusReply{};
  }

  void begin(Fault fault, Host& victim) {
    scheduler_.note("half-working", victim.id.name, static_cast<int64_t>(fault));
    if (fault == Fault::full_disk) {
      victim.medium.faults().bytes_max = 0;
    } else if (fault == Fault::clock_at_boot || fault == Fault::clock_step) {
      if (fault == Fault::clock_at_boot) cluster_.kill_partd(victim);
      victim.clock->wall_offset_ms = (random_.chance(0.7) ? 24 : -24) * static_cast<int64_t>(kHourMs);
      if (fault == Fault::clock_at_boot) restart(victim);
      if (random_.chance(0.5)) restart(any_host());
    } else {
      for (const auto& [name, peer] : cluster_.hosts) {
        if (peer.get() == &victim) continue;
        if (fault != Fault::cut_in) cluster_.network.cut(victim.id.name, name);
        if (fault != Fault::cut_out) cluster_.network.cut(name, victim.id.name);
        if (fault == Fault::one_link) break;
      }
    }
  }

  static bool shows(Fault fault, const model::StatusReply& status) {
    switch (fault) {
      case Fault::full_disk: return status.verdict.disk_full;
      case Fault::clock_at_boot:
      case Fault::clock_step: return !status.ready || status.verdict.clock == model::ClockState::wrong;
      case Fault::one_link: return status.unreachable.size() == 1 && status.verdict.fit();
      default: return status.verdict.cut_off;
    }
  }

  // Overwrites the first key of every partition, trying the servers in turn as a client does.
  void write_everywhere() {
    const auto current = map();
    for (const auto& p : current->partitions) {
      const auto key = p.interval.begin.empty() ? "!" : p.interval.begin;
      std::string last;
      const auto deadline = scheduler_.now() + 15s;
      for (size_t attempt = random_.below(4); !write(key, attempt, last); attempt++)
        if (scheduler_.now() > deadline) return fail("the partition of key " + key + " takes no writes: " + last);
    }
  }

  bool write(const std::string& key, size_t attempt, std::string& error) {
    model::PutRequest put;
    put.table = "t";
    put.key = key;
    put.value = std::to_string(writes_);  // the same for every attempt, as an earlier one may still take effect
    put.ttl_ms = kHourMs;
    put.deadline_ms = 500;
    const auto sent = client_.wall_ms();
    std::optional<Network::Answer> answer;
    cluster_.network.call(client_, "p" + std::to_string(1 + attempt % 4) + "/partd", Rpc{"put.ttl", wire::encode(put)},
                          600ms, [&](const Network::Answer& got) { answer = got; });
    while (!answer) pass(100ms);
    const auto reply = decode_answer<model::WriteReply>(*answer);
    if (!reply) {
      error = base::to_string(reply.error());
      return false;
    }
    written_[key] = {put.value, sent};
    writes_++;
    return true;
  }

  std::string unsettled() {
    const auto current = map();
    if (!proto::operations_of(*current).empty()) return "an operation did not finish";
    for (const auto& [name, host] : cluster_.hosts) {
      const auto report = status(*host);
      if (!report.ready || !report.verdict.fit() || !report.unreachable.empty()) return name + " is not fit";
      auto& engine = *host->partd_node->engine();
      for (const auto& held : engine.replicas().all())
        if (held.state != store::TenureState::trash && current->partitions.by_assignment(held.id.assignment) == nullptr)
          return name + " keeps an orphan of partition " + to_string(held.id.partition);
      for (const auto& [key, written] : written_) {
        const auto* p = current->find(key);
        if (model::find_assignment(*p, host->id) == nullptr) continue;
        const auto found = engine.readers().get(p->id, key);
        if (!found || !*found || (*found)->deleted || (*found)->value != written.value)
          return name + " lacks the last value of key " + key;
        if (std::abs(static_cast<int64_t>((*found)->expires_ms - written.at - kHourMs)) > 15000)
          return name + " has the wrong expiry time for key " + key;
      }
    }
    return "";
  }

  std::map<std::string, Written> written_;
  uint64_t writes_ = 0;
};

Verdict run_push_health(uint64_t seed) { return HalfWorkingWorld(seed, model::Replication::push).run(); }
Verdict run_quorum_health(uint64_t seed) { return HalfWorkingWorld(seed, model::Replication::quorum).run(); }
const Simulation push_health("push_health", run_push_health), quorum_health("quorum_health", run_quorum_health);

TEST(SimHealth, a_push_table_works_around_a_half_working_server) { run_seeds("push_health", 100, run_push_health); }
TEST(SimHealth, a_quorum_table_works_around_a_half_working_server) {
  run_seeds("quorum_health", 100, run_quorum_health);
}

}  // namespace
}  // namespace cantle::sim

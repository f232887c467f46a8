// TableWorld: four servers and a table "t" of either kind, which can be split, merged and moved. A base for
// simulations.
#pragma once

#include <string>

#include "lib/control/meta/config_ops.h"
#include "lib/control/proto/reshape/drivers.h"
#include "test/sim/cluster.h"

namespace cantle::sim {

class TableWorld {
 protected:
  TableWorld(uint64_t seed, model::Replication replication) : cluster_(seed), replication_(replication) {}

  void fail(const std::string& text) {
    if (violation_.empty()) violation_ = text;
  }
  MapPtr map() const { return cluster_.maps.current("t"); }
  bool quorum() const { return replication_ == model::Replication::quorum; }
  Host& any_host() { return cluster_.host("p" + std::to_string(1 + random_.below(cluster_.hosts.size()))); }
  bool commit(const model::Operation& op) {
    return cluster_.maps.change({"t", model::ChangeId::draw(random_), {op}}).has_value();
  }
  void start(Host& host) {
    cluster_.start_partd(host);
    cluster_.start_push(host);
  }

  void set_up() {
    cluster_.engine.segment_bytes = 64 << 10;
    cluster_.engine.overlay_bytes = 256 << 10;
    cluster_.engine.reserve_bytes = 256 << 10;
    cluster_.engine.spill_value = 1;
    if (random_.chance(0.5)) cluster_.engine.spill_from = 0;
    cluster_.scrub = random_.chance(0.3);
    if (random_.chance(0.3)) cluster_.network.faults().lose = 0.003;
    start_cluster(4, {""});
  }

  // The table is on the first three servers. `ends` has the end key of each partition.
  void start_cluster(size_t servers, const std::vector<std::string>& ends) {
    cluster_.watchers.violation = [this](const std::string& text) { fail(text); };
    cluster_.watchers.dropping = [](auto&&...) {};
    cluster_.watchers.recovered = [](auto&&...) {};
    cluster_.maps.on_commit([this](const model::Metadata* before, const model::Metadata& after) {
      for (const auto& p : after.partitions) {
        if (!quorum() || (before != nullptr && before->partitions.get(p.region) != nullptr)) continue;
        cluster_.coord.set_now(layout_.government(path_, p.region),
                               coord::government_text(*meta::first_government(after, p.region, "m1")));
        cluster_.coord.set_now(layout_.quorums(path_, p.region), "");
      }
    });
    cluster_.coord.put(layout_.table(path_), "");
    for (const auto& znode : layout_.table_skeleton(path_)) cluster_.coord.put(znode, "");
    model::ops::CreateTable create;
    create.name = "t";
    create.table = model::TableUuid::draw(random_);
    create.replication = replication_;
    create.options["tombstone_grace"] = "3";  // longer than the clock error, shorter than some TTLs
    for (size_t i = 0; i < ends.size(); i++) {
      auto& partition = create.partitions.emplace_back();
      partition.id = model::PartitionId::draw(random_);
      partition.interval = {i == 0 ? "" : ends[i - 1], ends[i]};
      for (size_t slot = 0; slot < 3; slot++)
        partition.assignments.push_back(
            {{"p" + std::to_string(1 + (i + slot) % 3)}, model::AssignmentId::draw(random_)});
    }
    if (!commit(create)) fail("the table was not created");
    for (size_t i = 1; i <= servers; i++) start(cluster_.add_host("p" + std::to_string(i)));
    scheduler_.run_for(3s);
  }

  enum class Reshape { split, merge, move };
  void reshape(size_t partition, Reshape kind) {
    const auto current = map();
    const auto& p = current->partitions[partition];
    switch (kind) {
      case Reshape::split: commit(model::draw_split(p, std::to_string(random_.below(100)), {}, {}, random_)); break;
      case Reshape::merge:
        if (!p.interval.end.empty()) commit(model::draw_merge(p, *current->find(p.interval.end), random_));
        break;
      case Reshape::move:
        for (const auto& [name, spare] : cluster_.hosts)
          if (model::find_assignment(p, spare->id) == nullptr)
            commit(model::draw_replace(p, p.assignments[random_.below(3)], spare->id, false, random_));
    }
  }

  proto::World look(const model::AttemptId& attempt) {
    proto::World world{map(), {}, {}};
    for (const auto& [name, host] : cluster_.hosts) {
      if (host->partd.alive()) world.live.insert(host->id);
      if (const auto* text = cluster_.coord.value(layout_.observed(path_, host->id)))
        world.observed[host->id] = coord::parse_observed(*text).value().txnseq;
    }
    for (const auto& [id, region] : proto::governed_by(*map(), attempt))
      world.governments[id] = {
          coord::parse_government(*cluster_.coord.value(layout_.government(path_, region))).value(), 0};
    return world;
  }

  // Takes the next step of each split, merge and move.
  void drive_operations() {
    for (const auto& [attempt, kind] : proto::operations_of(*map())) {
      const auto driver = proto::make_driver(kind, attempt);
      for (const auto& first : driver->step(proto::driver::Begin{scheduler_.now()}))
        if (const auto* asked = std::get_if<proto::driver::Look>(&first))
          for (const auto& next : driver->step(proto::driver::Looked{scheduler_.now(), asked->number, look(attempt)}))
            if (const auto* submit = std::get_if<proto::driver::Submit>(&next)) commit(submit->operation);
    }
  }

  Cluster cluster_;
  model::Replication replication_;
  Scheduler& scheduler_ = cluster_.scheduler;
  base::Random& random_ = scheduler_.random();
  const coord::Layout& layout_ = cluster_.maps.layout();
  const std::string path_ = coord::distribution(model::Keyspace::range, "t");
  Process client_{scheduler_, "c1", "client"};
  std::string violation_;
};

}  // namespace cantle::sim

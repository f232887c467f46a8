#include "cmd/splitter/wave.h"

#include <list>
#include <map>

#include "cmd/splitter/drive.h"
#include "lib/control/cluster/op_driver.h"

namespace cantle::splitter {

std::vector<base::Status> run_wave(Cluster& cluster, const std::string& table,
                                   const std::vector<model::Operation>& operations, base::Duration limit) {
  if (operations.empty()) return {};
  const auto started = commit(cluster, {table, operations}, kChangeTimeout);
  std::vector<base::Status> results(operations.size(), started ? base::fail(base::Code::cancelled, "still in progress")
                                                               : base::fail(started.error()));
  if (!started) return results;

  std::vector<model::AttemptId> attempts;
  std::map<size_t, proto::driver::Ended> outcomes;
  std::list<client::OpDriver> drivers;
  for (size_t i = 0; i < operations.size(); i++) {
    const auto* split = std::get_if<model::ops::SplitPartition>(&operations[i]);
    const auto kind = split != nullptr ? proto::OpKind::split : proto::OpKind::merge;
    const auto attempt =
        split != nullptr ? split->attempt : std::get<model::ops::MergePartitions>(operations[i]).attempt;
    attempts.push_back(attempt);
    client::OpDriverEvents events;
    events.on_ended = [&, i](const proto::driver::Ended& ended) { outcomes.emplace(i, ended); };
    drivers.emplace_back(cluster.loop(), cluster.md(), table, attempt, kind, client::OpDriverOptions{}, events).start();
  }
  cluster.loop().run_for(limit, [&] { return outcomes.size() == operations.size() || cluster.interrupted(); });
  drivers.clear();
  for (const auto& [i, seen] : outcomes) {
    const auto ended = recorded_outcome(cluster, table, attempts[i], seen);
    results[i] = base::ok();
    if (ended.outcome != proto::driver::Outcome::done) results[i] = base::fail(base::Code::unavailable, ended.reason);
  }
  return results;
}

}  // namespace cantle::splitter

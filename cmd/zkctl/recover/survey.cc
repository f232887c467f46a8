#include "cmd/zkctl/recover/survey.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "cmd/zkctl/quorum.h"
#include "cmd/zkctl/ruling.h"

namespace cantle::recovery {

constexpr base::Duration kSurveyTimeout = std::chrono::seconds(10);

const base::Result<Survey::Report>& Survey::report_of(const model::ServerId& server) {
  if (const auto known = reports_.find(server); known != reports_.end()) return known->second;
  auto status = tool_.status_of(server, "", kSurveyTimeout);
  if (!status) return reports_.emplace(server, base::fail(std::move(status).error().wrap(server.name))).first->second;
  Report report;
  for (const auto& table : status->tables)
    for (const auto& p : table.partitions) {
      if (p.state != "creating") report.stored.insert(p.assignment);
      if (p.role == "leader" && p.state == "serving") report.leading.insert(p.id);
    }
  for (const auto& problem : status->problems)
    if (problem.kind == "rebuilding") report.rebuilding.insert(problem.partition);
  return reports_.emplace(server, std::move(report)).first->second;
}

base::Result<Observed> Survey::observe(const model::Metadata& map, const model::Partition& partition) {
  Observed observed;
  const bool quorum = map.replication == model::Replication::quorum;
  const bool affected = !lost_servers(partition, servers_).empty();
  if (!quorum && !affected) return observed;
  bool led = false;
  for (const auto& a : partition.assignments) {
    if (!servers_.up(a.server)) continue;
    const auto& report = report_of(a.server);
    if (!report && affected) return base::fail(report.error());
    if (!report) continue;
    if (report->stored.contains(a.id)) observed.stored.insert(a.id);
    if (report->rebuilding.contains(partition.id)) observed.rebuilding.insert(a.id);
    led |= report->leading.contains(partition.id);
  }
  if (!quorum || (led && !affected)) return observed;
  auto ruling = zkctl::read_ruling(tool_.session(), tool_.at(), coord::table_directory(map.name), partition.region);
  if (!ruling.government) return base::fail(base::Code::unavailable, "cannot read the leader record: " + ruling.damage);
  observed.government = std::move(*ruling.government);
  const auto& voters = observed.government.voters;
  const size_t up = std::ranges::count_if(voters, [&](const auto& voter) { return servers_.up(voter.server); });
  if (led && up >= model::majority(voters.size())) return observed;
  TRY_ASSIGN(observed.logs, zkctl::read_logs(tool_, map, partition));
  observed.government = observed.logs->government;
  return observed;
}

}  // namespace cantle::recovery

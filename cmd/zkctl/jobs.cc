#include "cmd/zkctl/jobs.h"

#include "lib/base/printable.h"
#include "lib/coord/job_node.h"
#include "lib/io/loop.h"
#include "lib/model/restore_marker.h"

namespace cantle::zkctl {
namespace {

constexpr uint64_t kGapShownMs = uint64_t{24} * 3600 * 1000;

uint64_t age_of(uint64_t time_ms, base::WallMs now) { return now - std::min(now, time_ms); }

std::string age_text(uint64_t ms) {
  const auto s = ms / 1000;
  return s < 120    ? std::to_string(s) + " s"
         : s < 7200 ? std::to_string(s / 60) + " min"
                    : std::to_string(s / 3600) + " h";
}

// The state for lists, and an explanation unless it is "ok".
std::pair<std::string, std::string> job_state(const model::Job& job, base::WallMs now) {
  if (!job.problem.empty()) return {"failing", "is failing: " + job.problem};
  if (job.instant_ms == 0) return {"overdue", "has no recoverable state yet"};
  if (const auto age = age_of(job.instant_ms, now); age > job.max_age_ms)
    return {"overdue",
            "is overdue: its newest state is " + age_text(age) + " old (limit " + age_text(job.max_age_ms) + ")"};
  if (const auto age = age_of(job.gap_ms, now); age < kGapShownMs)
    return {"gap", "lost changes " + age_text(age) + " ago and had to copy a table again"};
  return {"ok", ""};
}

}  // namespace

base::Result<std::vector<model::Job>> read_jobs(Tool& tool) {
  TRY_ASSIGN(auto* session, tool.coord(true));
  const auto directory = coord::jobs_path(tool.at());
  TRY_ASSIGN(const auto names, session->children_or_none(directory));
  std::vector<model::Job> all;
  for (const auto& name : names) {
    const auto node = session->get(directory + "/" + name);
    if (!node && node.error().code != base::Code::not_found) return base::fail(node.error());
    if (node) all.push_back(coord::parse_job(name, node->value));
  }
  return all;
}

void print_jobs(const std::vector<model::Job>& all, base::WallMs now, daemon::Format format,
                const std::string& indent) {
  daemon::Printer out(format, {indent + "job", "kind", "state", "age_ms", "lag_ms", "max_age_ms"});
  for (const auto& job : all)
    out.row({indent + job.name, job.kind, job_state(job, now).first,
             job.instant_ms != 0 ? daemon::Cell(age_of(job.instant_ms, now)) : daemon::Missing{}, job.lag_ms,
             job.max_age_ms});
}

void find_recovery_problems(Overview& o) {
  for (const auto& job : o.jobs) {
    const auto [state, text] = job_state(job, o.now);
    if (text.empty()) continue;
    const auto fix = state == "gap"
                         ? "keep the job running, so that the journals still have the changes it needs"
                         : "read the job's log; if it is no longer wanted, run zkctl jobs --remove " + job.name;
    o.problems.push_back(
        {"job-" + state, "", "", base::printable(job.kind + " job " + job.name + " " + text), base::printable(fix)});
  }
  for (const auto& table : o.tables)
    if (table.map && table.map->options.contains(model::kRestoringOption))
      o.problems.push_back(
          {"restore-incomplete", "", table.entry.name,
           "table " + table.entry.name + " is incomplete: its restore is running or was interrupted",
           "repeat the partc restore command to resume it, or drop the table, as an interrupted undrop requires"});
}

base::Result<int> jobs(Tool& tool, const JobsFlags& flags) {
  if (flags.remove.empty()) {
    TRY(tool.coord(true));
    TRY(tool.cluster());
    TRY_ASSIGN(const auto all, read_jobs(tool));
    print_jobs(all, tool.loop().wall_ms(), tool.format(), "");
    return daemon::kExitDone;
  }
  const auto missing = base::fail(base::Code::not_found, "no job " + base::excerpt(flags.remove) + "; see zkctl jobs");
  if (!model::validate_table_name(flags.remove)) return missing;
  TRY_ASSIGN(auto* session, tool.coord());
  const auto removed = session->remove(coord::jobs_path(tool.at()) + "/" + flags.remove);
  if (!removed && removed.error().code == base::Code::not_found) return missing;
  TRY(removed);
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl

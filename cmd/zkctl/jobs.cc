#include "cmd/zkctl/jobs.h"

#include <algorithm>

#include "lib/common/base/printable.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/coord/job_node.h"

namespace cantle::zkctl {
namespace {

constexpr uint64_t kGapShownMs = uint64_t{24} * 3600 * 1000, kClockSlackMs = 60000;
constexpr int kJobWriteRetries = 5;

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
  if (job.instant_ms == 0 && job.max_age_ms == 0) return {"overdue", "is expected, but has never reported"};
  if (job.instant_ms == 0) return {"overdue", "has no recoverable state yet"};
  if (const auto age = age_of(job.instant_ms, now); age > job.max_age_ms)
    return {"overdue",
            "is overdue: its newest state is " + age_text(age) + " old (limit " + age_text(job.max_age_ms) + ")"};
  // Such a job would otherwise stay ok long after it has stopped.
  if (const auto ahead = age_of(now + kClockSlackMs, job.instant_ms); ahead > job.max_age_ms)
    return {"overdue", "has a state dated " + age_text(job.instant_ms - now) + " in the future; check the clocks"};
  if (const auto age = age_of(job.gap_ms, now); age < kGapShownMs)
    return {"gap", "lost changes " + age_text(age) + " ago and had to copy a table again"};
  return {"ok", ""};
}

std::string job_fix(const model::Job& job, const std::string& state) {
  if (state == "gap") return "keep the job running, so that the journals still have the changes it needs";
  auto fix = "read the job's log; if it is no longer wanted, run zkctl jobs --remove " + job.name;
  if (state == "overdue" && job.standby_tables && job.standby_tables->empty())
    fix += "; if the standby was promoted, keep clients away from this cluster and run partc mirror failback";
  return fix;
}

// True if one of the mirror's tables was opened since its last report, as by a switchover while it was not running.
bool is_superseded(const Overview& o, const model::Job& job) {
  return job.problem.empty() && job.standby_tables && std::ranges::any_of(o.tables, [&](const TableSummary& t) {
           return t.map && !t.map->dropped && t.unavailable == 0 && !t.fenced && model::mirrors_into(job, t.entry.name);
         });
}

// A mirror that is late or failing has its own problem, so its tables need none.
void find_table_problem(Overview& o, TableSummary& table) {
  const auto& name = table.entry.name;
  if (table.map && table.map->options.contains(model::kRestoringOption))
    return o.problems.push_back(
        {"restore-incomplete", "", name, "table " + name + " is incomplete: its restore is running or was interrupted",
         "repeat the partc restore or zkctl table undrop command to finish it, or drop the table"});
  if (!table.fenced) return;
  table.standby = std::ranges::any_of(
      o.jobs, [&](const auto& job) { return model::mirrors_into(job, name) && !is_superseded(o, job); });
  if (table.standby) return;
  o.problems.push_back(
      {"fenced", "", name, "table " + name + " is fenced: it refuses writes, and no mirror job keeps it current",
       "on a standby, run its mirror with --job; on an old primary, run partc mirror failback; otherwise drop the "
       "table or run partc mirror open " +
           name});
}

// Creates the job, or gives it the problem. An error that the job reported itself says more, and is kept.
base::Status store_job(Tool& tool, const model::Job& job) {
  const auto directory = coord::jobs_path(tool.at()), path = directory + "/" + job.name;
  const auto node = tool.session().get(path);
  if (node) {
    auto stored = coord::parse_job(job.name, node->value);
    if (job.problem.empty() || !stored.problem.empty()) return base::ok();
    stored.problem = job.problem;
    TRY(tool.session().set(path, coord::job_text(stored), node->stat.version));
    return base::ok();
  }
  if (node.error().code != base::Code::not_found) return base::fail(node.error());
  if (!tool.session().exists(directory)) TRY(tool.session().create(directory, ""));
  TRY_ASSIGN(const auto names, tool.session().children(directory));
  if (names.size() >= model::kJobsMax) return base::fail(coord::too_many_jobs());
  TRY(tool.session().create(path, coord::job_text(job)));
  return base::ok();
}

base::Status record_job(Tool& tool, const std::string& argument, bool failed) {
  const size_t colon = argument.find(':');
  model::Job job{.name = argument.substr(colon + 1), .kind = argument.substr(0, colon)};
  if (colon == std::string::npos || !model::is_job_kind(job.kind) || !model::validate_table_name(job.name))
    return base::fail(
        base::Code::usage,
        "job " + base::excerpt(argument) +
            " must be backup:NAME, archive:NAME or mirror:NAME, where NAME matches [a-z][a-z0-9_-]{0,62}");
  if (failed)
    job.problem = "it crashed, could not start or could not report; check its log, mount, arguments and roles";
  TRY(tool.cluster());
  for (int retries = 0;; ++retries) {  // the job may be reporting at the same time
    auto stored = store_job(tool, job);
    if (stored || retries == kJobWriteRetries) return stored;
    if (stored.error().code != base::Code::exists && stored.error().code != base::Code::conflict) return stored;
  }
}

}  // namespace

base::Result<std::vector<model::Job>> read_jobs(Tool& tool) {
  const auto directory = coord::jobs_path(tool.at());
  TRY_ASSIGN(const auto names, tool.session().children_or_none(directory));
  std::vector<model::Job> all;
  for (const auto& name : names) {
    const auto node = tool.session().get(directory + "/" + name);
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
    o.problems.push_back({"job-" + state, "", "", base::printable(job.kind + " job " + job.name + " " + text),
                          base::printable(job_fix(job, state))});
  }
  for (auto& table : o.tables) find_table_problem(o, table);
}

base::Result<int> jobs(Tool& tool, const JobsFlags& flags) {
  if (const bool failed = !flags.fail.empty(); failed || !flags.expect.empty()) {
    TRY(record_job(tool, failed ? flags.fail : flags.expect, failed));
    return daemon::kExitDone;
  }
  if (flags.remove.empty()) {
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

#include "cmd/partd/monitoring/job_reports.h"

#include <algorithm>

#include "lib/common/base/printable.h"
#include "lib/common/model/access/policy.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/control/task/task_session.h"

namespace cantle::partd {

constexpr base::Duration kReadJobsEvery = std::chrono::seconds(5);

void JobReports::start(rpc::Server& server, bool export_metrics) {
  server.handle(kRpc.job_report, [this](const rpc::Call& call, const rpc::Responder& responder) {
    if (const auto served = serve(call, responder); !served) responder.fail(served.error());
  });
  if (export_metrics) timer_.start(kReadJobsEvery, kReadJobsEvery);
}

base::Status JobReports::serve(const rpc::Call& call, const rpc::Responder& responder) {
  if (const auto& who = call.caller.principal;
      who && !who->permissive && !who->is_operator && !who->reads.contains("*")) {
    base::Error denied(base::Code::denied, "job.report requires the operator role, or the reader role on all tables");
    denied.detail = rpc::kForbidden;
    return base::fail(std::move(denied));
  }
  TRY_ASSIGN(auto job, wire::decode<model::Job>(call.params));
  if (!model::validate_table_name(job.name) || !model::is_job_kind(job.kind))
    return base::fail(base::Code::invalid, "a job needs a name, and the kind backup, archive or mirror");
  if (job.standby_tables) {
    if (job.standby_tables->size() > model::kJobTablesMax)
      return base::fail(base::Code::too_large, "a job can list at most " + std::to_string(model::kJobTablesMax) +
                                                   " tables; use several mirrors");
    for (const auto& table : *job.standby_tables) TRY(model::validate_table_name(table));
  }
  job.problem = base::printable(job.problem.substr(0, model::kJobProblemMax));
  tasks_.run(save(std::move(job)),
             [responder](const base::Status& saved) { saved ? responder.ok() : responder.fail(saved.error()); });
  return base::ok();
}

io::Task<> JobReports::save(model::Job job) {
  coord::TaskSession session(session_);
  const auto path = directory_ + "/" + job.name;
  const auto node = co_await session.get(path);
  if (node) {
    const auto stored = coord::parse_job(job.name, node->value);
    if (job.instant_ms == 0) job.lag_ms = stored.lag_ms;
    if (job.instant_ms == 0) job.instant_ms = stored.instant_ms;
    if (job.gap_ms == 0) job.gap_ms = stored.gap_ms;
    if (!job.standby_tables) job.standby_tables = stored.standby_tables;
    CO_TRY(co_await session.set(path, coord::job_text(job), node->stat.version));
    co_return base::ok();
  }
  if (node.error().code != base::Code::not_found) co_return base::fail(node.error());
  session_.create(directory_, "", coord::CreateMode::persistent, [](const auto&) {});  // it may exist
  CO_TRY_ASSIGN(const auto children, co_await session.children(directory_));
  if (children.names.size() >= model::kJobsMax) co_return base::fail(coord::too_many_jobs());
  CO_TRY(co_await session.create(path, coord::job_text(job)));
  co_return base::ok();
}

void JobReports::refresh() {
  if (!session_.connected()) return;
  session_.children(directory_, nullptr, lifetime_.guard([this](const base::Result<coord::Children>& children) {
    if (!children && children.error().code != base::Code::not_found) return;
    const auto names = children ? children->names : std::vector<std::string>();
    std::erase_if(jobs_, [&](const auto& job) { return !std::binary_search(names.begin(), names.end(), job.first); });
    for (const auto& name : names)
      session_.get(directory_ + "/" + name, nullptr,
                   lifetime_.guard([this, name](const base::Result<coord::Node>& node) {
                     if (node) jobs_[name] = coord::parse_job(name, node->value);
                   }));
  }));
}

bool JobReports::is_mirrored(const std::string& table) const {
  return std::ranges::any_of(jobs_, [&](const auto& entry) { return model::mirrors_into(entry.second, table); });
}

void JobReports::collect(metrics::Scrape& scrape) const {
  for (const auto& entry : jobs_) {
    const auto& job = entry.second;
    const auto seconds = [&](const char* metric, uint64_t ms) {
      scrape.add(metric, static_cast<double>(ms) / 1000, {job.name, job.kind});
    };
    seconds("cantle_job_instant_timestamp_seconds", job.instant_ms);
    seconds("cantle_job_gap_timestamp_seconds", job.gap_ms);
    seconds("cantle_job_max_age_seconds", job.max_age_ms);
    seconds("cantle_job_lag_seconds", job.lag_ms);
    scrape.add("cantle_job_failing", !job.problem.empty(), {job.name, job.kind});
  }
}

}  // namespace cantle::partd

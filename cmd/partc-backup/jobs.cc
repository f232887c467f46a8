#include "cmd/partc-backup/jobs.h"

#include <utility>

#include "lib/client/await.h"
#include "lib/client/marker.h"
#include "lib/common/base/backoff.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::partc {
namespace {

constexpr base::Duration kReportEvery = std::chrono::seconds(5);
constexpr uint64_t kLastReportRetries = 4;
constexpr base::Backoff kLastReportPauses(std::chrono::milliseconds(200), std::chrono::seconds(2));

std::string reported_site(const Tool& tool) { return tool.flags().cluster + " " + tool.flags().coord; }

}  // namespace

base::Result<Job> Job::open(const JobFlags& flags, const char* kind) {
  Job job;
  if (flags.name.empty()) return job;
  if (!model::validate_table_name(flags.name))
    return base::fail(base::Code::usage, "--job must match [a-z][a-z0-9_-]{0,62}");
  TRY_ASSIGN(const auto max_age, daemon::parse_period("--max-age", flags.max_age));
  job.job_ = {flags.name, kind, static_cast<uint64_t>(base::to_ms(max_age))};
  return job;
}

void Job::reached(uint64_t instant_ms, base::Duration lag) {
  if (job_.instant_ms == 0) due_ = {};
  job_.instant_ms = instant_ms;
  job_.lag_ms = static_cast<uint64_t>(base::to_ms(lag));
  if (std::exchange(gap_pending_, false)) job_.gap_ms = instant_ms;
}

void Job::set_problem(const std::string& text) { job_.problem = text.substr(0, model::kJobProblemMax); }

void Job::set_standby(const Tool& standby, std::vector<std::string> tables) {
  if (job_.standby_tables != tables || standby_site_ != reported_site(standby)) due_ = {};
  standby_site_ = reported_site(standby);
  job_.standby_tables = std::move(tables);
}

void Job::send(Tool& tool, client::Client& client, const std::function<void(base::Status)>& done) {
  const auto server = client::any_server(client);
  const auto answered = [&tool, done, outcomes = outcomes_](const base::Result<std::string_view>& reply) {
    if (reply) return done(base::ok());
    auto error = base::Error(reply.error()).wrap("cannot report the job's state");
    if (std::exchange(outcomes->last_warning, error.text) != error.text)
      tool.report(error.code, "warning: " + error.text);
    if (error.code == base::Code::denied) outcomes->refusal = base::fail(error);
    // A configuration error, so that neither the job nor its unit retries.
    if (error.code == base::Code::too_large) outcomes->refusal = base::fail(base::Code::identity, error.text);
    done(base::fail(std::move(error)));
  };
  client.servers().refresh([] {});
  if (!server) return answered(base::fail(server.error()));
  auto request = job_;
  if (request.standby_tables && reported_site(tool) != standby_site_) request.standby_tables->clear();
  client.call(*server, kRpc.job_report, wire::encode(request), kReportEvery, answered);
}

base::Status Job::deliver(Tool& tool) {
  if (job_.name.empty()) return base::ok();
  tool.loop().refresh_now();
  tool.loop().run_for(kReportEvery + kSlack, [this] { return unanswered_.expired(); });
  TRY_ASSIGN(auto* client, tool.client());
  return client::await<base::Nothing>(tool.loop(), kReportEvery + kSlack,
                                      [&](const auto& done) { send(tool, *client, done); });
}

void Job::report(Tool& tool) { (void)deliver(tool); }

base::Status Job::finish(Tool& tool, base::Status result) {
  set_problem(result ? "" : result.error().text);
  for (uint64_t retries = 0;; ++retries) {
    auto delivered = deliver(tool);
    if (delivered || !result) return result;
    TRY(check());
    if (retries == kLastReportRetries) return delivered;
    tool.loop().run_for(kLastReportPauses.after(retries), [] { return false; });
  }
}

void Job::report_if_due(std::initializer_list<Tool*> tools) {
  const auto now = base::SystemClock().now();
  if (job_.name.empty() || now < due_ || !unanswered_.expired()) return;
  due_ = now + kReportEvery;
  const auto token = std::make_shared<base::Nothing>();
  unanswered_ = token;
  for (auto* tool : tools)
    if (const auto client = tool->client()) send(*tool, **client, [token](const base::Status&) {});
}

}  // namespace cantle::partc

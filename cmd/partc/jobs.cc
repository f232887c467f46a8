#include "cmd/partc/jobs.h"

#include <utility>

#include "lib/client/await.h"
#include "lib/client/marker.h"
#include "lib/daemon/duration.h"
#include "lib/wire/codec.h"

namespace cantle::partc {

constexpr base::Duration kReportEvery = std::chrono::seconds(5);

base::Result<Job> Job::open(const JobFlags& flags, const char* kind) {
  Job job;
  if (flags.name.empty()) return job;
  if (!model::validate_table_name(flags.name))
    return base::fail(base::Code::usage, "--job must match [a-z][a-z0-9_-]{0,62}");
  TRY_ASSIGN(const auto max_age, daemon::parse_duration(flags.max_age));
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

void Job::send(Tool& tool, client::Client& client, const std::function<void()>& done) {
  const auto server = client::any_server(client);
  const auto answered = [&tool, done, last = last_warning_](const base::Result<std::string_view>& reply) {
    if (!reply && std::exchange(*last, reply.error().text) != reply.error().text)
      tool.report(reply.error().code, "warning: cannot report the job's state: " + reply.error().text);
    done();
  };
  client.servers().refresh([] {});
  if (!server) return answered(base::fail(server.error()));
  client.call(*server, "job.report", wire::encode(job_), kReportEvery, answered);
}

void Job::report(Tool& tool) {
  if (job_.name.empty()) return;
  tool.loop().refresh_now();
  tool.loop().run_for(kReportEvery + kSlack, [this] { return unanswered_.expired(); });
  if (const auto client = tool.client())
    (void)client::await<base::Nothing>(tool.loop(), kReportEvery + kSlack,
                                       [&](const auto& done) { send(tool, **client, [done] { done(base::ok()); }); });
}

void Job::report_if_due(std::initializer_list<Tool*> tools) {
  const auto now = base::SystemClock().now();
  if (job_.name.empty() || now < due_ || !unanswered_.expired()) return;
  due_ = now + kReportEvery;
  const auto token = std::make_shared<base::Nothing>();
  unanswered_ = token;
  for (auto* tool : tools)
    if (const auto client = tool->client()) send(*tool, **client, [token] {});
}

}  // namespace cantle::partc

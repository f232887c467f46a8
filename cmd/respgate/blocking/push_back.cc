#include "cmd/respgate/blocking/push_back.h"

#include "cmd/respgate/txn/errors.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr base::Duration kPushBackTimeout = std::chrono::minutes(1);

struct PushBack {
  Executor& executor;
  Table table;
  std::vector<Step> steps;
  base::Instant deadline;
  std::function<void(size_t)> done;
  Unit unit{};
  size_t next = 0, failed = 0;
  base::Backoff backoff{std::chrono::milliseconds(10), std::chrono::seconds(1)};
};

void push_back_next(const std::shared_ptr<PushBack>& job) {
  if (job->next == job->steps.size()) return job->done(job->failed);
  job->unit = {.steps = {job->steps[job->next]}};
  job->executor.submit(job->table, {&job->unit}, [job] {
    auto& client = job->table.client();
    const auto& reply = job->unit.reply;
    const bool failed = reply.kind == Reply::Kind::error;
    const auto& error = job->unit.error;
    const bool repeatable = error && is_try_again(*error) && error->code != base::Code::outcome_unknown;
    if (!job->unit.finished || (repeatable && client.loop().now() < job->deadline))
      return client.after(job->backoff.next(), [job] { push_back_next(job); });
    const auto& step = job->steps[job->next++];
    if (failed) {
      ++job->failed;
      base::log(base::Level::error, "push_back_failed",
                {{"db", step.db}, {"key", base::excerpt(step.args[1])}, {"error", reply.text}});
    }
    push_back_next(job);
  });
}

}  // namespace

void push_back_elements(Executor& executor, const Table& table, std::vector<Step> steps,
                        const std::function<void(size_t failed)>& done) {
  const auto deadline = table.client().loop().now() + kPushBackTimeout;
  push_back_next(std::make_shared<PushBack>(PushBack{executor, table, std::move(steps), deadline, done}));
}

}  // namespace cantle::respgate

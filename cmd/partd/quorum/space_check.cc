#include "cmd/partd/quorum/space_check.h"

#include <algorithm>
#include <string>
#include <utility>

namespace cantle::partd::quorum {
namespace {

base::Status refuse_as_full(std::string text, std::string reason) {
  constexpr uint32_t kFullRetryMs = 200;
  base::Error error(base::Code::read_only, std::move(text));
  error.detail = std::move(reason);
  error.retry_after_ms = kFullRetryMs;
  return base::fail(std::move(error));
}

bool needs_no_space(const wire::WriteRequest& request) {
  return std::ranges::all_of(request.ops, [](const auto& op) { return op.op == model::Op::del; });
}

}  // namespace

base::Status check_space(const store::Appender& appender, const QuorumHooks& hooks, const model::Partition& partition,
                         const wire::WriteRequest& request) {
  if (needs_no_space(request)) return base::ok();
  if (const auto own = appender.can_append(partition.id); !own && own.error().code == base::Code::read_only)
    return refuse_as_full("the leader is read-only: " + own.error().text, own.error().text);
  return check_majority_space(hooks, partition, request);
}

base::Status check_majority_space(const QuorumHooks& hooks, const model::Partition& partition,
                                  const wire::WriteRequest& request) {
  const auto is_full = [&](const model::Assignment& a) { return hooks.verdict_of(a.server).disk_full; };
  if (std::ranges::none_of(partition.assignments, is_full) || needs_no_space(request)) return base::ok();
  size_t voters = 0, able = 0;
  std::string full;
  for (const auto& a : partition.assignments) {
    if (!model::answers_reads(a.state)) continue;
    voters++;
    if (is_full(a))
      full += (full.empty() ? "" : ", ") + a.server.name;
    else if (hooks.live(a.server))
      able++;
  }
  if (full.empty() || able > voters / 2) return base::ok();
  const auto reason = "no space on " + full;
  return refuse_as_full("too many replicas are read-only: " + reason + "; delete data or free disk space", reason);
}

}  // namespace cantle::partd::quorum

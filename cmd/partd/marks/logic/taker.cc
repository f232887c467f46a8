#include "cmd/partd/marks/logic/taker.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "lib/common/model/messages/mark_lapse.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::proto::marks {

using model::MarkStep;

Taker::Taker(std::vector<model::MarkTable> tables, std::set<model::ServerId> servers)
    : tables_(std::move(tables)), servers_(std::move(servers)) {
  std::sort(tables_.begin(), tables_.end(), [](const auto& a, const auto& b) { return a.uuid < b.uuid; });
}

std::vector<Taker::Send> Taker::begin(MarkStep step) {
  const auto expired_by = step == MarkStep::release ? std::optional(std::ranges::max(times_)) : std::nullopt;
  step_ = step;
  waiting_ = servers_;
  ranges_.clear();
  times_.clear();
  error_.reset();
  std::vector<Send> sends;
  sends.reserve(servers_.size());
  for (const auto& server : servers_) sends.push_back({server, step, expired_by});
  return sends;
}

std::vector<Taker::Send> Taker::on_reply(const Send& send, base::Result<model::Mark> reply) {
  if (result_ || send.step != step_ || waiting_.erase(send.to) == 0) return {};
  if (!reply) {
    needed_lapse_ms_ = std::max(needed_lapse_ms_, model::needed_lapse_ms(reply.error()));
    if (reply.error().detail == model::kStuckLock) return fail(reply.error());
    error_ = std::move(reply).error().wrap("server " + send.to.name);
    // In the first round, the server may turn out to lead nothing.
    if (step_ != MarkStep::quiet) return fail(*error_);
    // A leader has refused. If the others went on, they would be resting when it is ready again.
    if (error_->code == base::Code::overloaded && error_->retry_after_ms != 0) return fail(*error_);
  } else {
    times_.push_back(reply->time_ms);
    for (auto& range : reply->ranges) {
      range.server = send.to;
      ranges_.push_back(std::move(range));
    }
  }
  if (step_ != MarkStep::quiet && !waiting_.empty()) return {};
  const auto covered = check_coverage();
  if (covered) return next_round();
  return waiting_.empty() ? fail(error_.value_or(covered.error())) : std::vector<Send>();
}

std::vector<Taker::Send> Taker::next_round() {
  if (step_ == MarkStep::release) {
    std::sort(times_.begin(), times_.end());
    result_ = model::Mark{times_[times_.size() / 2], std::move(ranges_)};
    return {};
  }
  const auto unneeded = waiting_;
  servers_.clear();
  for (const auto& range : ranges_) servers_.insert(range.server);
  auto sends = begin(step_ == MarkStep::quiet ? MarkStep::hold : MarkStep::release);
  for (const auto& server : unneeded) sends.push_back({server, MarkStep::cancel});
  return sends;
}

std::vector<Taker::Send> Taker::fail(base::Error error) {
  result_ = base::fail(model::with_needed_lapse(std::move(error), needed_lapse_ms_));
  return begin(MarkStep::cancel);
}

base::Status Taker::check_coverage() {
  std::sort(ranges_.begin(), ranges_.end(),
            [](const auto& a, const auto& b) { return std::tie(a.table, a.keys) < std::tie(b.table, b.keys); });
  auto range = ranges_.begin();
  for (const auto& table : tables_) {
    auto position = table.keys.begin;
    const auto first = range;
    do {
      if (range == ranges_.end() || range->table != table.uuid || range->keys.begin != position)
        return base::fail(base::Code::unavailable,
                          "a partition of table " + table.name + " has no leader, or is being split or merged");
      if (range->timeline != first->timeline)
        return base::fail(base::Code::unavailable, "table " + table.name + " is starting a new timeline");
      position = (range++)->keys.end;
    } while (position != table.keys.end);
  }
  if (range != ranges_.end()) return base::fail(base::Code::unavailable, "a partition changed its leader");
  return base::ok();
}

}  // namespace cantle::proto::marks

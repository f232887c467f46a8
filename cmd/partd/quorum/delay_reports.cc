#include "cmd/partd/quorum/delay_reports.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/wire/link_delay.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd::quorum {

namespace {
// The first report must arrive within kHopDeadline. Each one allows twice its delay, so later ones can be rarer.
constexpr base::Duration kDelayReportMin = std::chrono::milliseconds(25);
constexpr base::Duration kDelayReportMax = std::chrono::milliseconds(100);
constexpr base::Duration kSyncLateAfter = std::chrono::milliseconds(40);
constexpr base::Duration kReportedDelayMax = std::chrono::minutes(2);

uint32_t reported_ms(base::Duration delay) {
  return static_cast<uint32_t>(base::to_ms(std::min(delay, kReportedDelayMax)));
}
base::Duration reported_delay(uint32_t ms) {
  return std::min<base::Duration>(std::chrono::milliseconds(ms), kReportedDelayMax);
}
}  // namespace

DelayReports::DelayReports(io::Loop& loop, Links& links, const LogWriter& log, model::ServerId self)
    : loop_(loop), links_(links), log_(log), self_(std::move(self)) {}

void DelayReports::add_handlers(rpc::Server& server) {
  rpc::serve_notification(server, kRpc.link_delay, [this](const model::LinkDelay& message) {
    if (!links_.up(message.from)) return;
    auto& delays = links_.delays();
    delays.heard(loop_.now(), message.from);
    if (message.sync_ms != 0) delays.sync_delayed(loop_.now(), message.from, reported_delay(message.sync_ms));
    for (const auto& link : message.links)
      if (links_.up(link.to)) delays.link_delayed(loop_.now(), link.to, reported_delay(link.delay_ms));
  });
}

void DelayReports::working_for(const model::ServerId& leader) {
  leaders_[leader] = loop_.now();
  if (!timer_.active()) timer_.start(kDelayReportMin);
}

void DelayReports::report() {
  const auto now = loop_.now();
  const auto since = log_.syncing_since();
  std::erase_if(leaders_, [&](const auto& leader) { return now - leader.second > kReportedDelayMax; });
  if (leaders_.empty() || (!since && !links_.sending())) return;
  timer_.start(kDelayReportMin);
  if (now < report_at_) return;
  auto longest = since && now - *since >= kSyncLateAfter ? now - *since : base::Duration{};
  model::LinkDelay message{self_, reported_ms(longest)};
  for (const auto& [to, delay] : links_.backlogs()) {
    message.links.push_back({to, reported_ms(delay)});
    longest = std::max(longest, delay);
  }
  if (longest == base::Duration{}) return;
  report_at_ = now + std::min(longest / 4, kDelayReportMax);
  const auto bytes = wire::encode(message);
  for (const auto& [leader, at] : leaders_) links_.notify(leader, kRpc.link_delay, bytes);
}

}  // namespace cantle::partd::quorum

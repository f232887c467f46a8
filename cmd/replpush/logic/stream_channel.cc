#include "cmd/replpush/logic/stream_channel.h"

#include <algorithm>
#include <utility>

#include "cmd/replpush/logic/stream_timing.h"
#include "lib/common/base/check.h"
#include "lib/common/base/transfer.h"

namespace cantle::proto::mover {

uint64_t StreamChannel::start_request(base::Instant now) {
  active_at_ = now;
  ++unanswered_;
  return ++shared_.tickets;
}

uint64_t StreamChannel::send_begin(model::TxnSeq txnseq, base::Instant now, Effects& out) {
  model::BulkBegin m;
  m.envelope = envelope_to(shared_, target_, txnseq);
  m.kind = position_.in_snapshot() ? model::BulkKind::snapshot : model::BulkKind::log;
  m.interval = target_.interval;
  m.snapshot = position_.mark().snapshot;
  m.wants_role = !target_.both_filling();
  if (const auto it = shared_.horizons.find(target_.id.own); it != shared_.horizons.end()) m.horizon = it->second;
  const uint64_t ticket = start_request(now);
  out.emplace_back(SendBegin{target_.id, ticket, target_.server, std::move(m)});
  return ticket;
}

uint64_t StreamChannel::send_digest(std::vector<model::DigestEntry> entries,
                                    const std::optional<model::Delivered>& report, base::Instant now, Effects& out) {
  model::Digest m;
  m.envelope = envelope_to(shared_, target_, shared_.txnseq(target_.table));
  m.entries = std::move(entries);
  if (!position_.in_snapshot()) m.delivered = last_report_ = report;
  shared_.counters.offered += m.entries.size();
  const uint64_t ticket = start_request(now);
  out.emplace_back(SendDigest{target_.id, ticket, target_.server, std::move(m), position_.in_snapshot()});
  return ticket;
}

bool StreamChannel::may_send(OutgoingBlock& block, base::Instant now) {
  if (block.ticket != 0 || now < block.retry_at) return false;
  const uint64_t limit = rate();
  if (std::exchange(block.rate, limit) != limit)
    throttled_until_ = block.send_at =
        limit == 0 ? now : shared_.throttles[target_.table].schedule.reserve(block.records.bytes->size(), limit, now);
  return now >= block.send_at;
}

void StreamChannel::send(OutgoingBlock& block, model::BulkBlock message, base::Instant now, Effects& out) {
  CHECK(block.ticket == 0);
  block.ticket = start_request(now);
  message.envelope = envelope_to(shared_, target_, shared_.txnseq(target_.table));
  message.kind = position_.in_snapshot() ? model::BulkKind::snapshot : model::BulkKind::log;
  message.snapshot = position_.mark().snapshot;
  message.count = block.records.count;
  last_report_ = message.delivered;
  out.emplace_back(SendBlock{target_.id, block.ticket, target_.server, std::move(message), block.records.bytes});
}

base::Status StreamChannel::on(const Confirmed& in, OutgoingBlock& block) {
  answered(in.now);
  block.ticket = 0;
  if (!in.status) {
    const auto retry_at = back_off(in.status.error(), in.now);
    if (!retry_at) return in.status;
    block.retry_at = *retry_at;
    return base::ok();
  }
  clear_overload();
  ++shared_.counters.blocks;
  shared_.counters.records += block.records.count;
  shared_.counters.bytes += block.records.bytes->size();
  sent_bytes_ += block.records.bytes->size();
  return base::ok();
}

void StreamChannel::answered(base::Instant now) {
  abandon();
  active_at_ = now;
}

void StreamChannel::abandon() {
  CHECK(in_flight());
  --unanswered_;
}

void StreamChannel::reset() {
  unanswered_ = 0;
  last_report_.reset();
  clear_overload();
}

std::optional<base::Instant> StreamChannel::back_off(const base::Error& error, base::Instant now) {
  if (error.code != base::Code::overloaded && error.code != base::Code::read_only && error.code != base::Code::no_space)
    return std::nullopt;
  // Requests that were in flight together are refused together, which counts as one refusal.
  const auto delay =
      overloaded() && now < overloaded_until_ ? backoff_.after(backoff_.failures() - 1) : backoff_.next();
  const auto retry_at = now + jittered_delay(delay, error, 4, shared_.random);
  overloaded_until_ = std::max(overloaded_until_, retry_at);
  overload_ = target_.server.name + ": " + base::to_string(error);
  return retry_at;
}

void StreamChannel::clear_overload() {
  backoff_.reset();
  overload_.clear();
}

size_t StreamChannel::window() const {
  const auto it = shared_.windows.find(target_.server);
  if (it == shared_.windows.end()) return SIZE_MAX;
  return base::Transfer::share(it->second, SIZE_MAX, shared_.active_at[target_.server]);
}

// Small enough for every running snapshot to send twice a second, which renews its claim at the target.
size_t StreamChannel::read_size(size_t unthrottled) const {
  if (rate() == 0) return unthrottled;
  return std::clamp<size_t>(rate() / 2 / std::max<size_t>(shared_.slots.snapshots(), 1), kThrottledBytesMin,
                            unthrottled);
}

std::string StreamChannel::why(bool has_data) const {
  if (overload_.empty() && rate() != 0 && has_data && throttled(active_at_))
    return "limited by move_rate (" + std::to_string(rate()) + " bytes per second)";
  return overload_;
}

uint64_t StreamChannel::rate() const {
  if (!position_.in_snapshot() && target_.state != model::AssignmentState::initializing) return 0;
  const auto it = shared_.throttles.find(target_.table);
  return it == shared_.throttles.end() ? 0 : it->second.rate;
}

}  // namespace cantle::proto::mover

#include "cmd/partd/repair/logic/exchange.h"

#include <algorithm>

namespace cantle::proto::repair {
namespace {

bool within_range(const model::RepairReadReply& reply, const model::Interval& range) {
  if (!reply.resume.empty() && (reply.resume == range.begin || !range.contains(reply.resume))) return false;
  return std::all_of(reply.rows.begin(), reply.rows.end(), [&](const auto& row) { return range.contains(row.key); });
}

}  // namespace

Exchange::Exchange(Replica replica, model::Lsn lsn, base::Instant now)
    : replica_(std::move(replica)),
      lsn_(replica_.quorum ? lsn : model::Lsn{}),
      deadline_(now + kLagWait),
      calls_(replica_.peers.size()) {}

Effects Exchange::step(const Now& now, Input input) {
  if (done_) return {};
  auto* in = std::get_if<Answered>(&input);
  if (in != nullptr) {
    auto& call = calls_[in->peer];
    call.state = State::idle;
    if (!in->reply && in->reply.error().code == base::Code::catching_up && !overdue(now))
      call.state = State::lagging;
    else if (!in->reply)
      give_up(in->peer, in->reply.error().text);
    else if (in->reply->lsn < lsn_ || !within_range(*in->reply, call.request.range))
      give_up(in->peer, "the reply does not match the request");
    else
      answered(in->peer, model::RepairRead(call.request), std::move(*in->reply));
  }
  done_ = decide(now);
  Effects out;
  for (size_t peer = 0; peer < calls_.size() && !done_; peer++) {
    auto& call = calls_[peer];
    if (call.state != State::queued && (call.state != State::lagging || in != nullptr)) continue;
    call.state = State::sent;
    out.push_back({peer, call.request});
  }
  return out;
}

void Exchange::ask(size_t peer, model::Interval range, std::vector<uint64_t> hashes) {
  calls_[peer] = {State::queued, {replica_.partition, std::move(range), std::move(hashes), lsn_}};
}

void Exchange::give_up(size_t peer, const std::string& why) {
  failures_ += (failures_.empty() ? "" : "; ") + replica_.peers[peer].server.name + ": " + why;
}

bool Exchange::waiting() const {
  return std::any_of(calls_.begin(), calls_.end(), [](const Call& call) { return call.state != State::idle; });
}

}  // namespace cantle::proto::repair

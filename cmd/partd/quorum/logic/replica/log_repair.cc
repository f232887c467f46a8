#include "cmd/partd/quorum/logic/replica/log_repair.h"

#include <algorithm>
#include <string>
#include <utility>

namespace cantle::proto::quorum {

using base::Code;
using base::Instant;
using model::Hop;

void LogRepair::tick(Instant now, Effects& out) {
  heal(out);
  rebuild_.tick(now, out);
  if (hole_) mend_.tick(now, planner_.others(), out);
}

// Whatever was committed with this replica's acknowledgement, in any incarnation, precedes the epoch start of every
// later leader (R16).
void LogRepair::heal(Effects& out) {
  if (known_ || hole_ || marking_ || !election_.doubted()) return;
  for (const auto& e : log_.epochs())
    if (e.epoch >= *election_.doubted() && log_.commit() >= e.first) {
      marking_ = true;
      out.emplace_back(MarkWhole{});
      return;
    }
}

void LogRepair::marked_whole(const base::Status& status) {
  marking_ = false;
  if (status) known_ = true;
}

void LogRepair::replace_log(RebuiltLog log, Effects& out) {
  follower_.leave(out);
  log_ = Log(log.end, log.commit, std::move(log.epochs), std::move(log.cuts));
}

void LogRepair::mended(Instant now, uint64_t number, base::Result<MendedLog> result, Effects& out) {
  const auto next = result.transform([](const MendedLog& log) { return log.next; });
  const bool current = mend_.fetched(now, number, next, planner_.others(), out);
  if (!current || !result || !hole_ || rebuild_.installing()) return;
  replace_log(std::move(result->log), out);
  hole_ = result->next.has_value();
  if (!hole_) rebuild_.stop();
}

void LogRepair::open_refused(Instant now, const Hop& leader, Effects& out) {
  if (!mend_.hopeful(now, planner_.others())) rebuild_.told(now, leader, out);
}

void LogRepair::snapshot_required(Instant now, const model::QuorumOutside& m, Effects& out) {
  // Installing a snapshot closes the stream. Until it is reopened, the message is about the previous log.
  if (follower_.leader()) rebuild_.told(now, {m.envelope.from, m.envelope.from_assignment}, m.sources, out);
}

void LogRepair::snapshot_installed(Instant now, base::Result<RebuiltLog> log, Effects& out) {
  if (!log) return rebuild_.installed(now, base::fail(log.error()), out);
  replace_log(std::move(*log), out);
  hole_ = false;
  mend_.stop();
  // Prompts the leader to reopen the stream now instead of after kOutsideAgain.
  if (rebuild_.busy() && election_.admits(election_.follows()))
    out.emplace_back(SendAck{rebuild_.leader(), election_.follows(), 0, {}, false, {}, {}, {}});
  rebuild_.installed(now, base::ok(), out);
}

void LogRepair::borrow(const election::Borrow& request, Effects& out) {
  if (hole_ || !log_.quiet() || rebuild_.installing()) return;
  std::vector<Hop> sources;
  for (const auto& v : request.from) sources.push_back({v.server, v.assignment});
  borrow_.due(sources, request.promise, log_, out);
}

void LogRepair::lent(uint64_t number, const base::Result<Lent>& lent, bool leads, Effects& out) {
  const auto asked = borrow_.answered(number, lent && (!lent->blocks.empty() || lent->keep != log_.end()));
  const bool unchanged = asked && !leads && !hole_ && !rebuild_.installing() && log_.end() == asked->end &&
                         election_.promise() == asked->promise && !election_.in_doubt();
  if (lent && unchanged) {
    out.emplace_back(Say{base::Level::notice, "borrow",
                         "fetched " + std::to_string(lent->blocks.size()) + " blocks after LSN " +
                             to_string(lent->keep.lsn) + " from " + asked->from.server.name +
                             ", which has a longer log but cannot lead"});
    follower_.lent(*lent, out);
  } else if (lent) {
    for (const auto& b : lent->blocks) out.emplace_back(Release{b.call});
  } else if (asked) {
    out.emplace_back(Say{base::Level::info, "borrow", asked->from.server.name + ": " + to_string(lent.error())});
  }
}

base::Result<model::Lsn> LogRepair::may_lend(const model::QuorumLend& m, bool leads) const {
  if (election_.in_doubt() || election_.promise() != m.promise || log_.end().epoch >= m.promise || leads ||
      follower_.leader())
    return base::fail(Code::unavailable, "this replica is not in an election for epoch " + to_string(m.promise));
  if (!comparable(m.epochs, log_.epochs()))
    return base::fail(Code::not_found, "the requesting replica has missed too many elections and needs a snapshot");
  return last_common(m.end, m.epochs, log_.end(), log_.epochs());
}

base::Result<model::Lsn> LogRepair::may_relay(const model::PipeRelay& m) const {
  if (follower_.leader() != Hop{m.envelope.from, m.envelope.from_assignment} || follower_.epoch() != m.epoch ||
      !election_.admits(m.epoch) || follower_.faulted() || hole_ || rebuild_.installing())
    return base::fail(Code::unavailable, "this replica is not an intact follower in epoch " + to_string(m.epoch));
  const auto last = std::min(m.through, log_.commit());
  if (m.from > last)
    return base::fail(Code::catching_up, "LSN " + to_string(m.from) + " is not committed on this replica yet");
  return last;
}

}  // namespace cantle::proto::quorum

#include "cmd/partd/election/logic/leadership.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::election {

namespace {

model::Government with_reform(model::Government government, const Reform& reform) {
  government.voters = reform.voters;
  government.txnseq = reform.txnseq;
  return government;
}

}  // namespace

Leadership::Leading& Leadership::leading() {
  CHECK(term());
  return std::get<Leading>(stage_);
}

void Leadership::begin(base::Instant now, const model::Government& government, Outbox& out) {
  CHECK(government.leader == self_);
  const bool renewed = term() != nullptr;
  auto& state = renewed ? leading() : stage_.emplace<Leading>();  // a renewal keeps the report
  state.epoch = government.epoch;
  state.since = state.last_leased = now;
  state.highest_promise = {};
  state.reform.reset();
  out.add(Lead{government.epoch, government, renewed});
}

void Leadership::note_promise(model::Epoch promised) {
  if (term() && promised > term()->highest_promise) leading().highest_promise = promised;
}

void Leadership::report_cut(const ReportCut& report) {
  if (term()) leading().report = report;
}

void Leadership::reform(const Reform& to, int32_t version) {
  CHECK(!reforming());
  leading().reform = Reforming{to, version};
}

void Leadership::confirm(const VersionedGovernment& current, Outbox& out) {
  auto& state = leading();
  CHECK(state.epoch == current.government.epoch);
  if (state.reform && state.reform->version == current.version) return;  // the swap may still be applied
  state.reform.reset();
  out.add(Electorate{state.epoch, current.government.voters});
}

const char* Leadership::check_majority(base::Instant now, const model::Voters& voters) {
  if (now > contact_deadline(now, voters)) return "cannot reach a majority of the replicas";  // S21
  auto& state = leading();
  if (lease_until(voters) > now) state.last_leased = now;
  // A follower accepts a new leader only after its pending writes are durable.
  if (now - std::max(state.last_leased, beacons_->gap_at()) > kLeaselessMost + 2 * beacons_->disk_allowance())
    return "no majority of the replicas follows this leader";
  return nullptr;
}

// A paused process could not receive answers, so the timeout restarts after a gap.
base::Instant Leadership::contact_deadline(base::Instant now, const model::Voters& voters) const {
  CHECK(term());
  return std::max({beacons_->contact_at(now, voters), term()->since, beacons_->gap_at()}) + kContactMost;
}

void Leadership::stop(std::string why, Outbox& out) {
  out.add(Stop{leading().epoch, std::move(why)});
  stage_.emplace<NotLeading>();
}

void Leadership::resign(base::Instant now, const ResignAsked& request, Outbox& out) {
  const auto led = leading().epoch;
  stop(request.why, out);
  auto& resigned = stage_.emplace<Resigned>();
  resigned.epoch = led;
  resigned.voters = request.voters;
  rest_until_ = now + kRest;
}

bool Leadership::vacating(const model::Government& current) const {
  const auto* resigned = std::get_if<Resigned>(&stage_);
  return resigned != nullptr && resigned->epoch == current.epoch && current.leader == self_;
}

std::optional<model::Government> Leadership::next_record(const model::Government& current) const {
  if (vacating(current)) {
    const auto& voters = std::get<Resigned>(stage_).voters;
    auto to = voters ? with_reform(current, *voters) : current;
    to.leader = {};
    return to;
  }
  const auto* state = term();
  if (state == nullptr) return std::nullopt;
  const auto promised = std::max(state->highest_promise, beacons_->refused_at(partition_));
  if (promised > state->epoch) return claim(current, promised);
  if (state->reform) return with_reform(current, state->reform->to);
  if (!state->report || state->report->cut == current.cut) return std::nullopt;
  auto to = current;
  to.cut = state->report->cut;
  return to;
}

model::Government Leadership::claim(model::Government current, model::Epoch at_least) const {
  const auto* released = beacons_->released_by(server_, partition_);
  current.epoch = released == nullptr ? at_least : std::max(at_least, released->released.epoch.next());
  current.leader = self_;
  return current;
}

base::Instant Leadership::lease_until(const model::Voters& voters) const {
  const auto* state = term();
  if (state == nullptr) return {};
  const auto& next = state->reform ? state->reform->to.voters : voters;
  if (!lease_ || lease_->changes != beacons_->changes())
    lease_ = Lease{beacons_->changes(), beacons_->lease_until(partition_, state->epoch, {&voters, &next})};
  return lease_->until;
}

}  // namespace cantle::proto::election

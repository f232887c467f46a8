#include "cmd/partd/quorum/logic/quorum_rebuild.h"

#include <utility>

namespace cantle::proto::quorum {

using base::Code;
using base::Instant;
using model::SnapshotPlace;

void Rebuild::told(Instant now, const model::Hop& leader, std::vector<model::Hop> followers, Effects& out) {
  if (now - told_at_ >= kToldMost) skipped_.clear();
  told_at_ = now;
  followers_ = std::move(followers);
  // After a forced recovery, a replica that the new leader does not name may hold a different history.
  const bool new_leader = std::exchange(leader_, leader) != leader;
  if (!from_ || (new_leader && *from_ != leader && std::ranges::count(followers_, *from_) == 0))
    choose_source(now, out);
  go_on(now, out);
}

// A transfer in progress is tried at the new source, which answers not_found unless the snapshot is its own.
void Rebuild::choose_source(Instant now, Effects& out) {
  const auto usable = [&](const model::Hop& hop) { return std::ranges::count(skipped_, hop) == 0; };
  const auto follower = std::ranges::find_if(followers_, usable);
  const model::Hop source = follower != followers_.end() ? *follower : leader_;
  from_ = source;
  errors_ = restarts_ = 0;
  backoff_.reset();
  again_ = now;
  out.emplace_back(Say{base::Level::notice, "rebuild", "fetching a snapshot from " + source.server.name});
}

void Rebuild::skip_source(Instant now, Effects& out) {
  if (from_) skipped_.push_back(*from_);
  place_ = {};
  choose_source(now, out);
  go_on(now, out);
}

bool Rebuild::gives_up_on(const base::Error& error, bool restarts) {
  if (!from_ || *from_ == leader_) return false;
  if (error.code == Code::read_only || error.code == Code::no_space) return false;  // the local disk
  if (error.code == Code::corrupt) return true;
  if (restarts) return ++restarts_ >= kSourceRestartsMax;
  if (place_.snapshot == 0 && error.code == Code::outcome_unknown) return true;
  if (place_.snapshot != 0 && error.code == Code::overloaded) return false;  // move_rate
  return ++errors_ >= kSourceErrorsMax;
}

void Rebuild::go_on(Instant now, Effects& out) {
  if (!from_ || asked_ || installing_ || now < again_) return;
  if (place_.all) {
    installing_ = true;
    out.emplace_back(InstallSnapshot{});
    return;
  }
  asked_ = ++number_;
  out.emplace_back(PullSnapshot{*from_, number_, place_, *from_ == leader_ ? std::nullopt : std::optional(leader_)});
}

void Rebuild::later(Instant now) { again_ = now + backoff_.next(); }

void Rebuild::pulled(Instant now, uint64_t number, const base::Result<SnapshotPlace>& place, Effects& out) {
  if (asked_ != number) return;
  asked_.reset();
  if (place) {
    place_ = *place;
    errors_ = 0;
    backoff_.reset();
    return go_on(now, out);
  }
  const auto code = place.error().code;
  out.emplace_back(Say{base::Level::info, "rebuild", "fetching a snapshot chunk: " + to_string(place.error())});
  const bool restarts = code == Code::not_found || code == Code::invalid || code == Code::malformed;
  if (gives_up_on(place.error(), restarts)) return skip_source(now, out);
  if (restarts) place_ = {};
  later(now);
}

void Rebuild::installed(Instant now, const base::Status& status, Effects& out) {
  if (!installing_) return;
  installing_ = false;
  if (status) {
    out.emplace_back(Say{base::Level::notice, "rebuild", "the snapshot was installed"});
    place_ = {};
    // If the leader asks for another snapshot now, it could not continue from this one.
    if (from_ && *from_ != leader_) skipped_.push_back(*from_);
    from_.reset();
    return;
  }
  out.emplace_back(
      Say{base::Level::warn, "rebuild", "the snapshot could not be installed: " + to_string(status.error())});
  // What is older than the own log is of no use.
  if (status.error().code == Code::conflict || status.error().code == Code::invalid) {
    if (from_ && *from_ != leader_) return skip_source(now, out);
    place_ = {};
  }
  later(now);
}

void Rebuild::tick(Instant now, Effects& out) {
  if (from_ && now - told_at_ >= kToldMost && !installing_) from_.reset();
  go_on(now, out);
}

}  // namespace cantle::proto::quorum

#include "cmd/partd/election/elections.h"

#include <algorithm>

#include "lib/common/base/testing.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd::quorum {

using base::Code;

namespace election = proto::election;

void Elections::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.quorum_beacon, std::bind_front(&Elections::serve_beacon, this));
  server.handle_notify(kRpc.quorum_release, [this](const rpc::Call& call) { serve_release(call); });
  transport_.serve(server, kRpc.quorum_suspect,
                   [this](Replica& r, const auto& question, const rpc::Responder& responder) {
                     responder.ok(wire::encode(r.machine->suspect(loop_.now(), question)));
                   });
}

void Elections::elect(const model::AssignmentId& id, const election::Input& in) {
  replicas_.run(id, [&](Replica& r, Out& out) { r.machine->elect(loop_.now(), in, out); });
}

void Elections::forget(const Replica& r) {
  for (const auto& token : r.machine->election().standing())
    governments_.forget_vote(r.distribution, r.region, token, self_);
  watches_.remove(r.distribution, r.region);
  beacons_.forget(r.partition);
}

void Elections::forget_table(const model::TableUuid& table) {
  watches_.forget(table);
  drop_fence_.forget(table);
}

void Elections::send_beacons() {
  for (auto& send : beacons_.turn(now()))
    transport_.call(send.to, kRpc.quorum_beacon, send.beacon, kBeaconTimeout, [this](const auto& reply) {
      if (!reply) return;
      beacons_.answered(now(), *reply);
      news();
    });
  news();
}

// A replica whose map is not here yet has accepted no leader in this life: this answer grants nothing for it.
void Elections::serve_beacon(const model::QuorumBeacon& beacon, const rpc::Reply<model::QuorumBeaconReply>& responder) {
  if (const auto reply = beacons_.heard(now(), beacon))
    responder.ok(*reply);
  else
    responder.fail({Code::unavailable, "the heartbeat is from an older incarnation of " + beacon.from.name});
  news();
}

void Elections::serve_release(const rpc::Call& call) {
  const auto released = wire::decode<model::QuorumRelease>(call.params);
  if (!released) return;
  const auto& from = released->envelope;
  beacons_.released(now(), from.from, from.incarnation, {from.partition, released->epoch, released->successor});
  // Whom it concerns is told at once.
  if (auto* r = replicas_.find(from.partition)) elect(r->assignment, election::Tick{});
  news();
}

// What thousands of releases bring one by one is looked at once for all that came meanwhile, and not most of the time.
void Elections::news() {
  const auto begun = loop_.refresh_now();
  if (begun < next_news_ || !beacons_.take_news()) return;
  base::Duration least{};  // for a clock that does not advance during the work
  replicas_.run_each(ReplicaSet::every, [&](Replica& r, Out& out) {
    least += std::chrono::microseconds(1);
    r.machine->elect(loop_.now(), election::Tick{}, out);
  });
  const auto ended = loop_.refresh_now();
  next_news_ = ended + kNewsShare * std::max(ended - begun, least);
}

void Elections::record_seen(const model::AssignmentId& id, int32_t version) {
  if (const auto* r = replicas_.find(id)) watches_.record_seen(r->distribution, r->region, version);
}

// A table's bell names those of its partitions that it rings for, few of thousands; an old one, or many, name nobody.
void Elections::rung(const std::string& distribution, const coord::Ring& ring) {
  if (ring.any())
    return replicas_.run_each([&](const Replica& r) { return r.distribution == distribution; },
                              [&](Replica& r, Out& out) { r.machine->elect(loop_.now(), election::Rung{}, out); });
  const auto tell = [&](model::Region region, const election::Input& in) {
    if (const auto* r = replicas_.find(distribution, region)) elect(r->assignment, in);
  };
  for (const auto& [region, vote] : ring.votes) tell(region, election::VoteHeard{vote});
  for (const auto& region : ring.governments) tell(region, election::Rung{true});
}

void Elections::coord_event(coord::Event event) {
  if (event == coord::Event::connected) {
    governments_.connected();
    watches_.connected();
  }
  if (event != coord::Event::expired) return;
  replicas_.run_each(ReplicaSet::every,
                     [&](Replica& r, Out& out) { r.machine->elect(loop_.now(), election::VotesLost{}, out); });
}

void Elections::perform(Replica& r, election::ReadGovernment& e) {
  governments_.read(
      r.distribution, r.region,
      [this, id = r.assignment, number = e.number](base::Result<std::optional<coord::Governments::Read>> read) {
        election::GovernmentRead in{number, std::optional<election::VersionedGovernment>()};
        if (!read)
          in.answer = base::fail(read.error());
        else if (*read)
          in.answer = election::VersionedGovernment{(*read)->government, (*read)->version};
        if (read && *read) record_seen(id, (*read)->version);
        elect(id, in);
      });
}

void Elections::perform(Replica& r, election::SwapGovernment& e) {
  CRASH_POINT("partd.before_government");
  const bool wins = e.to.leader == r.assignment && r.machine->status().role != "leader";
  const auto swapped = [this, id = r.assignment, number = e.number, wins](const base::Result<int32_t>& done) {
    CRASH_POINT("partd.government");
    if (done && wins) won_++;
    if (done) record_seen(id, *done);
    const election::Swapped in{number, proto::swap_result(done), done.value_or(0)};
    elect(id, in);
  };
  drop_fence_.check(r.table, r.distribution,
                    [this, d = r.distribution, region = r.region, e, swapped](const base::Status& exists) {
                      if (!exists) return swapped(base::fail(exists.error()));
                      governments_.swap(d, region, e.version, e.to, swapped);
                    });
}

void Elections::perform(Replica& r, election::Seal& e) {
  joined_++;
  const auto done = [this, id = r.assignment, promised = e.promised](const base::Status& status) {
    CRASH_POINT("partd.sealed");
    replicas_.run(id, [&](Replica& to, Out& out) {
      election::Sealed in{promised, base::fail(Code::unavailable, "")};
      if (status)
        in.log = model::token_of(logs_.state(to.partition)->durable);
      else
        in.log = base::fail(status.error());
      to.machine->elect(loop_.now(), in, out);
    });
  };
  if (const auto asked = logs_.seal(r.partition, e.promised, done); !asked) loop_.defer([done, asked] { done(asked); });
}

// Of the replica that is there now.
bool Elections::may_stand(const std::string& distribution, model::Region region, const model::LogToken& vote) {
  const auto* r = replicas_.find(distribution, region);
  return r != nullptr && r->machine->election().standing().contains(vote);
}

void Elections::perform(Replica& r, election::PutVote& e) {
  const auto done = [this, d = r.distribution, region = r.region, token = e.vote.token, id = r.assignment,
                     number = e.number](const base::Status& status) {
    CRASH_POINT("partd.voted");
    if (replicas_.find(id) == nullptr && !may_stand(d, region, token))
      return governments_.forget_vote(d, region, token, self_);
    elect(id, election::VotePut{number, status});
  };
  governments_.put_vote(r.distribution, r.region, e.vote, done);
}

void Elections::perform(Replica& r, election::RemoveVote& e) {
  governments_.remove_vote(r.distribution, r.region, e.token, self_,
                           [this, id = r.assignment, number = e.number](const base::Status& status) {
                             elect(id, election::VotePut{number, status});
                           });
}

void Elections::perform(Replica& r, election::ReadVotes& e) {
  const auto wanted = [this, id = r.assignment] {
    const auto* at = replicas_.find(id);
    return at != nullptr && at->machine->election().wants_votes(loop_.now());
  };
  governments_.read_votes(r.distribution, r.region, wanted,
                          [this, id = r.assignment, number = e.number](base::Result<std::vector<model::Vote>> votes) {
                            elect(id, election::VotesRead{number, std::move(votes)});
                          });
}

void Elections::perform(Replica& r, election::AskSuspect& e) {
  model::QuorumSuspect q;
  q.envelope = transport_.envelope(r, e.to.assignment);
  q.epoch = e.epoch;
  q.leader = e.leader;
  q.server = e.server;
  transport_.call(e.to.server, kRpc.quorum_suspect, q, kSuspectTimeout,
                  [this, id = r.assignment, by = e.to.assignment, number = e.number](const auto& answer) {
                    elect(id, election::SuspectAnswered{by, number, answer});
                  });
}

void Elections::perform(Replica& r, election::SendRelease& e) {
  transport_.notify(e.to.server, kRpc.quorum_release,
                    model::QuorumRelease{transport_.envelope(r, e.to.assignment), e.epoch, e.successor});
}

}  // namespace cantle::partd::quorum

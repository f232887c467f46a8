// Election: who leads one partition of a quorum table, as one replica of it sees that (design/replication.md, "Quorum
// tables: who leads"). One for each quorum tenure of a server.
//
// A voter that misses the leader asks the others, and when a majority says the same it reads the government after a
// sync, waits until what it promised the leader is over, seals, votes, and with a majority's votes the best of them
// swaps the government. A leader renews its government when a voter has promised more, and resigns when it has lost the
// majority or its disk stands still.
//
// Use
//   Election election(self, beacons);                     // after recovery; `beacons` is the server's, and outlives it
//   for (auto& e : election.step(now, input)) std::visit([&](auto& x) { perform(x); }, e);
//   election.admits(epoch)                                // may a message of this government's epoch act here?
//   election.answer(now, question)                        // quorum.suspect
// Tick at next_look(), and at once when Beacons::take_news() says so.
//
// Effects that ask are answered with their number; an answer to another number is passed over, and one that does not
// come within kAnswerMost is asked for again.
//   ReadGovernment   sync, then read it                          -> GovernmentRead
//   SwapGovernment   write it at this version; ring              -> Swapped
//   Seal             a durable local block                       -> Sealed, with what the log had then
//   PutVote          be there with exactly this, made anew if it is of another session (S34); ring
//   RemoveVote       not there any more                          -> both VotePut
//   ReadVotes        every vote of the partition                 -> VotesRead
//   AskSuspect       quorum.suspect to that voter                -> SuspectAnswered
//   SendRelease      quorum.release; no answer is needed: beacons repeat it
//   Lead             it leads at this epoch: begin it in the log. Again, with a higher epoch, after a renewal
//   Electorate       the voters have changed, or a swap for others has come to nothing
//   Stop             it leads no more: nothing is acknowledged, answered or sent as a leader from here on
//   Follow           whom to expect pipes from
//   Borrow           get what those have and this one has not; again and again, until LogState says that it is there
//
// Invariants
//   * It leads only at epochs whose government names it and was swapped in by this very life of it, for a leadership
//     that has not been resigned since. A server that starts never goes on leading (S6, S7).
//   * A seal comes only after a synced read begun within this suspicion has been answered (S33, S35), after what was
//     promised to that government's leader has run out (S7), and is one above that government.
//   * It swaps only at the version that it read, and to an epoch above every one it has seen. A swap whose answer was
//     lost is neither made nor failed until the government was read (S27).
//   * A candidate has the votes of a majority with its own promise, and a log at least as long as those of some
//     majority (S18): everything committed is in it.
//   * Where those whose logs are long enough cannot lead, the best of those that can gets what it lacks from them, and
//     votes again: they are sealed, and nothing changes under them.
//   * While the coordination service is away nothing is sealed, so that the leader goes on (S35).
//   * While a swap for other voters may have been made, or may be made yet, a lease takes a majority of both sets, and
//     it is over only when the version that it was sent for has passed (S27, S61).
//   * From the moment that a seal is asked for, admits() and the answers to beacons keep it.
//   * A replica whose log is not whole as it starts knows neither what it promised nor where its log ended: a seal, or
//     blocks that it confirmed, may be among what is lost. It could not promise more than one above the government, as
//     that is now: it obeys nobody before it has promised just that, and whoever leads renews. It does not vote before
//     its log is whole again (R16).
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "cmd/partd/election/logic/campaign.h"
#include "cmd/partd/election/logic/election_types.h"
#include "cmd/partd/election/logic/leadership.h"
#include "lib/common/base/footprint.h"

namespace cantle::proto {

class Election {
 public:
  Election(election::Self self, Beacons& beacons);

  election::Effects step(base::Instant now, const election::Input& input);

  // --- questions ---
  // What is not below every promise and every government that this replica knows of.
  bool admits(model::Epoch epoch) const;
  model::Epoch floor() const { return fence_.floor(); }  // a refusal says it
  model::QuorumSuspectReply answer(base::Instant now, const model::QuorumSuspect& question);
  std::optional<model::Epoch> leads() const { return leadership_.epoch(); }
  // It leads, and no swap for other voters is under way.
  bool may_reform() const { return leads() && !leadership_.reforming() && leads() == reader_.government().epoch; }
  // Until when a leader may answer reads; zero for anybody else.
  base::Instant lease_until() const {
    return reader_.has_record() ? leadership_.lease_until(reader_.government().voters) : base::Instant{};
  }
  const model::Government* government() const { return reader_.has_record() ? &reader_.government() : nullptr; }
  // What the government says of a cut, or is to say.
  std::optional<model::CutReport> cut_report() const {
    return reader_.has_record() ? leadership_.cut(reader_.government()) : std::nullopt;
  }
  model::ServerId leader() const { return monitor_.leader().server; }  // empty: none known
  // Of the newest leader known. A pipe's open is answered when it is the epoch of that, after LeaderMet.
  model::Epoch follows() const { return monitor_.leader().epoch; }
  model::Epoch promise() const { return fence_.promise(); }
  bool can_lead(base::Instant now) const;
  bool fit(const model::ServerId& server) const { return beacons_->fit(server); }
  // It does not know what it promised, and obeys nobody; then: what it promised instead.
  bool in_doubt() const { return fence_.in_doubt(); }
  void footprint(base::Footprint& f) const { f.add(&fence_); }  // of admits()
  const std::optional<model::Epoch>& doubted() const { return fence_.doubted(); }
  // Where a vote of its own may stand: whoever ends it removes those.
  const std::set<model::LogToken>& standing() const { return publisher_.standing(); }
  std::string_view doing() const;
  // Answers to ReadVotes are for something. Who knows of a majority waits for its turn, or for who goes before it: no
  // vote more is of use.
  bool wants_votes(base::Instant now) const { return campaign_.wants_votes(now); }
  // When time alone may have something to be done, if nothing comes before.
  base::Instant next_look(base::Instant now) const;
  // It leads or follows, asks for nothing and waits for no answer: what ends that is heard of, or takes a second.
  bool calm() const;

 private:
  void on(base::Instant, const election::Tick&) {}
  void on(base::Instant, const election::LogState& in) { log_ = in; }
  void on(base::Instant now, const election::VotePut& in) { publisher_.complete(now, in, out_); }
  void on(base::Instant, const election::VotesLost&) { publisher_.session_expired(); }
  void on(base::Instant, const election::PromiseMet& in) { leadership_.note_promise(in.promised); }
  void on(base::Instant, const election::ReportCut& in) { leadership_.report_cut(in); }
  void on(base::Instant now, const election::GovernmentRead& in);
  void on(base::Instant now, const election::Swapped& in);
  void on(base::Instant now, const election::Sealed& in);
  void on(base::Instant now, const election::VotesRead& in);
  void on(base::Instant now, const election::SuspectAnswered& in);
  void on(base::Instant now, const election::Rung& in);
  void on(base::Instant now, const election::VoteHeard& in);
  void on(base::Instant now, const election::LeaderMet& in);
  void on(base::Instant now, const election::ResignAsked& in);
  void on(base::Instant now, const election::Reform& in);

  void think_as_leader(base::Instant now);
  void think_as_voter(base::Instant now);
  void seal_in_doubt(base::Instant now);
  void adopt(base::Instant now, election::ObservedGovernment observed);
  void update_record(base::Instant now);
  void stop(base::Instant now, std::string why);
  void release(base::Instant now, model::Epoch led, model::AssignmentId successor);
  election::Campaign::Context context(base::Instant now) { return {now, reader_, fence_, votes_, publisher_, out_}; }

  election::Self self_;
  Beacons* beacons_;
  election::LogState log_;
  election::Outbox out_;
  election::EpochFence fence_;
  election::GovernmentReader reader_;
  election::GovernmentWriter writer_;
  election::LeaderMonitor monitor_;
  election::Leadership leadership_;
  election::Campaign campaign_;
  election::VoteCollector votes_;
  election::VotePublisher publisher_;
};

}  // namespace cantle::proto

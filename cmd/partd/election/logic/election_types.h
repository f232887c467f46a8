// The timeouts, inputs and effects of Election; election.h describes the protocol.
// A "government" is a partition's leader record. A "seal" is a durable promise to refuse older epochs.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "cmd/partd/election/logic/beacons.h"
#include "lib/common/base/log.h"
#include "lib/common/base/result.h"
#include "lib/control/proto/metadata/metadata_types.h"

namespace cantle::proto::election {

constexpr base::Duration kTick = std::chrono::milliseconds(250);  // longest tick interval unless calm()
constexpr base::Duration kCalmTick = std::chrono::seconds(1);     // tick interval while calm()
constexpr base::Duration kRungCalm = std::chrono::seconds(2);  // a calm replica rereads this soon after an unnamed Rung
constexpr base::Duration kTurn = std::chrono::milliseconds(300);    // delay between candidates
constexpr base::Duration kSealTurn = std::chrono::milliseconds(2);  // delay between the seals of voters
constexpr base::Duration kTurnThere = 3 * kTurn;  // delay after a candidate that is alive, and may just be busy
constexpr base::Duration kFirstVote = kTurn / 2;  // wait for the vote of a live voter with an earlier turn
constexpr base::Duration kHeardLately = 3 * beacon::kBeaconEvery;
constexpr base::Duration kBorrowEvery = std::chrono::milliseconds(100);
// Votes arrive as notifications (VoteHeard). They are also polled, first this long after voting and then with backoff,
// so that the many partitions that lose their majority together do not overload the coordination service.
constexpr base::Duration kVotesEvery = std::chrono::milliseconds(300);
constexpr base::Duration kVoteLinger = std::chrono::seconds(1);               // before an obsolete vote is removed
constexpr base::Duration kVotingReadEvery = std::chrono::milliseconds(1000);  // between reads of the leader record
constexpr base::Duration kVotesLong = std::chrono::seconds(3);  // after voting this long, read the record less often
constexpr base::Duration kVotesMost = std::chrono::seconds(1), kVotingReadMost = std::chrono::seconds(4);
constexpr base::Duration kAskEvery = std::chrono::milliseconds(300), kAskMost = std::chrono::seconds(2);
constexpr base::Duration kFresh = std::chrono::seconds(2);  // maximum age of the read that precedes a seal
constexpr base::Duration kContactMost =
    std::chrono::seconds(1);  // a leader steps down after this long without a majority
constexpr base::Duration kLeaselessMost = std::chrono::seconds(5);
constexpr base::Duration kRest = std::chrono::seconds(5);  // a replica does not lead for this long after stepping down
constexpr base::Duration kHandOver = std::chrono::milliseconds(600);
constexpr base::Duration kUnknownMost = std::chrono::seconds(2);
constexpr base::Duration kAnswerMost = std::chrono::seconds(10);
constexpr base::Duration kReadEvery = std::chrono::seconds(10);       // periodic read of the leader record
constexpr base::Duration kSwapAgain = std::chrono::milliseconds(50);  // between swaps
constexpr base::Duration kReadAgain = std::chrono::milliseconds(200), kReadAgainMost = std::chrono::seconds(1);

struct Self {
  model::PartitionId partition;
  model::AssignmentId assignment;
  model::ServerId server;
  model::Incarnation incarnation;
  model::Epoch promised;  // the newest seal in the log
  model::LogToken token;  // its epoch had a leader record, so older epochs are refused
  bool whole = true;      // false: the log is damaged and may have lost a seal
  bool hole = false;      // a block is unreadable: the replica votes, but cannot lead until it is repaired
};
struct VersionedGovernment {
  model::Government government;
  int32_t version = 0;
  bool operator==(const VersionedGovernment&) const = default;
};

// Inputs

struct Tick {};
struct GovernmentRead {
  uint64_t number = 0;
  base::Result<std::optional<VersionedGovernment>> answer;  // empty: the znode does not exist
};
struct Swapped {
  uint64_t number = 0;
  SwapResult result = SwapResult::unknown;
  int32_t version = 0;  // the new version, if done
};
struct Sealed {
  model::Epoch promised;
  base::Result<model::LogToken> log;  // the durable end of the log when the seal became durable
};
struct VotePut {
  uint64_t number = 0;
  base::Status status;
};
struct VotesLost {};  // the coordination session expired
struct VotesRead {
  uint64_t number = 0;
  base::Result<std::vector<model::Vote>> votes;
};
struct SuspectAnswered {
  model::AssignmentId by;
  uint64_t number = 0;
  base::Result<model::QuorumSuspectReply> answer;
};
struct Rung {          // a change notification
  bool named = false;  // true: for this partition's leader record; false: anything may have changed
};
struct VoteHeard {  // a notification of a vote that was just published
  model::Vote vote;
};
struct LogState {
  model::LogToken token;  // durable
  bool whole = true;      // every block after the applied LSN is present
  bool moving = true;     // the disk makes progress
};
struct PromiseMet {
  model::Epoch promised;
};  // a voter refused a message from this leader
// A message of this epoch was admitted. Its sender is the only leader of that epoch.
struct LeaderMet {
  model::Epoch epoch;
  model::AssignmentId assignment;
  model::ServerId server;
  model::Incarnation incarnation;
};
// Changes the voters to those of the map at `txnseq`; this replica remains one of them. Requires may_reform().
// The lease needs a majority of both sets until the answer, which is Electorate.
struct Reform {
  model::Voters voters;
  model::TxnSeq txnseq;
};
struct ResignAsked {
  model::AssignmentId successor;  // optional; it must be caught up, and writes must be parked
  std::string why;
  // The voters after the leader steps down. They exclude the leader and have everything that it committed.
  std::optional<Reform> voters = {};
};
// The split or merge marker that a leader should publish in its record. Sent on each change; dropped on Stop.
struct ReportCut {
  std::optional<model::CutReport> cut;
};
using Input = std::variant<Tick, GovernmentRead, Swapped, Sealed, VotePut, VotesLost, VotesRead, SuspectAnswered, Rung,
                           VoteHeard, LogState, PromiseMet, LeaderMet, ResignAsked, Reform, ReportCut>;

// Effects

struct ReadGovernment {
  uint64_t number = 0;
};
struct SwapGovernment {
  uint64_t number = 0;
  int32_t version = 0;
  model::Government to;
};
struct Seal {
  model::Epoch promised;
};
struct PutVote {
  uint64_t number = 0;
  model::Vote vote;
};
struct RemoveVote {
  uint64_t number = 0;
  model::LogToken token;
};
struct ReadVotes {
  uint64_t number = 0;
};
struct AskSuspect {
  model::Voter to;
  uint64_t number = 0;
  model::Epoch epoch;
  model::AssignmentId leader;
  model::ServerId server;
};
struct SendRelease {
  model::Voter to;
  model::Epoch epoch;
  model::AssignmentId successor;
};
struct Lead {
  model::Epoch epoch;
  model::Government government;
  bool renewed = false;
};
// Tells the leader of this epoch the voters in its record. No membership change is in progress.
struct Electorate {
  model::Epoch epoch;
  model::Voters voters;
};
struct Stop {
  model::Epoch epoch;
  std::string why;
};
struct Follow {
  model::Epoch epoch;
  model::ServerId leader;  // empty: there is no leader
};
struct Borrow {
  model::Epoch promise;  // shared by this replica and the sources
  model::Voters from;    // the longest log first
};
struct Say {
  base::Level level = base::Level::info;
  std::string text;
};
using Effect = std::variant<ReadGovernment, SwapGovernment, Seal, PutVote, RemoveVote, ReadVotes, AskSuspect,
                            SendRelease, Lead, Electorate, Stop, Follow, Borrow, Say>;
using Effects = std::vector<Effect>;

// Why a voter wants a new leader.
enum class Cause : uint8_t {
  none,
  silent,      // no heartbeat for kSilent; the other voters must agree
  leaderless,  // the record names no leader
  own,         // the record names this replica, which does not lead
  released,
  new_life,  // the leader's server restarted
};

}  // namespace cantle::proto::election

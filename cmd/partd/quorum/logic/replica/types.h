// The initial state and the effects of a QuorumReplica.
#pragma once

#include <optional>
#include <variant>
#include <vector>

#include "cmd/partd/election/logic/election.h"
#include "cmd/partd/quorum/logic/leader/kept_blocks.h"
#include "cmd/partd/quorum/logic/peer_delays.h"
#include "cmd/partd/quorum/logic/quorum_types.h"
#include "lib/common/model/cut.h"

namespace cantle::proto::quorum {

// As the store found it.
struct ReplicaSelf {
  election::Self who;  // `token` is that of `end`
  model::LogPoint end;
  model::Lsn commit;
  std::vector<model::EpochStart> epochs;
  std::vector<model::CutMark> cuts{};
  Pipeline pipeline = Pipeline::chain;
  // With who.hole: the unreadable blocks, if another replica may have them.
  std::optional<model::LogGap> gap{};
  model::SnapshotPlace snapshot{};     // the progress of an unfinished snapshot transfer
  KeptRoom* kept_room = nullptr;       // the server's; outlives the replica
  const PeerDelays* delays = nullptr;  // likewise
};

using ReplicaEffect =
    std::variant<election::ReadGovernment, election::SwapGovernment, election::Seal, election::PutVote,
                 election::RemoveVote, election::ReadVotes, election::AskSuspect, election::SendRelease, Build, Take,
                 Truncate, Commit, SendOpen, SendCut, SendBlock, ForgetBlocks, SendCommit, SendOld, FindPoint,
                 AnswerOpen, SendAck, Forward, Release, SendOutside, PullSnapshot, FetchBlocks, BorrowBlocks,
                 InstallSnapshot, MarkWhole, Reply, ReadReshape, AskAbort, Faulted, Say>;
using ReplicaEffects = std::vector<ReplicaEffect>;

}  // namespace cantle::proto::quorum

// ProgressTracker: a leader's voters, the progress of each follower, and the majorities that follow from them.
//
//   waiting -> opening -> finding -> [cutting -> finding] -> trailing -> joined
//
// A failure leads back to waiting. A follower that is outside (needs a snapshot) or faulted is also opened again later.
//
// Invariants
//   * chain() holds exactly the joined followers, each once.
//   * Each open has a higher generation than all earlier ones.
#pragma once

#include <algorithm>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/leader/context.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::quorum {

constexpr base::Duration kReopenFirst = std::chrono::milliseconds(50), kReopenMost = std::chrono::seconds(1);

struct PeerProgress {
  enum class State : uint8_t { waiting, opening, finding, cutting, trailing, joined, outside, faulted };
  struct Flight {
    model::LogPoint end;
    base::Instant sent;
  };

  bool joined() const { return state == State::joined; }
  bool trailing() const { return state == State::trailing; }
  bool streaming() const { return joined() || trailing(); }
  bool handshaking() const { return state == State::opening || state == State::finding || state == State::cutting; }
  bool closed() const { return !streaming() && !handshaking(); }

  // What every block needs comes first, to share cache lines.
  model::Hop hop;
  State state = State::waiting;
  bool noticed = false;  // was sent the latest commit LSN
  uint64_t generation = 0;
  model::LogPoint matched;  // sending continues after this point
  model::LogPoint acked;    // durable at the follower
  model::Lsn commit;
  base::Duration took = std::chrono::milliseconds(1);  // average time to acknowledge
  base::Instant notice{};
  std::deque<Flight> flight;
  std::deque<model::Lsn> parts;  // the ends of unacknowledged catch-up parts
  base::Instant again{};         // of the next open or journal read
  base::Instant paced_until{};
  base::Backoff backoff{kReopenFirst, kReopenMost};
  model::LogPoint end;   // from the reply to the open
  bool reading = false;  // SendOld is not answered yet
  bool cut = false;      // a truncation was requested since the open
  // The follower that sends the old blocks now, and those that have failed since the peer last joined.
  std::optional<model::Hop> source;
  std::vector<model::Hop> failed_sources;
  std::optional<model::PipeAck> early_ack;  // overtook the source's reply
  uint64_t part_records = 0;                // in the last part; 0: none was sent yet
  bool relay_done = false;                  // the leader sends the rest
  base::Instant resent{};
  std::string why;
};

class ProgressTracker {
 public:
  ProgressTracker(const LeaderContext& ctx, model::Voters voters) : ctx_(ctx), voters_(std::move(voters)) {}
  ProgressTracker(const ProgressTracker&) = delete;
  ProgressTracker& operator=(const ProgressTracker&) = delete;

  // Call arrange() after these three. From propose_voters() until set_voters(), a majority means one of both sets.
  void set_replicas(std::vector<model::Hop> replicas) { replicas_ = std::move(replicas); }
  void propose_voters(model::Voters next) { next_voters_ = std::move(next); }
  void set_voters(model::Voters voters);
  // Opens streams to new followers and drops former ones, which invalidates pointers to all followers. Returns the
  // position in chain() at which the first joined follower was dropped, if any was.
  std::optional<size_t> arrange(Effects& out);

  void open(PeerProgress& peer, Effects& out);
  void join(PeerProgress& peer);
  void reopen_later(PeerProgress& peer, std::string why);
  void move_forward(size_t from, size_t to);  // within the chain

  PeerProgress* find(const model::Hop& hop) {
    for (auto& peer : peers_)
      if (peer.hop.assignment == hop.assignment && peer.hop.server == hop.server) return &peer;
    return nullptr;
  }
  const PeerProgress* find(const model::Hop& hop) const { return const_cast<ProgressTracker*>(this)->find(hop); }
  std::span<PeerProgress> all() { return peers_; }
  std::span<const PeerProgress> all() const { return peers_; }
  const std::vector<PeerProgress*>& chain() const { return chain_; }
  uint64_t generation() const { return generation_; }

  // Whether the leader and the voters whose assignment `counts` form a majority.
  template <class Counts>
  bool is_majority(const Counts& counts) const {
    const auto in = [&](const model::Voter& v) { return v.assignment == ctx_.self.assignment || counts(v.assignment); };
    return model::majority_of(voters_, in) && (!next_voters_ || model::majority_of(*next_voters_, in));
  }
  bool has_majority() const;
  model::Lsn durable_on_majority() const;  // that includes the leader
  std::vector<model::ServerId> holders(model::Lsn lsn) const;
  bool votes(const PeerProgress& peer) const { return model::find_voter(voters_, peer.hop.assignment) != nullptr; }
  bool is_spare_voter(const PeerProgress& peer) const;  // writes commit without it
  bool has_joined(const model::ServerId& server) const;
  bool caught_up(const model::Hop& replica) const;
  void footprint(base::Footprint& f) const;

 private:
  model::Lsn agreed(const model::Voters& voters) const;
  std::vector<model::Hop> wanted_peers() const;

  const LeaderContext& ctx_;
  model::Voters voters_;
  std::optional<model::Voters> next_voters_;
  std::vector<model::Hop> replicas_;  // get every block, even if they do not vote
  std::vector<PeerProgress> peers_;
  std::vector<PeerProgress*> chain_;
  uint64_t generation_ = 0;
};

}  // namespace cantle::proto::quorum

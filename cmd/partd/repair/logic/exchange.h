// Exchange: the interface of the state machines that read a key range from the other replicas of a partition.
//
// The I/O layer sends each Ask as repair.read, passes the replies to step(), and calls step(Tick) first and then every
// kTickEvery until done().
#pragma once

#include <variant>
#include <vector>

#include "cmd/partd/repair/logic/page.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::proto::repair {

constexpr base::Duration kTickEvery = std::chrono::milliseconds(10);
constexpr base::Duration kLagWait = std::chrono::seconds(2);  // for a quorum replica to reach an LSN

struct Peer {
  model::ServerId server;
  uint32_t slot = 0;
  bool serving = true;  // false: it is being bootstrapped
};

// The local replica and its peers.
struct Replica {
  std::string table;
  model::PartitionId partition;
  model::Interval interval;
  bool quorum = false;
  bool complete = true;    // false: it is being bootstrapped or rebuilt
  model::Version horizon;  // tombstones up to this version may have been collected
  size_t slots = 0;
  std::vector<Peer> peers;
  model::Lsn visible{};  // quorum tables: when the repair started; no peer answers from an earlier state
};

struct Now {
  base::Instant at;
  model::Lsn visible;  // quorum tables: how far the local log is visible
};

struct Tick {};
struct Answered {
  size_t peer = 0;  // index into Replica::peers
  base::Result<model::RepairReadReply> reply;
};
using Input = std::variant<Tick, Answered>;

struct Ask {
  size_t peer = 0;
  model::RepairRead request;
};
using Effects = std::vector<Ask>;

class Exchange {
 public:
  virtual ~Exchange() = default;
  Effects step(const Now& now, Input input);
  bool done() const { return done_; }
  const Replica& replica() const { return replica_; }
  const std::string& failures() const { return failures_; }  // the peers that gave no usable reply, and why

 protected:
  Exchange(Replica replica, model::Lsn lsn, base::Instant now);
  void ask(size_t peer, model::Interval range, std::vector<uint64_t> hashes);
  void give_up(size_t peer, const std::string& why);
  bool waiting() const;
  bool overdue(const Now& now) const { return now.at >= deadline_; }

 private:
  virtual void answered(size_t peer, const model::RepairRead& request, model::RepairReadReply reply) = 0;
  virtual bool decide(const Now& now) = 0;  // true: done

  enum class State : uint8_t { idle, queued, sent, lagging };
  struct Call {
    State state = State::idle;
    model::RepairRead request;
  };
  Replica replica_;
  model::Lsn lsn_;
  base::Instant deadline_;
  std::vector<Call> calls_;
  std::string failures_;
  bool done_ = false;
};

}  // namespace cantle::proto::repair

// OpRunner: drives one split, merge or replacement that nobody else drives (design/reshape.md, "Driver"): holds the
// ephemeral /tasks/op-<attempt> and performs what the operation's machine decides (lib/proto/reshape/drivers.h).
//
// Use
//   OpRunner runner(host, agent, attempt, kind);
//   runner.start();
//   runner.tick();                      // often
//   if (runner.ended()) …               // it has let go of the task, or never got it
//
// Threads: the loop's. Ownership: host and agent outlive it.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "cmd/mdserver/meta/table_agent.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/task.h"
#include "lib/control/coord/governments.h"
#include "lib/control/proto/reshape/drivers.h"

namespace cantle::meta {

// Reads observed/* of a table.
using ObservedBy = std::map<model::ServerId, model::TxnSeq>;
io::Task<ObservedBy> await_observed(Host& host, std::string distribution);
// Adds the leader records of the `wanted` partitions to `world`.
io::Task<> read_leader_records(Host& host, std::string distribution, coord::PartitionRegions wanted,
                               proto::World& world);

class OpRunner {
 public:
  OpRunner(Host& host, TableAgent& agent, model::AttemptId attempt, proto::OpKind kind);

  void start();
  void tick();
  // Lets go of the task, for another to take.
  void stop();
  bool ended() const { return phase_ == Phase::ended; }
  // What it waits for, for people.
  std::string waiting() const;

 private:
  enum class Phase : uint8_t { idle, taking, driving, ended };
  void feed(proto::driver::Input input);
  void perform(const proto::driver::Look& e);
  void perform(const proto::driver::Submit& e);
  void perform(const proto::driver::Waiting& e);
  void perform(const proto::driver::Ended& e);
  io::Task<proto::World> look();
  void let_go();
  base::Instant now() { return host_.timers().now(); }

  Host& host_;
  TableAgent& agent_;
  model::AttemptId attempt_;
  proto::OpKind kind_;
  Phase phase_ = Phase::idle;
  uint64_t session_ = 0;  // whose ephemeral the task is
  std::unique_ptr<proto::DriverBase> driver_;
  std::deque<proto::driver::Input> inputs_;
  bool stepping_ = false;
  io::Tasks tasks_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::meta

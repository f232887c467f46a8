// OldBlocks: sends blocks from the journal to a lagging replica, as its leader or on the leader's behalf (pipe.relay).
//
// Few reads run at once, and each target has a transfer window, so that requests are served during a
// catch-up of any size. The leader applies the table's move_rate, or its CatchUpRate, to both kinds of transfer.
// Without TLS, large payloads go from the journal to the socket without a copy, and only the receiver checks them.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/quorum/delay_reports.h"
#include "cmd/partd/quorum/logic/copy_throttle.h"
#include "cmd/partd/quorum/transport.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/transfer.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"

namespace cantle::partd::quorum {

constexpr size_t kOldReadsMax = 16;                 // of the journal, and relay requests to each follower
constexpr size_t kOldWindowMax = size_t{16} << 20;  // bytes not yet delivered to one server
constexpr base::Duration kOldLook = std::chrono::milliseconds(1);
constexpr size_t kRelaysWaitingMax = 1024;
constexpr base::Duration kRelayWait = std::chrono::seconds(1), kRelayTimeout = std::chrono::seconds(2);

class OldBlocks {
 public:
  // Bytes per second for the given assignment; 0 is no limit.
  using Rate = std::function<uint64_t(const Replica&, const model::AssignmentId&)>;
  OldBlocks(io::Loop& loop, store::LogReader& log_reader, ReplicaSet& replicas, Transport& transport,
            DelayReports& reports, proto::CopyThrottle& throttle, Rate rate)
      : loop_(loop),
        log_reader_(log_reader),
        replicas_(replicas),
        transport_(transport),
        reports_(reports),
        throttle_(throttle),
        rate_(std::move(rate)) {}

  void send(const Replica& r, proto::quorum::SendOld e);
  void relay(const model::PipeRelay& message, const rpc::Responder& responder);

 private:
  struct Own {
    model::AssignmentId leader;
    proto::quorum::SendOld part;
    base::Instant retry_at{};
  };
  struct Relay {
    model::PipeRelay message;
    rpc::Responder responder;
    base::Instant deadline{};
  };
  struct Target {
    base::Transfer transfer{base::TransferLimits{.window_max = kOldWindowMax}};
    std::deque<std::pair<uint64_t, base::Transfer::Ticket>> parts;  // each ends at this position of the large lane
    base::Instant used{};
  };
  using Sent = std::function<void(base::Result<model::PipeRelayReply>)>;

  void dispatch();
  bool track_delivery();  // true: some parts are still undelivered
  // False: it has to wait.
  bool begin(Own& waiting);
  bool begin(const Relay& waiting);
  bool can_read_for(const model::ServerId& to) const;
  void read(const model::AssignmentId& id, const model::PipeRelay& what, bool unchecked, Sent done);

  io::Loop& loop_;
  store::LogReader& log_reader_;
  ReplicaSet& replicas_;
  Transport& transport_;
  DelayReports& reports_;
  proto::CopyThrottle& throttle_;
  Rate rate_;
  std::deque<Own> own_;  // at most one for each lagging replica
  std::deque<Relay> relays_;
  std::map<model::ServerId, Target> targets_;
  size_t reading_ = 0;
  std::map<model::ServerId, size_t> asked_;  // unanswered relay requests
  io::Timer timer_{loop_, [this] { dispatch(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::quorum

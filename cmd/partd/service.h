// Service: one partd. It opens the data directory, joins the cluster and then starts the parts that serve requests.
//
//   storage.h   the data directory and the storage engine
//   cluster/    membership, other servers, partition maps
//   stale/      detection and rebuild of an outdated data directory
//   push/       replication of push tables
//   quorum.h    replication of quorum tables
//   tables.h    one view of both kinds
//   requests/   RPC handlers
//   serving.h   assembles the parts that need a joined cluster
//
// Use
//   Service service(loop, config);
//   TRY(service.open());                       // data directory, recovery: blocks for as long as that takes
//   service.start(on_ready, on_fail);          // then the loop
//   service.drain(done);
//
// After a failed sync or write nothing is acknowledged any more and the process ends (S61).
// Threads: the loop's, for all parts; the store has threads of its own.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "cmd/partd/cluster/membership.h"
#include "cmd/partd/cluster/peers.h"
#include "cmd/partd/push/feed.h"
#include "cmd/partd/quorum.h"
#include "cmd/partd/storage.h"
#include "lib/common/io/task.h"

namespace cantle::partd {

class DirectoryGuard;
class Serving;

class Service {
 public:
  Service(io::Loop& loop, Config config);
  Service(host::Host& host, Config config);
  ~Service();
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  // identity errors (exit status 78) among others.
  base::Status open();
  void start(std::function<void()> on_ready, std::function<void(base::Error)> on_fail);
  void drain(std::function<void()> done);
  // Publishes a new rack and weight in the background. unavailable: the server has not joined the cluster yet.
  base::Status set_placement(const std::string& rack, uint32_t weight);
  std::string status_line() const;
  bool healthy() const;

  // For observers such as the simulator. Each is null until that part is open.
  const store::Identity* identity() const { return storage_.has_dir() ? &storage_.identity() : nullptr; }
  store::Engine* engine() const { return storage_.has_engine() ? &storage_.engine() : nullptr; }
  proto::PushServer* machine() const;
  Quorum* quorum() const;
  Serving* serving() const { return serving_.get(); }
  rpc::Server& server() { return server_; }
  coord::Session* session() const { return session_.get(); }
  const coord::Layout& layout() const { return layout_; }
  const store::Executor& executor() const { return storage_.executor(); }
  size_t unanswered() const;  // writes to push tables

 private:
  rpc::ServerLimits server_limits() const;
  void on_coord(coord::Event event);
  void check_cluster();
  void cluster_known(const model::ClusterUuid& cluster);
  void claim_directory(model::ServerNumber number, std::function<void()> done);
  void enrolled(const Enrollment::Answer& answer);
  void serve(bool known_name);
  void tick();
  void read_only_changed(const std::string& reason);

  std::unique_ptr<host::Host> own_host_;  // null if the caller supplied the host
  host::Host& host_;
  Config config_;
  io::Loop& loop_ = host_.loop();
  RunState run_{loop_.now(), host_.random().u64()};
  Storage storage_{host_, config_, run_, std::bind_front(&Service::read_only_changed, this)};
  coord::Layout layout_{config_.cluster};
  coord::LoopTimers timers_{loop_};
  std::unique_ptr<coord::Session> session_;
  std::unique_ptr<Peers> peers_;
  std::unique_ptr<Membership> membership_;
  std::unique_ptr<DirectoryGuard> guard_;
  rpc::Server server_{loop_, {}, server_limits()};
  std::unique_ptr<Serving> serving_;
  io::Timer tick_timer_{loop_, [this] { tick(); }};
  base::Instant store_tick_at_;
  std::function<void()> on_ready_;
  bool checking_cluster_ = false;
  std::string waiting_;  // why the cluster format cannot be raised
  io::Tasks tasks_;
};

}  // namespace cantle::partd

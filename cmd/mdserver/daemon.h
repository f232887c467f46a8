// Daemon: a metadata server, put together: data directory, coordination service, service, sockets.
//
// Start: the id file says who this is; the cluster's uuid must be the one in /<cluster>/format (exit status 78
// otherwise). At the very first start the coordination service is waited for; later ones go on without it, and
// answer lookups for those who take what is stale. A directory below model::kFormatServed is opened only once the
// cluster has that format.
#pragma once

#include <memory>
#include <string>

#include "cmd/mdserver/map_joiner.h"
#include "cmd/mdserver/meta/service.h"
#include "cmd/mdserver/reserve.h"
#include "cmd/mdserver/table_metrics.h"
#include "cmd/mdserver/world.h"
#include "lib/common/base/lifetime.h"
#include "lib/control/cluster/clone_check.h"
#include "lib/control/coord/registration.h"
#include "lib/common/daemon/sockets.h"
#include "lib/common/daemon/supervisor.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"
#include "lib/common/metrics/endpoint.h"
#include "lib/common/metrics/flags.h"
#include "lib/common/metrics/rpc_monitor.h"
#include "lib/common/rpc/server.h"
#include "lib/store/disk/data_dir.h"

namespace cantle::mdserver {

// What a mdserver is told on its command line or in its file (man page mdserver.8).
struct Config {
  daemon::DaemonFlags own;
  std::string coord;    // URL
  std::string cluster;  // name
  std::string token;    // the cluster's shared secret; empty: none
  std::string rack;
  uint32_t session_ms = 4000;  // of the coordination service
  metrics::Flags monitoring{};
  uint32_t map_copies = 3;
};

class Daemon {
 public:
  explicit Daemon(Config config);
  ~Daemon();
  // Serves until told to stop.
  base::Status run(std::function<base::Status()> reload = nullptr);
  void set_rack(std::string rack);
  void set_slow_ms(uint32_t ms);

 private:
  base::Status open_disk();
  base::Status open_identity(const model::ClusterUuid& cluster);
  base::Status begin(const model::ClusterUuid& cluster);
  io::Task<coord::Format> read_format();
  void format_read(const coord::Format& format);
  coord::Active active() const;
  void register_self();
  void write_info();
  void on_event(coord::Event event);
  bool ready() const;
  void collect(metrics::Scrape& scrape);
  void chores();
  std::string status_line() const;
  model::MdStatusReply status() const;
  void fail(base::Error error);

  Config config_;
  io::Loop loop_;
  std::unique_ptr<coord::Session> session_;
  coord::Layout layout_;
  store::RealDisk disk_;
  std::unique_ptr<store::DataDir> dir_;
  std::string instance_;
  model::ClusterUuid cluster_;
  std::string waiting_;  // why the cluster format cannot be raised
  bool format_checked_ = false;
  bool may_open_store_ = false;  // it exists, or no table depends on it

  std::unique_ptr<store::ThreadExecutor> executor_;
  std::unique_ptr<store::Index> index_;
  std::unique_ptr<meta::FileStore> files_;
  std::unique_ptr<World> world_;
  std::unique_ptr<meta::Service> service_;
  std::unique_ptr<rpc::Server> server_;
  std::unique_ptr<metrics::RpcMonitor> monitor_;
  std::optional<ToleranceMetrics> tolerance_;
  std::optional<MapJoiner> joiner_;
  daemon::Listening listening_;
  base::SystemRandom random_;
  coord::LoopTimers timers_;
  std::unique_ptr<client::CloneCheck> clone_check_;
  std::unique_ptr<coord::Registration> registration_;
  std::unique_ptr<daemon::Supervisor> life_;
  Reserve reserve_;
  io::Timer timer_;
  io::Tasks tasks_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::mdserver

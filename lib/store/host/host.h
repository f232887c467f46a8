// Host: everything that partd and replpush use outside their own memory. The daemons run on a SystemHost and the
// simulator runs the same code on a simulated host.
//
// Clocks, timers, randomness and the network come through loop(): io::Timer, rpc::Peer, rpc::Server and
// client::MdClient work on either host, because the simulator links its own implementation of lib/common/io.
// For a seed to reproduce a run, daemon code must not use SystemClock, SystemRandom, threads or system calls, and
// must not iterate over containers whose order depends on addresses.
//
// Ownership: the host outlives everything that it returns.
// Threads: the loop's. Executor tasks may also call disk() and open_index_reader().
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/coord/coord.h"
#include "lib/common/io/loop.h"
#include "lib/store/disk/data_dir.h"
#include "lib/store/disk/disk.h"
#include "lib/store/disk/executor.h"
#include "lib/store/disk/live_page.h"
#include "lib/store/index/direct_reader.h"
#include "lib/store/index/index.h"
#include "lib/store/index/position_store.h"

namespace cantle::host {

// Destroying it ends the notifications.
class Watch {
 public:
  virtual ~Watch() = default;
};

class Host {
 public:
  virtual ~Host() = default;

  virtual io::Loop& loop() = 0;
  base::Random& random() { return loop().random(); }
  virtual std::string name() const = 0;  // the machine's host name
  virtual base::Result<std::unique_ptr<coord::Session>> open_coord(const coord::Options& options) = 0;
  virtual std::unique_ptr<store::Executor> make_executor(int read_threads) = 0;
  // The loop's clock, for any thread, and the calling thread's CPU time. Only a host with real threads has them.
  virtual std::optional<base::Instant> thread_now() { return std::nullopt; }
  virtual base::Duration thread_cpu_time() { return {}; }
  // The total time for which the calling thread has waited for a CPU; zero if unknown.
  virtual base::Duration thread_cpu_wait() { return {}; }

  virtual store::Disk& disk() = 0;  // the data directory
  // A counter that grows whenever the calling thread waits for the disk.
  virtual uint64_t disk_waits() = 0;
  // Only for the process that writes the index.
  virtual std::unique_ptr<store::IndexFactory> make_index_factory() = 0;
  virtual base::Result<std::unique_ptr<store::DirectReader>> open_index_reader() = 0;
  // not_found: `write` is false and replpush has not run yet.
  virtual base::Result<std::unique_ptr<store::PositionStore>> open_positions(bool write) = 0;
  // Calls `changed` on the loop after LivePage::tell() in another process. Calls may be coalesced.
  virtual std::unique_ptr<Watch> watch(std::shared_ptr<store::LivePage> page, std::function<void()> changed) = 0;
  // Locks the index directory for as long as the host lives; see IndexDir. Call it before make_index_factory().
  virtual base::Status claim_index(const store::Identity& /*self*/) { return base::ok(); }
};

}  // namespace cantle::host

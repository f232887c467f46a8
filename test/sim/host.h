// SimHost: the host::Host of one run of a simulated process.
#pragma once

#include "lib/store/host/host.h"
#include "test/sim/coord.h"
#include "test/sim/disk.h"
#include "test/sim/executor.h"
#include "test/sim/network.h"
#include "test/support/mem_index.h"

namespace cantle::sim {

// The parts of the simulated world that a process uses. They outlive it.
struct HostParts {
  Process& process;
  Network& network;
  CoordService& coord;
  const SimExecutor::Times& times;
  Medium& medium;
  store::MemIndexFiles& index;
  store::MemIndexFiles* positions = nullptr;  // null: the machine runs no replpush
};

class SimHost final : public host::Host {
 public:
  explicit SimHost(const HostParts& parts);

  io::Loop& loop() override { return loop_; }
  std::string name() const override { return parts_.process.host(); }
  base::Result<std::unique_ptr<coord::Session>> open_coord(const coord::Options& options) override;
  std::unique_ptr<store::Executor> make_executor(int read_threads) override;
  base::Duration thread_cpu_wait() override;
  store::Disk& disk() override { return disk_; }
  uint64_t disk_waits() override { return 0; }
  std::unique_ptr<store::IndexFactory> make_index_factory() override;
  base::Result<std::unique_ptr<store::DirectReader>> open_index_reader() override;
  base::Result<std::unique_ptr<store::PositionStore>> open_positions(bool write) override;
  std::unique_ptr<host::Watch> watch(std::shared_ptr<store::LivePage> page, Fn changed) override;

 private:
  base::Result<store::Index*> open_index(store::MemIndexFiles& files);

  HostParts parts_;
  SimDisk disk_;
  std::vector<std::unique_ptr<store::Index>> indexes_;  // of the readers and position stores
  io::Loop loop_;
};

}  // namespace cantle::sim

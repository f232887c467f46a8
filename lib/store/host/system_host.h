// SystemHost: the Host of a real process, with files, LMDB, threads and a real coordination service.
#pragma once

#include "lib/store/host/host.h"
#include "lib/store/index/index_dir.h"

namespace cantle::host {

class SystemHost final : public Host {
 public:
  // An empty `index_dir` means DATA_DIR/index, and 0 the default map size.
  SystemHost(io::Loop& loop, const std::string& data_dir, const std::string& index_dir, uint64_t index_map_bytes = 0,
             uint64_t cache_bytes = 0);

  io::Loop& loop() override { return loop_; }
  std::string name() const override;
  base::Result<std::unique_ptr<coord::Session>> open_coord(const coord::Options& options) override;
  std::unique_ptr<store::Executor> make_executor(int read_threads) override;
  std::optional<base::Instant> thread_now() override { return base::SystemClock().now(); }
  base::Duration thread_cpu_time() override;
  base::Duration thread_cpu_wait() override;
  store::Disk& disk() override { return disk_; }
  uint64_t disk_waits() override;
  std::unique_ptr<store::IndexFactory> make_index_factory() override;
  base::Result<std::unique_ptr<store::DirectReader>> open_index_reader() override;
  base::Result<std::unique_ptr<store::PositionStore>> open_positions(bool write) override;
  std::unique_ptr<Watch> watch(std::shared_ptr<store::LivePage> page, std::function<void()> changed) override;
  base::Status claim_index(const store::Identity& self) override;

 private:
  io::Loop& loop_;
  std::string data_dir_, index_dir_;
  uint64_t index_map_bytes_, cache_bytes_;
  store::RealDisk disk_;
  std::unique_ptr<store::IndexDir> index_claim_;
};

}  // namespace cantle::host

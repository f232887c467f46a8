// Storage: the data directory: its identity, the state file and the storage engine.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "cmd/partd/config.h"
#include "cmd/partd/engine/engine.h"
#include "cmd/partd/health/timed_executor.h"
#include "cmd/partd/run_state.h"
#include "cmd/partd/state_file.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/timers.h"
#include "lib/common/model/map/metadata.h"
#include "lib/store/host/host.h"

namespace cantle::partd {

class Storage {
 public:
  using ReadOnlyChanged = std::function<void(const std::string& reason)>;  // empty: writable again
  Storage(host::Host& host, const Config& config, RunState& run, ReadOnlyChanged read_only_changed)
      : host_(host), config_(config), run_(run), read_only_changed_(std::move(read_only_changed)) {}

  // Also opens the engine, unless the directory is new or below model::kFormatServed.
  base::Status open_dir(const model::ClusterUuid& cluster);
  // Records the cluster's format, and opens the directory and the engine if they had to wait for it.
  base::Status open_in(const model::ClusterUuid& cluster, uint32_t format);
  // Records the server number at the first start and opens the engine. identity: the directory has another number.
  base::Status set_number(model::ServerNumber number);
  base::Status raise_format(uint32_t format) { return dir_->raise_format(format); }
  void apply_compression_option(const model::Metadata& map);
  // Reopens the engine under an incarnation above `used`, if necessary. Only before the server starts serving.
  void raise_incarnation(model::Incarnation used, std::function<void()> done);

  const Config& config() const { return config_; }
  bool has_dir() const { return dir_ != nullptr; }
  const store::Identity& identity() const { return dir_->identity(); }
  bool first_start() const { return dir_->first_start(); }
  bool has_engine() const { return engine_ != nullptr; }
  store::Engine& engine() const { return *engine_; }
  store::LivePage& page() const { return *page_; }
  TimedExecutor& executor() const { return *executor_; }
  // The sequence at which the journal ended when the engine was opened.
  uint64_t recovered_end() const { return recovered_end_; }
  // The same for this or an earlier process, if it is known.
  std::optional<uint64_t> recovered_end(model::Incarnation process) const;
  bool read_only() const { return store_read_only_; }

  const StateFile& state() const { return state_; }
  void remember_push(const proto::push::Remember& e);
  void remember_quorum(const std::map<model::TableUuid, model::TxnSeq>& seen);
  base::Status set_restored(bool restored);
  // Retries a save of the state file that failed on a full disk. False: it is still not saved.
  bool flush_state();
  // Whether this child of a split is in state() but not yet in the saved state file.
  bool saving_child(const model::PartitionId& child) const;

 private:
  base::Status recover();
  base::Status open_store();
  store::EngineConfig engine_config() const;
  std::unique_ptr<TimedExecutor> make_executor();
  base::Status save_state();
  void remember() { remembered(save_state()); }
  void remember_soon();
  void remembered(const base::Status& saved);

  host::Host& host_;
  const Config& config_;
  RunState& run_;
  ReadOnlyChanged read_only_changed_;
  std::unique_ptr<store::DataDir> dir_;  // its lock is let go when the threads below have ended, not before
  std::mutex saving_;                    // the state file
  std::atomic<uint64_t> newest_save_ = 0;
  std::unique_ptr<TimedExecutor> executor_ = make_executor();
  std::unique_ptr<store::IndexFactory> indexes_;
  std::unique_ptr<store::LivePage> page_;
  std::unique_ptr<store::Engine> engine_;
  coord::LoopTimers timers_{host_.loop()};
  StateFile state_;
  std::vector<proto::push::ChildOf> saved_children_;
  uint64_t finished_save_ = 0;  // equals newest_save_ unless a background save is in progress
  uint64_t recovered_end_ = 0;
  bool unremembered_ = false;  // the disk was full
  bool store_read_only_ = false;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

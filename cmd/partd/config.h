// Config: what a partd is told on its command line or in its file (man page partd.8).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/daemon/app.h"
#include "cmd/partd/admission/logic/memory_plan.h"
#include "cmd/partd/push/logic/push_types.h"
#include "cmd/partd/repair/logic/scrub_schedule.h"
#include "cmd/partd/engine/engine.h"

namespace cantle::partd {

// Bookkeeping that visits every replica is spaced out in proportion, which bounds its share of the CPU.
constexpr base::Duration kSweepPausePerReplica = std::chrono::milliseconds(1);
constexpr base::Duration kRetryEvery = std::chrono::milliseconds(250);  // of what the coordination service did not take

struct Timing {
  base::Duration generation = std::chrono::seconds(1);  // between generations of a busy data directory
  base::Duration store_tick = std::chrono::milliseconds(100);
  base::Duration positions = std::chrono::milliseconds(500);  // between reads of replpush's positions
  base::Duration reconcile = std::chrono::seconds(2);         // the slow timer behind every watch (R29)
  base::Duration drain_writes = std::chrono::seconds(10);     // shutdown waits this long for pending writes
  base::Duration hand_over = std::chrono::seconds(4);         // and this long for leadership transfers
  base::Duration early_grace = std::chrono::seconds(30);      // of tombstones in a quorum replica that has many
  base::Duration stamp_hold = std::chrono::hours(24);         // how long a read stamp delays that collection
};

struct Config {
  daemon::DaemonFlags own;
  std::string coord;    // URL
  std::string cluster;  // name
  std::string token;    // the cluster's shared secret; empty: none
  std::string rack;
  uint32_t weight = 100;
  uint32_t overlay_mib = 64;
  uint32_t retention_hours = 24;
  uint32_t retention_mib = 0;  // 0: a tenth of the disk, 64 GiB at most
  std::string index_dir;       // empty: DATA-DIR/index
  std::string pusher;          // Unix socket of the replpush beside it; empty: it has to come by itself
  uint32_t session_ms = 4000;  // of the coordination service
  uint32_t read_threads = 4;
  uint32_t trash_hours = 24;
  uint32_t cache_mib = 0;      // 0: half of the available memory
  uint32_t index_map_mib = 0;  // 0: store::default_map_bytes()
  proto::repair::ScrubOptions scrub{};
  uint32_t runs_from_mib = store::EngineConfig{}.runs_from >> 20;

  // These have no flags; the simulator sets them.
  Timing timing{};
  std::optional<store::EngineConfig> engine{};                       // replaces the settings derived from the flags
  std::function<void(const proto::push::Effect&)> on_push_effect{};  // called before each effect is performed

  // main() sets these from --memory-mib or the cgroup's limit.
  proto::admission::MemoryPlan memory{};
  std::function<uint64_t()> memory_used{};  // in bytes; null without a budget

  // main() sets this from the global flags; see requests/zkctl_runner.h.
  std::function<std::vector<std::string>()> zkctl_command{};
};

}  // namespace cantle::partd

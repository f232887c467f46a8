// KeptScans: the snapshots that scans read from page to page. See "Snapshots" in partd(8).
//
// Each reader has its own random number for each partition, which its cursors name. The readers of one mark share the
// pins, which last until the last of their numbers is dropped. A number is dropped when its reader releases it, falls
// silent or disconnects. Two more rules keep long reads from harming others:
//
//   * A pin keeps the index from reusing pages. All pins together retain what the oldest one does, so a snapshot ends
//     once the index has grown by too much since it was taken. A compaction then returns that space.
//   * If there is no room for a new snapshot, those whose readers are idle give way, the longest idle first.
//
// Threads: the loop's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/engine/index/pins.h"
#include "lib/common/base/random.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::partd {

class KeptScans {
 public:
  static constexpr size_t kPrincipalShare = 320;  // of store::kPinsMax
  static constexpr uint64_t kMemoryMax = uint64_t{512} << 20;
  static constexpr uint64_t kGrowthMin = uint64_t{1} << 20, kGrowthMax = uint64_t{8} << 30;
  static constexpr uint64_t kGrowthWhenReadOnly = uint64_t{16} << 20;  // so that a dump survives some deletes
  // A reader is idle after this long without a page. It is longer than two of a client's pauses between keep-alives.
  static constexpr base::Duration kIdleAfter = std::chrono::seconds(5);
  // Longer than a client's pause between two keep-alives, so that it can reconnect.
  static constexpr base::Duration kReconnectGrace = std::chrono::seconds(3);

  struct Kept {
    std::optional<store::Pin> pin{};
    std::string table{};
    model::TableUuid table_uuid{};
    model::TxnSeq txnseq{};  // of the map when the snapshot was taken
    base::WallMs as_of = 0;  // records expire by this time on every page
    std::string principal{};
    uint64_t mark = 0;  // if not 0, the entries of this mark share one snapshot
  };

  explicit KeptScans(base::Random& random) : random_(random) {}
  void limit_memory(uint64_t bytes) { memory_max_ = std::min(bytes, kMemoryMax); }

  // overloaded: there is no room for another snapshot. Without roles, all callers have the empty name.
  base::Status admit(const std::string& principal, const store::EngineStatus& engine);
  // admit() for a reader that would have to wait. It ends idle snapshots until there is room, and calls `engine` after
  // each. A principal never gives way to one that has more snapshots.
  base::Status make_room(const std::string& principal, const std::function<store::EngineStatus()>& engine,
                         base::Instant now);
  // Why readers are waiting, if make_room() has kept refusing them.
  std::optional<std::string> waiting(base::Instant now) const;
  uint64_t keep(Kept kept, const store::EngineStatus& engine, base::Instant now);
  // For a page. snapshot_too_old: the number was dropped.
  base::Result<const Kept*> find(uint64_t number, const std::string& table, base::Instant now);
  void renew(const model::ScanKeepRequest& request, uint64_t connection, base::Instant now);

  // The last page was read, but its reply may be lost. The reader of a mark releases its numbers itself. Others do not,
  // so theirs are dropped when idle, or when another scan needs the room.
  void finish(uint64_t number);
  void let_go(uint64_t number) { kept_.erase(number); }
  void cancel_mark(uint64_t mark);
  void disconnected(uint64_t connection, base::Instant now);
  // `room` is Engine::index_room(). Returns true if a snapshot has ended because of the index's growth.
  [[nodiscard]] bool expire(base::Instant now, const store::EngineStatus& engine, uint64_t room);

  size_t count() const { return kept_.size(); }
  bool empty() const { return kept_.empty(); }
  uint64_t memory(const store::EngineStatus& engine) const;

 private:
  struct Lease {
    Kept kept;
    uint64_t growth_before = 0;            // `growth_` when it was taken
    base::Instant used{};                  // by a page or a keep-alive
    base::Instant read{};                  // when its reader last asked for a page, here or on another server
    std::optional<uint64_t> connection{};  // of the last keep-alive, if it was attached
    bool disconnected = false, finished = false;
  };

  struct Refusals {
    base::Instant first, last;
    std::string text;
  };

  void measure(const store::IndexSpace& index);
  bool end_longest_idle(const std::string& principal, base::Instant now);

  base::Random& random_;
  uint64_t memory_max_ = kMemoryMax;
  std::map<uint64_t, Lease> kept_;
  store::IndexSpace index_;  // when it was last measured
  uint64_t growth_ = 0;      // bytes that the index has ever allocated while a snapshot was open
  std::optional<Refusals> refusals_;
};

}  // namespace cantle::partd

// The snapshots of a long read: a mark leaves one at each leader, all of the same instant. Internal to lib/client.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "lib/client/scan/instant_read.h"
#include "lib/client/scan/logic/instant_cursor.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/common/io/task.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::client {

struct SnapshotSet {
  MapPtr map;  // of the table that they show, which may have been created again
  ScanSnapshots snapshots;
  bool standby = false;
  std::shared_ptr<const model::Mark> mark{};  // null if they were taken without one
};

// `keys` are user keys. It waits for its turn until the deadline.
// Do not cancel the task: the servers would keep its snapshots until they expire.
io::Task<SnapshotSet> take_snapshots(Client& client, MapPtr map, model::Interval keys, ReadDeadline deadline);

// Reads pages from the snapshots. Without `memory`, nothing is read ahead.
ReadAheadOptions snapshot_source(Client& client, const MapPtr& map, const ScanSnapshots& snapshots, size_t memory);

// `attach` keeps snapshots for a reader in this process, so a server drops them soon after the process dies.
enum class KeepAction : uint8_t { keep, attach, release };
// `done` may be null, and may be called from inside the call. A failure is ignored: idle snapshots expire, and the next
// page reports that. `reading`: see model::ScanKeepRequest.
void send_scan_keep(Client& client, const std::string& table, const ScanSnapshots& snapshots, KeepAction action,
                    std::function<void()> done = {}, bool reading = false);

// Keeps snapshots alive until it is released or destroyed. It may outlive the client.
class HeldSnapshots : public std::enable_shared_from_this<HeldSnapshots> {
 public:
  using Ptr = std::shared_ptr<HeldSnapshots>;

  static Ptr hold(Client& client, SnapshotSet set);
  // take_snapshots(), then hold().
  static io::Task<Ptr> take(Client& client, MapPtr map, model::Interval keys, ReadDeadline deadline);
  HeldSnapshots(Client& client, SnapshotSet set);
  ~HeldSnapshots();
  HeldSnapshots(const HeldSnapshots&) = delete;
  HeldSnapshots& operator=(const HeldSnapshots&) = delete;

  const SnapshotSet& set() const { return set_; }
  ReadAheadOptions source(size_t memory) const;
  // As send_scan_keep().
  void release(std::function<void()> done);

 private:
  void keep_alive();

  Client& client_;
  const base::Lifetime::Token client_alive_;
  const SnapshotSet set_;
  bool released_ = false;
  // Whether a source() has asked for a page since the last keep-alive.
  const std::shared_ptr<bool> reading_ = std::make_shared<bool>(false);
};

}  // namespace cantle::client

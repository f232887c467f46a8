// RangeReader: advances one position of a watch, from memory, the journal or the index.
//
// The initial contents need no snapshot. The position's LSN is fixed first, the scan of a quorum table omits records
// that are newer, and the log delivers those afterwards. A push position whose log cannot be continued starts again
// with such a scan, including tombstones.
#pragma once

#include "cmd/partd/engine/log/change_log.h"
#include "cmd/partd/push/logic/push_server.h"
#include "cmd/partd/storage.h"
#include "cmd/partd/watch/feeds.h"
#include "cmd/partd/watch/rollback_check.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/model/messages/watch_messages.h"

namespace cantle::partd::watch {

// A reply that is being filled.
struct Page {
  static constexpr size_t kBytesMax = size_t{512} << 10;  // examined; the last record may exceed it
  std::shared_ptr<const model::Metadata> map;
  std::string prefix;
  model::Timeline timeline;  // of the positions
  size_t room = kBytesMax;
  std::shared_ptr<const RollbackCheck::History> history;
  model::WatchReply reply;
  bool with_locks = false;
};

class RangeReader {
 public:
  // The log in which this server sees new changes to a routing key: as the leader, or as a readable push replica.
  using Serves = std::function<base::Result<model::PartitionId>(const model::Metadata&, std::string_view key)>;
  // Disk work. Start it at once or drop it; the page must live until it calls back.
  using DiskRead = std::function<void(std::function<void()> done)>;

  RangeReader(base::Clock& clock, const RunState& run, const proto::PushServer& push, Storage& storage, Feeds& feeds,
              const RollbackCheck& rollbacks, Serves serves)
      : clock_(clock),
        cluster_clock_(run.clock()),
        push_(push),
        storage_(storage),
        feeds_(feeds),
        rollbacks_(rollbacks),
        serves_(std::move(serves)) {}

  // Advances result.position as far as memory allows. Returns the work that would advance it further, if any.
  DiskRead advance(Page& page, model::WatchResult& result);

 private:
  using Span = store::ChangeLog::Span;
  proto::health::Now now() const { return {clock_.now(), clock_.wall_ms()}; }
  base::WallMs now_ms() const { return cluster_clock_.time(now()).value_or(clock_.wall_ms()); }
  base::Result<DiskRead> advance_served(Page& page, model::WatchResult& result, const model::PartitionId& log);
  base::Result<Span> locate(const Page& page, const model::WatchPosition& position, const Span& tail) const;
  void start(const Page& page, model::WatchPosition& position, const Span& tail);
  std::optional<model::Lsn> oldest_lock(const Page& page, const model::Interval& keys,
                                        const model::PartitionId& log) const;
  void mark_synced(const Page& page, model::WatchPosition& position, const model::PartitionId& log);
  void follow(model::WatchSource& source);
  bool predates_rebuild(const model::WatchSource& source) const;
  bool continues(const Page& page, const model::WatchPosition& position) const;
  base::Status start_rescan(const Page& page, model::WatchPosition& position, const model::PartitionId& log);
  base::Status check_tombstones(const Page& page, const model::WatchPosition& position,
                                const model::PartitionId& log) const;
  DiskRead read_log(Page& page, model::WatchResult& result, const Span& span);
  void journal_failed(const Page& page, model::WatchResult& result, const store::TenureId& read,
                      const base::Error& error);
  DiskRead read_index(Page& page, model::WatchResult& result, const model::PartitionId& log);

  base::Clock& clock_;
  const proto::health::ClusterClock& cluster_clock_;
  const proto::PushServer& push_;
  Storage& storage_;
  store::Engine& engine_ = storage_.engine();
  store::ChangeLog& changes_ = engine_.changes();
  const store::Identity& self_ = storage_.identity();
  Feeds& feeds_;
  const RollbackCheck& rollbacks_;
  Serves serves_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::watch

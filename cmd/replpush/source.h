// Source: what replpush reads and keeps in the data directory that it shares with its partd: the journal, the index,
// the live page, and its own positions.
//
// Three lanes, each a thread that does one thing at a time: the journal, the index, the positions; so that a slow disk
// read never stops the loop, and a sync of a position never stops reading. Another thread waits on the live page.
//
// Use
//   Source source(host, "/var/lib/cantle/p1", model::kBlockMax);
//   co_await source.attach(incarnation, moved);  // at each new life of the partd
//   source.read_log(effect, self, done);         // done(LogRead) on the loop; so all others
//
// Invariants
//   * Every call is answered once, on the loop, unless the Source is destroyed before.
//   * Nothing past the durable end on the live page of the attached incarnation is read.
//   * A log end is only given where it is known: from the journal, or, where the journal has no block of a log any
//     more, from what the index has applied.
//   * Positions are durable, in the order recorded, before the done of a later forget, load or flush.
// Threads: the loop's. Ownership: destroy it before the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cmd/replpush/log_batch.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/result.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"
#include "lib/control/proto/push/mover_types.h"
#include "lib/store/disk/data_dir.h"
#include "lib/store/disk/executor.h"
#include "lib/store/disk/lane_monitor.h"
#include "lib/store/disk/live_page.h"
#include "lib/store/host/host.h"
#include "lib/store/index/direct_reader.h"
#include "lib/store/index/position_store.h"

namespace cantle::replpush {

namespace mv = proto::mover;

class Source {
 public:
  template <class T>
  using Done = std::function<void(T)>;

  Source(host::Host& host, std::string data_dir, size_t batch_bytes_max);
  ~Source();
  Source(const Source&) = delete;
  Source& operator=(const Source&) = delete;

  base::Result<store::Identity> identity();  // not_found before the partd's first start
  // Takes the lock that makes this the only replpush here, and opens the positions. conflict: another runs.
  base::Status open_positions();
  // A file beside the positions, for what operators hold.
  base::Result<std::string> read_holds();
  base::Status write_holds(const std::string& text);

  // The journal, the index and the page of this life of the partd. `moved` is called when the page moved, soon and
  // not too often; nothing is called for an older attachment any more.
  io::Task<> attach(model::Incarnation incarnation, std::function<void()> moved);
  void detach();

  struct Logs {
    base::Status status;
    std::map<model::PartitionId, mv::LogState> logs;
  };
  // The logs, and the confirmations by live sends, that changed since the last call; also those asked for.
  void logs(std::shared_ptr<const HeldLogs> held, std::set<model::PartitionId> wanted, Done<Logs> done);
  std::vector<std::pair<mv::StreamId, model::LogPoint>> live(bool all);
  // Forgets the segments before these LSNs, and records where to start reading after a restart.
  void release_journal(std::map<model::PartitionId, model::Lsn> needed);

  void read_log(mv::ReadLog ask, model::ServerNumber self, Done<mv::LogRead> done);
  void open_snapshot(mv::OpenSnapshot ask, Done<mv::SnapshotOpened> done);
  void read_snapshot(mv::ReadSnapshot ask, Done<mv::SnapshotRead> done);
  void read_proof(mv::ReadProof ask, Done<mv::ProofRead> done);

  void load_mark(mv::LoadMark ask, Done<mv::MarkLoaded> done);
  void record_mark(mv::RecordMark mark);
  void forget_mark(mv::MarkKey key);
  void list_marks(Done<std::vector<mv::MarkKey>> done);
  void flush(std::function<void()> done);  // all positions recorded so far are durable
  // A write to the positions failed for good (S61): the caller ends the process.
  void on_fatal(std::function<void(base::Error)> fn) { fatal_ = std::move(fn); }
  bool check_threads();  // false: one has made no progress since the previous call

 private:
  static constexpr store::Lane kLog = store::Lane::journal, kIndex = store::Lane::background,
                               kPositions = store::Lane::apply;

  // `task` on the lane, `done` with its result on the loop, unless this is gone by then.
  template <class T>
  void run(store::Lane lane, std::function<T()> task, Done<T> done);
  io::Task<> run_step(store::Lane lane, std::function<base::Status()> task);
  base::Status attach_page(model::Incarnation incarnation);
  base::Status open_index_reader(std::unique_ptr<store::DirectReader>& reader);
  void write_marks();

  host::Host& host_;
  io::Loop& loop_ = host_.loop();
  store::Disk& disk_ = host_.disk();
  std::string data_dir_;
  size_t batch_bytes_max_;
  std::unique_ptr<store::FileLock> lock_;
  // Each of these is used only on the thread of its lane.
  std::unique_ptr<store::JournalReader> journal_;    // kLog
  std::unique_ptr<store::DirectReader> log_index_;   // kLog
  std::unique_ptr<store::DirectReader> index_;       // kIndex
  std::unique_ptr<store::PositionStore> positions_;  // kPositions
  std::shared_ptr<store::LivePage> page_;
  model::Incarnation incarnation_;
  std::function<void(base::Error)> fatal_;

  std::unique_ptr<host::Watch> page_watch_;
  std::map<mv::MarkKey, mv::RecordMark> unwritten_;  // the newest of each
  bool writing_ = false;
  uint64_t saved_start_ = 1;
  io::Timer pause_{loop_, [this] { write_marks(); }};
  std::vector<store::PositionKey> forgotten_;
  store::LaneMonitor monitor_{{kLog, "journal"}, {kIndex, "index"}, {kPositions, "positions"}};
  base::Lifetime lifetime_;
  std::unique_ptr<store::Executor> lanes_;  // last: its threads end first
};

}  // namespace cantle::replpush

// ChangeLog: the committed changes of a key range, across the logs of the partitions that have held it on this server.
//
// Use
//   TRY_ASSIGN(const auto span, changes.locate(partition, key, lsn));
//   changes.read(span, bytes_max, done);          // then locate() again from the last LSN read
//
// Invariants
//   * Only blocks that reads can see are returned, and none that follow a split or merge marker.
//   * A block that is retired or damaged is never skipped: the result is feed_lost.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "cmd/partd/engine/index/memtable.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class ChangeLog {
 public:
  ChangeLog(const Environment& env, Catalog& catalog, Journal& journal, Segments& segments, Memtable& memtable)
      : env_(env), catalog_(catalog), journal_(journal), segments_(segments), memtable_(memtable) {}

  // Called from inside the engine with each log block that becomes visible. It must not call the engine.
  void on_visible(Memtable::Listener listener) { memtable_.on_visible(std::move(listener)); }

  // The next changes to `keys` are the LSNs (after, end] of one log. Valid until the loop's next turn.
  struct Span {
    TenureId log;
    model::Interval keys;
    model::Lsn after, end;
    bool live = false;                                       // false: a later log continues it
    const std::vector<model::EpochStart>* epochs = nullptr;  // quorum tables
    model::Lsn origin{};                                     // the log's first block follows it
    model::LogPoint visible{};                               // of a live quorum log
    model::Epoch epoch_at(model::Lsn lsn) const;             // 0: unknown
  };
  // The empty span at the end of a live log.
  base::Result<Span> tail(const model::PartitionId& partition) const;
  // Searches a live log and its ancestors. `epoch` is that of `after`, or 0. Span::after is higher than `after` where a
  // merge skipped LSNs. catching_up: the log has not reached `after`.
  base::Result<Span> locate(const model::PartitionId& partition, std::string_view key, model::Lsn after,
                            model::Epoch epoch) const;
  // Extends the span of an ancestor to all keys of its log, so that the log is not read once for each successor.
  // False if the span is not from an ended replica.
  bool widen(Span& span) const;
  // Searches all replicas of a quorum table, including dropped ones.
  base::Result<Span> search(const model::TableUuid& table, std::string_view key, model::Lsn after,
                            model::Epoch epoch) const;
  // Skips the epoch starts and the split and merge markers that directly follow `after` in a quorum log. They hold no
  // records, and are known after their segments have been retired. The result has no checksum.
  model::LogPoint skip_markers(const TenureId& log, model::Lsn after, model::Epoch epoch) const;
  // Reads the first blocks of a span on a read thread. No blocks: they have not been found yet; call it again.
  using Blocks = base::Result<std::vector<model::Block>>;
  void read(const Span& span, size_t bytes_max, std::function<void(Blocks)> done);
  static constexpr size_t kChangeOverhead = 128;  // bytes that each record adds to a reply
  // Whether the change that follows `after` is in a cached block. Reading it first avoids reading that block again.
  bool is_cached(const model::TableUuid& table, std::string_view key, model::Lsn after) const;

  // Counts the changes to push replicas that bypassed their logs: creation, snapshots and repairs.
  uint64_t generation() const { return generation_; }
  bool bypassed_since(uint64_t generation, const model::TableUuid& table, const model::Interval& keys) const;
  // Wraps the callback of such a change.
  Done bypassing(const model::PartitionId& partition, Done done);
  void note_bypass(const model::PartitionId& partition, const model::TableUuid& table, const model::Interval& keys);
  // Drops cached blocks, and the bypasses of partitions that have left this server.
  void prune();

 private:
  struct Read;
  struct Bypass {
    model::TableUuid table;
    model::Interval keys;
    uint64_t generation = 0, sequence = 0;  // sequence: of the journal
  };
  Span span_of(const TenureRow& row) const;
  base::Result<Span> trace(const TenureRow& from, std::string_view key, model::Lsn after, model::Epoch epoch) const;
  const TenureRow* parent_of(const TenureRow& row, std::string_view key) const;
  void start(const std::shared_ptr<Read>& read);
  void finish(Read& read);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Segments& segments_;
  Memtable& memtable_;

  uint64_t generation_ = 0;
  std::map<model::PartitionId, Bypass> bypasses_;
  // Large blocks that may not have fitted in a reply, oldest first.
  struct Unfinished {
    TenureId log;
    uint64_t begins = 0;
    model::TableUuid table;
    model::Interval keys;
    model::Block block;
    bool continues(model::Lsn after) const { return block.header.first <= after && after < block.header.last(); }
  };
  std::deque<Unfinished> unfinished_;
};

}  // namespace cantle::store

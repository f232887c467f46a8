// Log: the in-memory state of one local replica's log. The Catalog owns all of them.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "lib/store/index/rows.h"
#include "lib/store/journal/journal_format.h"
#include "lib/store/journal/quorum_log.h"

namespace cantle::store {

constexpr size_t kTailBlocksMax = size_t{1} << 20;  // of one log, not committed or not in the overlay: take() stops
constexpr uint64_t kLocalRoom = 512;  // of the journal, kept from records for each quorum log's seals, cuts and epochs

// A durable block of a quorum table's log that is not in the overlay yet.
struct TailBlock {
  Frame frame;
  std::shared_ptr<File> file;
  std::string payload;  // empty where `held` is not set: it is read again
  bool held = false;
  bool damaged = false;  // only its header could be read
  bool mended = false;   // it came from another replica: `held`; where its frame says that it stands it does not
  model::LogPoint end() const { return point_of(frame.header); }
};

struct Flying {
  model::LogPoint end;
  uint32_t bytes = 0;
};

// What a truncate cut, until it is in the trash.
struct CutOff {
  std::string path;
  std::vector<TailBlock> blocks;
  bool writing = false;
};

// A quorum table's log, besides what Log says. Log::end is what was appended; Log::durable is what has come to the disk
// in the journal's order, so that a truncate that is on its way has not cut it yet.
struct QuorumState {
  LogIndex index;
  bool learned = true;  // the index reaches back to the oldest segment
  EpochTable epochs;
  model::CutTable cuts;
  model::Epoch promised, highest;
  model::Epoch sealed;  // durable
  model::Lsn commit;
  model::Lsn recovered;                 // its row's, until the journal was replayed: of the log behind the last cut
  model::LogPoint visible;              // in the overlay, or in the index
  uint64_t log_time_ms = 0;             // through `visible`
  std::deque<TailBlock> tail;           // behind `visible`
  std::deque<Flying> flying;            // appended, not durable, not cut
  std::deque<model::LogPoint> cutting;  // truncates that are not durable
  uint64_t bytes = 0;                   // payloads of tail and flying, in memory or not
  uint32_t sealing = 0;                 // seals that are not durable
  uint64_t begins = 0;
  bool hole = false;    // something is missing in the tail
  bool filled = false;  // a snapshot goes into it: the index may hold newer records than the log brings
  bool empty = false;   // of a part of its log the records are not here, nor is that part
  bool closed = false;  // another copy is about to take its place: no blocks, no cuts, no commits meanwhile
  bool dirty = false;   // its row does not say what it should at the next apply
  std::deque<CutOff> cut_off;
  std::vector<std::pair<model::LogPoint, std::function<void(base::Result<model::LogPoint>)>>> repeated;
  base::Instant last_block{};
  std::optional<uint64_t> fence;  // through `visible`
  // Nothing behind it will stay.
  std::optional<model::LogPoint> lowest_cut() const {
    const auto it =
        std::min_element(cutting.begin(), cutting.end(), [](const auto& a, const auto& b) { return a.lsn < b.lsn; });
    return it == cutting.end() ? std::nullopt : std::optional(*it);
  }
};

// A log of this server: a live tenure, or one whose last blocks are still on their way.
struct Log {
  TenureRow row;
  model::LogPoint end, durable;
  bool open = true;                     // takes appends
  bool indexed = true;                  // its row is in the index; a child's is not until the divide was applied
  std::unique_ptr<QuorumState> quorum;  // a push table's: none
  TenureId id() const { return {row.partition, row.assignment}; }
  model::Lsn seen() const { return quorum ? quorum->visible.lsn : durable.lsn; }  // by reads
};

void begin_log(Log& log);
void note_block(Log& log, const model::BlockHeader& h, std::string_view payload);  // it is the new end
model::LogPoint durable_of(const Log& log);
std::vector<JournalPosition> needs_of(const TenureRow& row);

}  // namespace cantle::store

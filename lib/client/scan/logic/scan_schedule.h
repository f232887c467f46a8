// ScanSchedule: decides which pages of one scan to read before its consumer asks for them. Pure.
//
// The scan is divided into segments, one per expected partition, and each has at most one read in flight.
//
// Invariants
//   * A segment is used only if it starts exactly where the previous page's cursor points. The pages are therefore
//     those of a sequential scan, and a split or merge can only waste reads.
//   * A read ahead that fails is repeated when the consumer reaches it.
//   * While the buffered and requested pages fill `memory`, only the consumer's next page is read, and single records
//     that keep snapshots alive.
//   * It reads about as many pages ahead as the consumer has taken, so a scan that stops early wastes little.
//     While its PageStore is wanted, it reads as far ahead as the store allows.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/scan/logic/page_store.h"
#include "lib/common/base/transfer.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::client {

class ScanSchedule {
 public:
  struct Options {
    bool reverse = false;
    bool opens_snapshots = false;  // the first page of a partition takes one of its server's few snapshots
    size_t memory = 0;
    uint32_t page_bytes = model::kScanBytesMax;
    // The routing key at which a cursor continues.
    std::function<std::string(const std::string& cursor)> position{};
    // The position at which the scan enters the next partition, if there is one.
    std::function<std::optional<std::string>(const std::string& position)> next_start{};
    PageStore* store = nullptr;
  };
  struct Read {
    uint64_t id = 0;
    std::string cursor;
    uint32_t bytes = 0;
    bool ahead = false;
    base::Transfer::Ticket ticket;
  };

  ScanSchedule(Options options, std::string cursor);

  // Call it until it returns nothing. `waiting`: the consumer wants a page that take() does not have.
  std::optional<Read> next_read(base::Instant now, bool waiting);
  void arrived(base::Instant now, const Read& read, model::ScanReply page);
  // True if this was the read for the consumer's next page.
  bool failed(const Read& read);
  std::optional<model::ScanReply> take(base::Instant now);
  // Fails once take() could not load a stored page, which stops the scan.
  const base::Status& status() const { return status_; }
  // Ends the scan. Reads in flight must still be reported.
  void stop();

  // Cursors whose snapshots the caller must release.
  std::vector<std::string> take_abandoned() { return std::exchange(abandoned_, {}); }
  size_t in_flight() const { return transfer_.messages(); }

 private:
  struct Page {
    model::ScanReply reply{};
    PageStore::Load load{};  // instead of `reply`
  };
  struct Segment {
    std::string start{}, cursor{};  // the cursor is that of the next read
    std::optional<std::string> end{};
    std::deque<Page> pages{};
    uint64_t reading = 0;  // the ID of the read in flight
    size_t bytes = 0;      // of all its pages so far
    base::Instant read_at{};
    bool stored = false;  // some of its pages went to the store
    bool finished = false;
    bool suspended = false;  // not read again until the consumer reaches it
  };

  Segment make_segment(std::string cursor) const;
  std::string cursor_at(const std::string& position) const;
  bool before(const std::string& a, const std::string& b) const;
  bool holds_snapshot(const std::string& cursor) const;
  bool storing() const { return options_.store != nullptr && options_.store->wanted(); }
  Segment* choose_ahead();
  std::optional<Read> keep_alive(base::Instant now);
  Read start_read(base::Instant now, Segment& segment, bool ahead);
  void leave_segment();
  void discard(Segment& segment);
  void discard_idle_snapshots(base::Instant now);

  Options options_;
  std::deque<Segment> segments_;
  base::Transfer transfer_;
  std::vector<std::string> abandoned_;
  base::Status status_ = base::ok();
  uint64_t last_id_ = 0;
  size_t taken_ = 0, buffered_pages_ = 0, buffered_bytes_ = 0;
  uint32_t first_page_bytes_;
  bool small_partitions_ = false;  // several like the last one would fit in memory
};

}  // namespace cantle::client

// LogSender: the window of log batches that have been read and that the target has not yet confirmed.
//
// Several batches are in flight at once. Awaited records (offer_policy.h) are not buffered: if their origin has
// finished or has been silent for kAwaitMost, they are read again and offered.
//
// Invariants
//   * The position never passes a record that the target has not confirmed as durable.
//   * A delivery report holds for every record of the log, read or not. A splitting partition builds two blocks at
//   once,
//     with interleaved versions. So nothing is reported during a split, and a report never reaches the oldest version
//     of either of the last two blocks.
#pragma once

#include <deque>
#include <optional>
#include <variant>
#include <vector>

#include "cmd/replpush/logic/offer_policy.h"
#include "cmd/replpush/logic/stream_channel.h"
#include "cmd/replpush/logic/stream_quota.h"

namespace cantle::proto::mover {

// The range of versions within which all of this server's own records have been read.
class OwnVersions {
 public:
  void add(const LogBatch& batch, bool own_offered);
  std::optional<model::Delivered> range() const;

 private:
  model::Version from_, last_oldest_, before_oldest_;
  bool after_gap_ = false;  // some versions were not seen, so the blocks right after them are left out
};

class LogSender {
 public:
  LogSender(Shared& shared, const Target& target, StreamPosition& position, StreamQuota& quota, StreamChannel& channel,
            OfferPolicy& offers)
      : shared_(shared), target_(target), position_(position), quota_(quota), channel_(channel), offers_(offers) {}

  void start() { read_to_ = position_.mark().at; }
  bool step(base::Instant now, Effects& out);  // sends what is due and removes what is done; true: the position moved
  bool wants_read() const;
  bool read_more(base::Instant now, Effects& out);  // false: a limit prevents it
  void add(LogBatch batch, base::Instant now, Effects& out);
  ReplyOutcome on(const Digested& in, Effects& out);
  ReplyOutcome on(const Confirmed& in);

  bool end_reread(uint64_t ticket);                               // false: not the ticket of the current reread
  std::optional<model::Lsn> reread_until(uint64_t ticket) const;  // empty: the batch was confirmed meanwhile
  void add_reread(LogRead in, Effects& out);
  void exchange_reports(base::Instant now, Effects& out);
  void take_reports(const std::vector<model::Delivered>& reports, base::Instant now);

  void reset();  // together with the quota and the channel
  bool empty() const { return items_.empty(); }
  bool waits_for_origin() const;

 private:
  struct Done {};
  struct Offered {
    uint64_t ticket;
  };
  struct Deferred {  // to be offered again
    base::Instant until;
    bool for_origin;  // or because of an overload
  };
  // A batch becomes one item for its own records and one for each digest of the others.
  struct Item {
    std::variant<Done, Offered, Deferred, OutgoingBlock> stage;
    size_t bytes = 0;              // charged to the quota
    model::Version own_oldest;     // of own records from this incarnation, if any
    std::vector<Foreign> foreign;  // while offered or deferred
    size_t lacked = 0;             // at the last offer
    int stalls = 0;                // consecutive offers without progress
    // Only in the last item of a batch:
    model::LogPoint from;
    std::optional<model::LogPoint> through;
    std::vector<Awaited> awaited;
    uint64_t reread_ticket = 0;
  };

  void insert_foreign(std::vector<Foreign> foreign, std::deque<Item>::iterator before, base::Instant now, Effects& out);
  void offer(Item& item, base::Instant now, Effects& out);
  base::Status offer_answered(Item& item, const Digested& in, Effects& out);
  void send_lacking(Item& item, const std::vector<uint32_t>& indexes, base::Instant now, Effects& out);
  void send_if_due(Item& item, base::Instant now, Effects& out);
  void release(Item& item, size_t bytes);
  bool pop_confirmed();
  void reread(base::Instant now, Effects& out);
  void drop_delivered(Item& item);
  bool awaits() const;
  std::optional<model::Delivered> report() const;

  Shared& shared_;
  const Target& target_;
  StreamPosition& position_;
  StreamQuota& quota_;
  StreamChannel& channel_;
  OfferPolicy& offers_;
  std::deque<Item> items_;
  model::LogPoint read_to_;
  bool read_offers_own_ = false;  // ReadLog::offer_own of the read in progress
  OwnVersions own_;
  base::Instant reports_changed_at_, polled_at_;
  uint64_t poll_ticket_ = 0, reread_ticket_ = 0;
};

}  // namespace cantle::proto::mover

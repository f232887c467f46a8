// StreamChannel: sends one stream's requests, with a reply deadline, overload backoff and rate limiting.
//
// The table's move_rate limits snapshots, and the log while the target is INITIALIZING.
// Invariant: each request ends with one call of answered() or abandon(), or with reset().
#pragma once

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "cmd/replpush/logic/stream_position.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::mover {

// The result of handling a reply. Empty: the reply is stale. An error fails the stream.
using ReplyOutcome = std::optional<base::Status>;

// Records that wait to be sent or confirmed.
struct OutgoingBlock {
  Records records;
  uint64_t ticket = 0;          // 0: not in flight
  base::Instant retry_at = {};  // after an overload
  uint64_t rate = 0;            // the move_rate under which `send_at` was reserved
  base::Instant send_at = {};
};

// Whether the variant `stage` holds a Request that is in flight with this ticket.
template <class Request, class Stage>
bool has_ticket(const Stage& stage, uint64_t ticket) {
  const auto* request = std::get_if<Request>(&stage);
  return request != nullptr && ticket != 0 && request->ticket == ticket;
}

class StreamChannel {
 public:
  StreamChannel(Shared& shared, const Target& target, const StreamPosition& position)
      : shared_(shared), target_(target), position_(position) {}

  // Each of these returns the request's ticket.
  uint64_t start_request(base::Instant now);
  uint64_t send_begin(model::TxnSeq txnseq, base::Instant now, Effects& out);
  uint64_t send_digest(std::vector<model::DigestEntry> entries, const std::optional<model::Delivered>& report,
                       base::Instant now, Effects& out);

  bool may_send(OutgoingBlock& block, base::Instant now);  // reserves bandwidth once for each rate
  void send(OutgoingBlock& block, model::BulkBlock message, base::Instant now, Effects& out);
  base::Status on(const Confirmed& in, OutgoingBlock& block);  // an overload is no error: the block is rescheduled

  void answered(base::Instant now);
  void abandon();
  void extend_deadline(base::Instant now) { active_at_ = now; }
  bool in_flight() const { return unanswered_ > 0; }
  bool overdue(base::Instant now) const { return in_flight() && now - active_at_ >= kAnswerWithin; }
  void reset();

  // When to repeat a request that the target is too busy or too full to accept; empty for other errors.
  std::optional<base::Instant> back_off(const base::Error& error, base::Instant now);
  void reset_backoff() { backoff_.reset(); }
  void clear_overload();
  bool overloaded() const { return backoff_.failures() > 0; }

  size_t window() const;  // this stream's share of the target's transfer window
  size_t read_size(size_t unthrottled) const;
  bool throttled(base::Instant now) const { return now < throttled_until_; }
  std::string why(bool has_data) const;  // why sending is delayed, or ""
  uint64_t sent_bytes() const { return sent_bytes_; }
  const std::optional<model::Delivered>& last_report() const { return last_report_; }

 private:
  uint64_t rate() const;  // bytes per second; 0: unlimited

  Shared& shared_;
  const Target& target_;
  const StreamPosition& position_;
  size_t unanswered_ = 0;
  base::Instant active_at_;  // of the last request or reply
  base::Backoff backoff_{kSlowFirst, kSlowMost};
  base::Instant overloaded_until_, throttled_until_;
  std::string overload_;
  std::optional<model::Delivered> last_report_;
  uint64_t sent_bytes_ = 0;
};

}  // namespace cantle::proto::mover

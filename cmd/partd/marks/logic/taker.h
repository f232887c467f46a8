// Taker: coordinates one attempt to take a mark, in three rounds with one request per server.
//
//   quiet    Leaders refuse new prepares and answer when they have no write locks. Plain writes continue, so an
//            unreachable leader ends the attempt before any pause.
//   hold     Leaders stop appending and report their log ends once those are committed.
//   release  Leaders confirm under their leases that nothing was appended, and resume.
//
// No release is sent before every hold was answered, so all logs had the reported ends at one instant. Without write
// locks, that instant divides no transaction. A lost message or a lapse can only fail the attempt.
//
// The reply to a hold has the server's expiry time, and the release has the latest of these. No server has deleted a
// record that expires after it, so snapshots that all use this time show records that expire together, or none of them.
#pragma once

#include <optional>
#include <set>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/messages/mark_messages.h"

namespace cantle::proto::marks {

class Taker {
 public:
  // Call on_reply() for each, except for a cancel.
  struct Send {
    model::ServerId to;
    model::MarkStep step = model::MarkStep::cancel;
    std::optional<uint64_t> expired_by{};
  };

  // `servers` may lead partitions of the tables, and is not empty.
  Taker(std::vector<model::MarkTable> tables, std::set<model::ServerId> servers);

  std::vector<Send> start() { return begin(model::MarkStep::quiet); }
  std::vector<Send> on_reply(const Send& send, base::Result<model::Mark> reply);
  const std::optional<base::Result<model::Mark>>& result() const { return result_; }

 private:
  std::vector<Send> begin(model::MarkStep step);
  std::vector<Send> next_round();
  std::vector<Send> fail(base::Error error);
  base::Status check_coverage();

  std::vector<model::MarkTable> tables_;
  std::set<model::ServerId> servers_, waiting_;
  model::MarkStep step_ = model::MarkStep::quiet;
  std::vector<model::MarkRange> ranges_;  // of this round
  std::vector<uint64_t> times_;
  std::optional<base::Error> error_;
  uint32_t needed_lapse_ms_ = 0;  // the longest that a server has named
  std::optional<base::Result<model::Mark>> result_;
};

}  // namespace cantle::proto::marks

// SliceQueue: one step of a large transaction, as many small requests. It limits how many are in progress, repeats
// those that were refused, and combines their replies into that of one part (coordinator.h).
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lib/common/model/messages/txn_peer_messages.h"

namespace cantle::proto::txn {

constexpr size_t kSlicesAtOnce = 4;
constexpr base::Duration kSlicePatience = std::chrono::seconds(2);
constexpr const char* kMustRelease = "release";  // an error's detail if the attempt must give up its locks

struct Slice {
  size_t chunk = 0;
  uint32_t offset = 0;          // of the chunk among the step's operations
  uint32_t begin = 0, end = 0;  // within the chunk
  uint32_t middle = 0;          // where it can be divided between two keys; 0: nowhere
  std::optional<base::Instant> refused_at{};
  bool guard = false;
};

class SliceQueue {
 public:
  // Guards are sent once all other slices have their replies, and their locks are listed first.
  void add_chunk(uint32_t count, bool guard = false);
  // The caller divides the slice among partitions, calls sent(), and later replied() for each request.
  // The queue pauses until resume(), because several slices in one turn of the loop could delay heartbeats.
  std::optional<Slice> next();
  void resume() { paused_ = false; }
  void sent(size_t count) { awaited_ += count; }
  void replied(Slice slice, base::Result<model::TxnPartReply> reply, base::Instant now);
  void fail(base::Error error);

  bool done() const { return !paused_ && awaited_ == 0 && ((unsent_.empty() && guards_.empty()) || stopped()); }
  base::Result<model::TxnPartReply> take_reply();
  // The locks that take_reply() has not returned, because it failed.
  std::vector<model::TxnKey> take_locks() { return std::exchange(locks_, {}); }

 private:
  bool stopped() const { return error_ || failed_check_; }
  void refused(Slice slice, base::Error error, base::Instant now);

  std::deque<Slice> unsent_, guards_;
  uint32_t operations_ = 0;
  bool paused_ = false;
  size_t awaited_ = 0, read_bytes_ = 0;
  std::vector<model::TxnKey> locks_;
  std::map<uint32_t, model::TxnReply> results_;  // by first operation
  std::optional<model::TxnReply> failed_check_;
  // An operation's error does not stop the step, because it counts only if all checks hold.
  std::optional<base::Error> error_, operation_error_;
};

}  // namespace cantle::proto::txn

// The effect of a transaction's buffered writes on its reads and checks. It does no I/O.
//
// The operations on one key form an immutable list, newest first. A pending read or a savepoint keeps a pointer into
// the list, so later writes do not change what it sees. Keys are in their stored form, which includes the point.
#pragma once

#include <absl/numeric/int128.h>

#include <cstdint>
#include <memory>
#include <vector>

#include "lib/api/cantle/types.h"
#include "lib/client/txn_builder.h"

namespace cantle::api {

struct BufferedOp;
using BufferedOpPtr = std::shared_ptr<const BufferedOp>;

// The writes of one kind at the end of a list, so that a read need not repeat them one by one. It includes the checks
// among them. A write that replaces the whole record starts a new run.
struct WriteRun {
  const BufferedOp *first = nullptr, *last = nullptr;     // writes
  absl::int128 sum = 0, lowest_sum = 0, highest_sum = 0;  // of the increments, and its extremes on the way
  size_t appended = 0;                                    // bytes
  size_t depth = 0;                                       // the number of operations after `first`
  const BufferedOp* jump = nullptr;  // an earlier one; these pointers reach any in a logarithmic number of steps
};

// A write, or a check of the value that earlier writes leave.
struct BufferedOp {
  BufferedOp() = default;
  BufferedOp(const BufferedOp&) = delete;
  BufferedOp& operator=(const BufferedOp&) = delete;
  ~BufferedOp();

  model::TxnOp op;
  size_t dimensions = 0;
  base::WallMs added_ms = 0;
  size_t check_index = 0;  // of a check; see Error::check
  BufferedOpPtr earlier;

  // These describe the list up to and including `op`.
  bool deleted = false;
  bool replaced = false;  // the record does not depend on the stored one
  bool has_checks = false;
  bool checks_need_stored = false;
  size_t least_value_size = 0;
  size_t sent_ops = 0, sent_bytes = 0;  // of writes_to_send()
  WriteRun run;
};

// Sets `last.run`. `earlier` is the operation before it, or an empty one.
void extend_run(BufferedOp& last, const BufferedOp& earlier);

// The last put or delete that replaces the whole record, and the writes after it, oldest first.
std::vector<const BufferedOp*> writes_to_send(const BufferedOp& last);

// Changes the stored `state` into the one that the writes leave. It has no version until the commit. Its expiry time
// is an estimate, because the server counts a TTL from the commit. If the caller needs only the first `head` bytes, the
// value may be cut after them, and `state.length` is then set.
base::Status apply_own_writes(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state,
                              size_t head = SIZE_MAX);
// The same without the value.
void apply_own_headers(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state);

// Evaluates each check in the list against the writes before it. `state` is the stored one, if checks_need_stored.
Status evaluate_own_checks(const BufferedOp& last, model::TxnValue state);
Error failed_check(const model::TxnOp& check, size_t dimensions, size_t index);

}  // namespace cantle::api

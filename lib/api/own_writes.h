// The effect of a transaction's buffered writes on its reads and checks. It does no I/O.
//
// The operations on one key form an immutable list, newest first. A pending read or a savepoint keeps a pointer into
// the list, so later writes do not change what it sees. Keys are in their stored form, which includes the point.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "lib/api/cantle/types.h"
#include "lib/api/txn/interval_set.h"
#include "lib/client/txn_builder.h"

namespace cantle::api {

struct BufferedOp;
using BufferedOpPtr = std::shared_ptr<const BufferedOp>;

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
};

// The last put or delete that replaces the whole record, and the writes after it, oldest first.
std::vector<const BufferedOp*> writes_to_send(const BufferedOp& last);

// Changes the stored `state` into the one that the writes leave. It has no version until the commit. Its expiry time
// is an estimate, because the server counts a TTL from the commit.
base::Status apply_own_writes(const BufferedOp& last, uint64_t default_ttl_ms, model::TxnValue& state);

// Evaluates each check in the list against the writes before it. `state` is the stored one, if checks_need_stored.
Status evaluate_own_checks(const BufferedOp& last, model::TxnValue state);
Error failed_check(const model::TxnOp& check, size_t dimensions, size_t index);

// The written keys and deleted ranges within the bounds of one scan.
struct WritesInRange {
  bool deletes(std::string_view key) const;
  // `stored` has no record that deletes() names.
  base::Result<Page> merge(const model::ScanRequest& request, client::TxnScanResult stored) const;

  std::vector<BufferedOpPtr> keys{};  // sorted
  IntervalSet deleted{};              // except for `keys`
};

}  // namespace cantle::api

// A fence decides who may write to a partition of a quorum table. See cantle-recovery(7).
//
// It is a number in the partition's log that only grows. An even fence, such as the initial 0, admits ordinary clients.
// An odd one admits only writes that name it, so a new fence also stops the delayed writes of its predecessor.
// The map can close a table too (starts_closed() in timeline.h), which holds from its creation and survives the loss of
// a log. A push table has only that setting.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/model/fields.h"
#include "lib/common/model/record.h"

namespace cantle::model {

constexpr bool is_closed(uint64_t fence) { return fence % 2 == 1; }
constexpr uint64_t initial_fence(bool closed) { return closed ? 1 : 0; }
constexpr uint64_t effective_fence(uint64_t logged, bool starts_closed) {
  return logged | initial_fence(starts_closed);
}
// `writer` is 0 for an ordinary client.
constexpr bool admits(uint64_t fence, uint64_t writer) { return writer == (is_closed(fence) ? fence : 0); }
// The random bits keep two callers from choosing the same fence.
constexpr uint64_t next_fence(uint64_t highest, bool closed, uint64_t random) {
  return (((highest >> 32) + 1) << 32) | (random & 0xfffffffeU) | (closed ? 1 : 0);
}

// The detail of the READ_ONLY error that ordinary clients get. It is not worth retrying.
constexpr std::string_view kStandbyDetail = "standby";
inline base::Error fence_error(uint64_t writer) {
  if (writer != 0)
    return {base::Code::conflict, "another mirror or restore has taken over the table, or it was opened to clients"};
  base::Error error(base::Code::read_only,
                    "the table is a standby or is being restored; write to the primary cluster, or finish the restore");
  error.detail = kStandbyDetail;
  return error;
}

// The reply to `fence.list`.
struct FencedTables {
  std::vector<TableUuid> tables{};
  CANTLE_FIELDS(tables)
};

// The record that raises a fence. Its key is any key of the partition.
constexpr size_t kFenceBytes = 8;
inline Record fence_record(std::string key, uint64_t fence) {
  Record record{Op::fence, std::move(key), {}, {}};
  base::put_u64_be(record.value, fence);
  return record;
}
inline uint64_t fence_of(std::string_view value) { return base::get_u64_be(value.data()); }
}  // namespace cantle::model

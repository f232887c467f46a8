// A fence decides who may write to a partition of a quorum table. See cantle-recovery(7).
//
// It is a number in the partition's log that only grows. An even fence, such as the initial 0, admits ordinary clients.
// An odd one admits only writes that name it, so a new fence also stops the delayed writes of its predecessor.
// The map can close a table too (starts_closed() in timeline.h), which holds from its creation and survives the loss of
// a log. A push table has only that setting.
//
// A mirror also uses the fence to hide its writes from readers. Before it writes to a table, it raises the fence to one
// that means "between instants", and reads are refused. When all its tables have reached the next instant of the
// primary, it raises their fences to one that means "at an instant". Neither kind closes a partition that is open.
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
// The random bits keep two callers from choosing the same fence, and never look like a mirror's. The step is large
// enough to outrank those that a running mirror sets meanwhile.
constexpr uint64_t next_fence(uint64_t highest, bool closed, uint64_t random) {
  return (((highest >> 32) + 2) << 32) | (random & 0xfffffffaU) | (closed ? 1 : 0);
}

// A mirror's fences end in one of two bit patterns.
constexpr uint64_t kFenceKindBits = 24, kFenceKindMask = (uint64_t{1} << kFenceKindBits) - 1;
constexpr bool is_between_instants(uint64_t fence) { return (fence & kFenceKindMask) == kFenceKindMask - 2; }
constexpr bool is_at_instant(uint64_t fence) { return (fence & kFenceKindMask) == kFenceKindMask; }
constexpr bool is_mirror_fence(uint64_t fence) { return is_between_instants(fence) || is_at_instant(fence); }
constexpr uint64_t fence_between_instants(uint64_t highest, uint64_t random) {
  return (((highest >> kFenceKindBits) + 1 + (random % 4)) << kFenceKindBits) | (kFenceKindMask - 2);
}
constexpr uint64_t fence_at_instant(uint64_t between_instants) { return between_instants + 2; }
// Whether the partition can hold part of a transaction, as it does during a restore.
constexpr bool may_be_partial(uint64_t fence) { return is_closed(fence) && !is_at_instant(fence); }

inline base::Error between_instants_error(base::Code code) {
  return {code,
          "the standby's table is between two instants of the primary, because its mirror is writing to it or has "
          "stopped; retry, or see partc mirror status"};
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

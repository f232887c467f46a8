#include "cmd/partd/engine/admission.h"

#include <utility>

#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/memtable.h"
#include "lib/common/wire/block.h"

namespace cantle::store {

using base::Code;

namespace {

// A put that follows its key's unlock is allowed too: its transaction has committed, and the lock would block deletes.
bool only_deletes(std::string_view payload) {
  wire::RecordReader in(payload);
  std::string_view unlocked;
  for (model::RecordView record; in.next(record);) {
    if (record.op == model::Op::put && record.key != unlocked) return false;
    unlocked = record.op == model::Op::txn_del ? record.key : std::string_view();
  }
  return !payload.empty();
}

}  // namespace

base::Status Admission::check_journal(uint64_t bytes) const {
  if (journal_.has_room(bytes + catalog_.quorum_logs() * kLocalRoom)) return base::ok();
  return base::fail(Code::read_only, "no space: no room for another journal segment");
}

base::Status Admission::check_space(std::string_view payload) const {
  if (!health_.read_only()) return check_journal(payload.size());
  // Recovery must be able to hold the unapplied records in memory while the index cannot grow.
  const bool stuck =
      health_.index_full() && memtable_.overlay_bytes() + journal_.queued_bytes() > env_.config.overlay_bytes / 2;
  if (stuck || !only_deletes(payload)) return base::fail(Code::read_only, health_.read_only_reason());
  return check_journal(payload.size() + env_.config.segment_bytes / 64);
}

base::Status Admission::admit_replicated(std::string_view payload) {
  if (!health_.read_only()) overrun_bytes_ = 0;
  auto checked = check_space(payload);
  if (checked || !health_.read_only() || health_.index_full() || overrun_bytes_ >= health_.overrun_max() ||
      !check_journal(payload.size() + env_.config.segment_bytes / 4))
    return checked;
  overrun_bytes_ += payload.size();
  return base::ok();
}

base::Status Admission::check_backlog(uint64_t payload_bytes, uint64_t waiting_bytes) const {
  const uint64_t unapplied = memtable_.backlog() + journal_.queued_bytes() + waiting_bytes;
  if (unapplied == 0 || health_.read_only() || unapplied + payload_bytes <= health_.backlog_limit()) return base::ok();
  return base::fail(
      retry_later(Code::overloaded, "little space is left, so writes wait for the index to catch up; retry later"));
}

}  // namespace cantle::store

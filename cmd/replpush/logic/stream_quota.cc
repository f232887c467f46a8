#include "cmd/replpush/logic/stream_quota.h"

#include <string>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::mover {

bool StreamQuota::take_slot(bool for_snapshot) {
  if (slot_) return true;
  StreamSlots::Pool pool{target_.server, for_snapshot ? target_.table : std::string()};
  queued_ = !shared_.slots.take(pool, target_.id);
  if (queued_) return false;
  slot_ = std::move(pool);
  ++shared_.active;
  ++shared_.active_at[target_.server];
  return true;
}

void StreamQuota::release_slot() {
  if (!slot_) return;
  shared_.slots.release(*slot_);
  slot_.reset();
  --shared_.active;
  --shared_.active_at[target_.server];
  shared_.freed = true;
}

uint64_t StreamQuota::begin_read(size_t bytes, size_t total_max) {
  CHECK(!reading());
  if (shared_.bytes + shared_.reading + bytes > total_max) {
    queued_ = true;
    shared_.starved.insert(target_.id);
    return 0;
  }
  reserved_ = bytes;
  shared_.reading += bytes;
  return read_ticket_ = ++shared_.tickets;
}

bool StreamQuota::end_read(uint64_t ticket) {
  if (!reading() || ticket != read_ticket_) return false;
  shared_.reading -= std::exchange(reserved_, 0);
  shared_.freed = true;
  read_ticket_ = 0;
  return true;
}

void StreamQuota::add(size_t bytes) {
  bytes_ += bytes;
  shared_.bytes += bytes;
}

void StreamQuota::release(size_t bytes) {
  if (bytes > 0) finish_batch(bytes);
}

void StreamQuota::finish_batch(size_t bytes) {
  CHECK(bytes <= bytes_);
  bytes_ -= bytes;
  shared_.bytes -= bytes;
  shared_.freed = true;
}

void StreamQuota::reset() {
  end_read(read_ticket_);
  release(bytes_);
  release_slot();
}

}  // namespace cantle::proto::mover

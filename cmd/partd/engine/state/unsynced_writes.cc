#include "cmd/partd/engine/state/unsynced_writes.h"

#include <algorithm>

#include "lib/common/base/check.h"

namespace cantle::store {

using model::LogPoint;
using model::Lsn;

void UnsyncedWrites::append(const LogPoint& end, uint32_t bytes) {
  appends_.push_back({end, bytes});
  bytes_ += bytes;
}

void UnsyncedWrites::truncate(const LogPoint& keep) {
  drop_appends_after(keep.lsn);
  truncations_.push_back(LogPoint(keep));
}

bool UnsyncedWrites::append_durable(const LogPoint& end) {
  if (truncates(end.lsn)) return false;
  if (appends_.empty()) return true;  // replayed by recovery
  CHECK(appends_.front().end == end);
  bytes_ -= appends_.front().bytes;
  appends_.pop_front();
  return true;
}

void UnsyncedWrites::truncate_durable(const LogPoint& keep) {
  CHECK(!truncations_.empty() && truncations_.front() == keep);
  truncations_.pop_front();
}

void UnsyncedWrites::drop_appends_after(Lsn keep) {
  for (; !appends_.empty() && appends_.back().end.lsn > keep; appends_.pop_back()) bytes_ -= appends_.back().bytes;
}

void UnsyncedWrites::notify(Lsn durable) {
  if (waiters_.empty()) return;
  decltype(waiters_) ready;  // a waiter may change or destroy the log
  std::erase_if(waiters_, [&](auto& waiter) {
    if (point_at(waiter.first.lsn) == waiter.first) return false;
    ready.push_back(std::move(waiter));
    return true;
  });
  for (const auto& [end, waiter] : ready) {
    if (end.lsn <= durable)
      waiter(end);
    else
      waiter(base::fail(base::Code::cancelled, "the block was truncated from the log"));
  }
}

std::optional<LogPoint> UnsyncedWrites::lowest_truncation() const {
  if (truncations_.empty()) return std::nullopt;
  return *std::min_element(truncations_.begin(), truncations_.end(),
                           [](const auto& a, const auto& b) { return a.lsn < b.lsn; });
}

std::optional<LogPoint> UnsyncedWrites::point_at(Lsn last) const {
  for (const auto& block : appends_)
    if (block.end.lsn == last) return block.end;
  return std::nullopt;
}

}  // namespace cantle::store

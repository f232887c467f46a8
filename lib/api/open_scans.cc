#include "lib/api/open_scans.h"

#include <utility>

#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/common/io/loop.h"

namespace cantle::api {

OpenScans::OpenScans(client::Client& client) : client_(client), renewal_(client.loop(), [this] { renew(); }) {}

void OpenScans::advance(const std::string& table, const std::string& from, const std::string& next) {
  forget(from);
  if (!client::names_snapshots(client::unbound_cursor(next))) return;
  if (cursors_.size() == kRenewedCursorsMax) cursors_.pop_front();
  cursors_.push_back({table, next, client_.loop().now()});
  if (!renewal_.active()) renewal_.start(model::kScanKeptIdle / 5, model::kScanKeptIdle / 5);
}

void OpenScans::forget(const std::string& cursor) {
  std::erase_if(cursors_, [&](const Cursor& open) { return open.bytes == cursor; });
}

void OpenScans::renew() {
  while (!cursors_.empty() && client_.loop().now() - cursors_.front().returned >= kRenewCursorFor) cursors_.pop_front();
  for (const auto& open : cursors_) client::keep_paged_scan(client_, open.table, client::unbound_cursor(open.bytes));
  if (cursors_.empty()) renewal_.stop();
}

void OpenScans::release(const std::string& table, const std::string& cursor, const std::function<void()>& done) {
  forget(cursor);
  client::end_paged_scan(client_, table, client::unbound_cursor(cursor), done);
}

void OpenScans::open_scanner(uint64_t id, std::string table, ScanOptions options) {
  scanners_.emplace(id, std::make_shared<Scanner>(client_, std::move(table), std::move(options)));
}

void OpenScans::close_scanner(uint64_t id) {
  const auto closing = scanner(id);
  scanners_.erase(id);
  closing->close([closing, released = begin_release()] { released(); });
}

std::function<void()> OpenScans::begin_release() {
  ++releasing_;
  return [this] {
    if (--releasing_ == 0 && on_released_) std::exchange(on_released_, nullptr)();
  };
}

void OpenScans::release_all(std::function<void()> done) {
  const auto all_begun = begin_release();
  on_released_ = std::move(done);
  for (const auto& open : std::exchange(cursors_, {})) release(open.table, open.bytes, begin_release());
  while (!scanners_.empty()) close_scanner(scanners_.begin()->first);
  all_begun();
}

}  // namespace cantle::api

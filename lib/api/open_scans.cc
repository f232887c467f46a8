#include "lib/api/open_scans.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "lib/api/convert.h"
#include "lib/api/session.h"
#include "lib/client/cancellation.h"
#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/client/scanned_table.h"
#include "lib/common/io/loop.h"

namespace cantle::api {

// One scan that is read from start to end, from one instant and with read-ahead. Its snapshots last until it ends or is
// closed, however rarely next() is called.
class OpenScans::Scanner {
 public:
  Scanner(client::Client& client, std::string table, ScanOptions options)
      : client_(client), table_(std::move(table)), options_(std::move(options)) {}

  const std::string& table() const { return table_; }
  std::optional<Duration> timeout() const { return options_.timeout; }

  // If this returns an error, the options do not fit `map`, and `done` is not called.
  base::Status next(const model::Metadata& map, base::Duration timeout, const Callback<Page>& done) {
    if (error_ || complete_) {
      done(error_ ? Result<Page>(*error_) : Result<Page>(Page{}));
      return base::ok();
    }
    if (done_) {
      done(Error{ErrorCode::invalid, "another call is already waiting on this scanner"});
      return base::ok();
    }
    if (!started_) {
      TRY_ASSIGN(request_, make_scan(table_, options_, map));
      uuid_ = map.table;
      keyspace_ = map.keyspace;
      started_ = true;
    }
    if (options_.limit != 0)
      request_.limit = static_cast<uint32_t>(std::min<uint64_t>(options_.limit - delivered_, model::kScanRecordsMax));
    done_ = done;
    const client::Cancellation::Scope scope(cancellation_);
    scan_.scan(request_, timeout, std::bind_front(&Scanner::deliver, this));
    return base::ok();
  }

  // Cancels a pending next(). `released` runs once the servers have dropped the snapshots.
  void close(const std::function<void()>& released) {
    error_ = Error{ErrorCode::cancelled, "the scanner is closed"};
    cancellation_.cancel();
    if (const auto done = std::exchange(done_, nullptr)) done(*error_);
    scan_.release(released);
  }

 private:
  // Less than a tool's, because an application may run many scans at once.
  static constexpr size_t kReadAhead = size_t{4} << 20;

  void deliver(base::Result<model::ScanReply> reply) {
    const auto done = std::exchange(done_, nullptr);
    // The servers refuse to continue a scan in another table, so this only checks how the keys are decoded.
    const auto same = client::check_scanned_table(client_, table_, uuid_, keyspace_, /*first_page=*/true);
    if (!reply || !same) {
      error_ = to_public(reply ? same.error() : reply.error());
      scan_.release();
      return done(*error_);
    }
    delivered_ += reply->records.size();
    if (options_.limit != 0 && delivered_ >= options_.limit) reply->cursor.clear();
    request_.cursor = reply->cursor;
    complete_ = reply->cursor.empty();
    done(make_page(std::move(*reply), model::dimensions(keyspace_)));
  }

  client::Client& client_;
  const std::string table_;
  const ScanOptions options_;
  const client::Cancellation cancellation_ = client::Cancellation::create();
  client::InstantScan scan_{client_, {.limit = options_.limit, .memory = kReadAhead}};
  model::ScanRequest request_;
  model::TableUuid uuid_{};
  model::Keyspace keyspace_ = model::Keyspace::range;
  uint64_t delivered_ = 0;
  bool started_ = false, complete_ = false;
  std::optional<Error> error_;
  Callback<Page> done_;
};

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

void OpenScans::read_scanner(Session& session, uint64_t id, const Callback<Page>& done) {
  const auto scanner = scanners_.at(id);
  const auto send = [scanner, done](const model::Metadata& map, base::Duration left) {
    return scanner->next(map, left, done);
  };
  session.with_map(scanner->table(), scanner->timeout(), done, send);
}

void OpenScans::close_scanner(uint64_t id) {
  const auto closing = scanners_.at(id);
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

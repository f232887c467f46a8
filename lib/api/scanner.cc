#include "lib/api/scanner.h"

#include <algorithm>
#include <utility>

#include "lib/api/convert.h"
#include "lib/client/scanned_table.h"

namespace cantle::api {
namespace {

// Less than a tool's, because an application may run many scans at once.
constexpr size_t kScannerReadAhead = size_t{4} << 20;

}  // namespace

Scanner::Scanner(client::Client& client, std::string table, ScanOptions options)
    : client_(client),
      table_(std::move(table)),
      options_(std::move(options)),
      scan_(client, {.limit = options_.limit, .memory = kScannerReadAhead}) {}

base::Status Scanner::next(const model::Metadata& map, base::Duration timeout, const Callback<Page>& done) {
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

void Scanner::deliver(base::Result<model::ScanReply> reply) {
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

void Scanner::close(const std::function<void()>& released) {
  error_ = Error{ErrorCode::cancelled, "the scanner is closed"};
  cancellation_.cancel();
  if (const auto done = std::exchange(done_, nullptr)) done(*error_);
  scan_.release(released);
}

}  // namespace cantle::api

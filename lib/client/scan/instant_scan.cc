#include "lib/client/scan/instant_scan.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "lib/client/scan/small_scan.h"
#include "lib/client/scan/snapshots.h"
#include "lib/client/scan_release.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/task.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::client {

namespace {

constexpr uint64_t kCursorRenewalMs = 250;
// A caller that still has a scan open after this time is working through its first page.
constexpr base::Duration kReadRestAfter = std::chrono::milliseconds(20);

// The same position without its snapshots. An invalid cursor is left for the read to report.
std::string stateless_cursor(std::string cursor) {
  if (cursor.empty()) return cursor;
  if (is_instant_cursor(cursor))
    if (auto instant = decode_instant_cursor(cursor)) cursor = std::move(instant->position);
  const auto position = model::decode_cursor(cursor);
  if (!position || position->kept == 0) return cursor;
  return model::encode_cursor({position->reverse, position->bound, position->lsn});
}

struct ScanHead {
  model::ScanReply page;
  HeldSnapshots::Ptr rest;  // null if the page ends the range
};

// Only a range within one partition has a head.
bool has_scan_head(const model::Metadata& map, const model::ScanRequest& request) {
  const auto keys = model::key_mapping(map).scan_interval({request.begin, request.end});
  const auto* first = model::scan_partition(map, {keys.begin, false});
  return !keys.empty() && first != nullptr && first->interval.contains(keys);
}

// Begins a scan of unknown length with one small page, because its caller may stop after the first record. If the range
// is longer, the leader keeps a snapshot of it, which pauses no writes.
// Empty: the leader cannot guarantee one instant in this way, for example during a transaction across partitions.
io::Task<std::optional<ScanHead>> scan_head(Client& client, MapPtr map, model::ScanRequest request,
                                            ReadDeadline deadline) {
  request.limit = kScanHeadRecords;
  request.bytes = request.bytes == 0 ? kScanHeadBytes : std::min(request.bytes, kScanHeadBytes);
  request.level = model::Level::linearizable;
  request.brief = request.keep = true;
  const auto scan = [&](const auto& done) { client.scan(std::move(request), deadline.left(), done); };
  CO_TRY_ASSIGN(auto page, co_await io::await_result<model::ScanReply>(scan));
  const bool whole = page.whole == true;
  if (whole && page.cursor.empty()) co_return ScanHead{std::move(page), nullptr};
  const auto cursor = model::decode_cursor(page.cursor);
  if (!whole || !cursor || cursor->kept == 0) co_return std::nullopt;
  auto rest = HeldSnapshots::hold(client, {map, {ScanSnapshot{"", cursor->server, cursor->kept}}});
  // The table may have been created again, with another keyspace.
  const auto current = client.map_in_hand(map->name);
  if (!current || current->table != map->table) co_return std::nullopt;
  co_return ScanHead{std::move(page), std::move(rest)};
}

}  // namespace

// --- streams ------------------------------------------------------------------------------------------

// Each page is a spawned task, which only its requests keep alive, so that a `done` that owns the scan forms no cycle.
// Every wait is guarded by `attempt_`, so the task goes no further once the scan has been released or destroyed.
class InstantScan::Stream {
 public:
  Stream(Client& client, InstantScanOptions options) : client_(client), options_(std::move(options)) {}

  void next(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
    deadline_.emplace(client_, timeout, options_.patience);
    if (ended_ || (map_ && request.cursor != request_.cursor))
      return client_.defer(lifetime_.guard([done = std::move(done)] {
        done(base::fail(base::Code::invalid, "the request does not continue the scan; start a new scan"));
      }));
    if (map_) {
      is_at_head_ = false;
      request_.limit = request.limit;
    } else {
      request_ = std::move(request);
      if (!request_.consistent || is_instant_cursor(request_.cursor))
        request_.cursor = stateless_cursor(std::move(request_.cursor));
      first_cursor_ = request_.cursor;
    }
    io::spawn(next_page(), std::move(done));
  }

  void release(const std::function<void()>& done) {
    ended_ = true;
    attempt_.end();
    small_.reset();
    const auto held = held_;
    if (pages_) pages_->stop();  // may destroy this object, by dropping a callback that owns it
    if (held) return held->release(done);
    if (done) done();
  }

  bool standby() const { return held_ && held_->set().standby; }
  std::shared_ptr<const model::Mark> mark() const { return held_ ? held_->set().mark : nullptr; }

 private:
  // Awaits a task that runs to its end even if the scan does not, so that the snapshots that it takes are released.
  template <class T>
  auto detached(io::Task<T> task) {
    return io::await_result<T>(
        [this, task = std::move(task)](const auto& done) mutable { io::spawn(std::move(task), attempt_.guard(done)); });
  }

  io::Task<model::ScanReply> next_page() {
    auto reading = map_ ? read() : find_map_and_begin();
    auto page = co_await reading;
    while (auto map = prepare_restart(page)) page = co_await begin(std::move(map));
    has_delivered_ = true;
    if (page) {
      has_records_ = has_records_ || !page->records.empty() || page->counted.value_or(0) != 0;
      request_.cursor = page->cursor;
      left_ -= std::min<uint64_t>(left_, page->records.size());
      if (!is_instant_ && request_.consistent) hold_snapshot_of(page->cursor);
    }
    ended_ = !page || page->cursor.empty() || left_ == 0;
    if (ended_ && pages_) pages_->stop();
    // Waiting for the release would add a third round trip to a short scan. If the caller exits first, the server drops
    // the snapshot with the connection.
    if (ended_ && is_unmarked_) held_.reset();
    // The caller may exit as soon as it has the last page.
    if (ended_ && held_) co_await io::wait([this](const io::Wake& wake) { held_->release(attempt_.guard(wake)); });
    co_return page;
  }

  io::Task<model::ScanReply> find_map_and_begin() {
    CO_TRY_ASSIGN(auto map, co_await detached(table_map(client_, request_.table, *deadline_)));
    co_return co_await begin(std::move(map));
  }

  // Chooses the mechanism for a new instant, and returns its first page.
  io::Task<model::ScanReply> begin(MapPtr map) {
    map_ = std::move(map);
    attempt_.renew();
    left_ = options_.limit != 0 ? options_.limit : UINT64_MAX;
    pages_.reset();
    small_.reset();
    small_replies_ = small_records_ = 0;
    held_.reset();
    is_at_head_ = is_unmarked_ = false;
    is_instant_ = reads_one_instant(*map_, request_.level);
    if (is_instant_ && !request_.consistent) {
      if (left_ > kSmallLimitMax && page_records() >= kScanHeadRecords && has_scan_head(*map_, request_)) {
        CO_TRY_ASSIGN(auto head, co_await detached(scan_head(client_, map_, request_, *deadline_)));
        if (head && head->rest) hold_rest(std::move(head->rest));
        if (head) co_return std::move(head->page);
      }
      const PageSize whole{.bytes = SIZE_MAX, .exact = true};
      auto small = scan_small(client_, map_->partitions.size(), request_, options_.limit, whole, *deadline_);
      CO_TRY_ASSIGN(small_, co_await detached(std::move(small)));
      if (small_) co_return next_of_small();
    }
    if (is_instant_) {
      const model::Interval keys{request_.begin, request_.end};
      CO_TRY_ASSIGN(held_, co_await detached(HeldSnapshots::take(client_, map_, keys, *deadline_)));
    }
    pages_.emplace(client_, held_ ? held_->source(options_.memory) : ReadAheadOptions{.memory = options_.memory});
    co_return co_await read();
  }

  void hold_rest(HeldSnapshots::Ptr rest) {
    held_ = std::move(rest);
    is_at_head_ = is_unmarked_ = true;
    pages_.emplace(client_, held_->source(options_.memory));
    client_.after(kReadRestAfter, lifetime_.guard([this] { read_rest(); }));
  }

  // So that a small scan does not depend on its server while the caller works, and gives the snapshot back.
  void read_rest() {
    if (!is_at_head_ || !held_ || ended_ || request_.count_except) return;
    auto request = request_;
    request.limit = kSmallReadRecords;
    const auto keep = [this](base::Result<model::ScanReply> page) {
      if (!is_at_head_ || !page || !page->cursor.empty()) return;
      const SmallRead::Reply reply{page->records.size(), "", page->lsn};
      small_ = SmallRead{std::move(*page), {reply}};
      held_.reset();
    };
    held_->source(0).source(std::move(request), deadline_->timeout(), attempt_.guard(keep));
  }

  uint32_t page_records() const {
    const auto most = static_cast<uint32_t>(std::min<uint64_t>(left_, model::kScanRecordsMax));
    return request_.limit != 0 ? std::min(request_.limit, most) : most;
  }

  io::Task<model::ScanReply> read() {
    co_return co_await io::await_result<model::ScanReply>([this](const auto& done) {
      if (small_)
        return client_.defer(attempt_.guard([done, page = next_of_small()]() mutable { done(std::move(page)); }));
      auto request = request_;
      request.limit = page_records();
      if (held_ && !has_delivered_ && left_ > kSmallLimitMax) request.limit = std::min(request.limit, kScanHeadRecords);
      pages_->scan(std::move(request), deadline_->timeout(), attempt_.guard(done));
    });
  }

  // The next reply, or as much of it as the caller wants.
  model::ScanReply next_of_small() {
    auto& all = small_->page;
    const auto& reply = small_->replies[small_replies_];
    const size_t end = std::min(reply.end, small_records_ + page_records());
    model::ScanReply page{{}, reply.cursor, reply.lsn, all.txnseq, {}, std::exchange(all.examined, {})};
    page.records.reserve(end - small_records_);
    for (; small_records_ < end; small_records_++) page.records.push_back(std::move(all.records[small_records_]));
    if (end == reply.end)
      small_replies_++;
    else
      page.cursor = model::cursor_after(model::key_mapping(*map_), request_, page.records.back().key);
    return page;
  }

  // Returns the map with which the scan starts again, or null if the caller gets `page`.
  MapPtr prepare_restart(const base::Result<model::ScanReply>& page) {
    if (auto other = map_ && !has_delivered_ ? map_with_other_replication(client_, *map_) : nullptr) return other;
    if (page || !is_instant_ || (has_records_ && !options_.restarted)) return nullptr;
    // Each page has a new deadline, so restarts are limited by that of the page that met the first loss.
    if (!restart_deadline_) restart_deadline_ = deadline_;
    if (!restart_deadline_->allows_restart(page.error())) return nullptr;
    // The ranges of earlier empty pages are read again too, because the new instant can have records there.
    request_.cursor = first_cursor_;
    if (std::exchange(has_records_, false)) options_.restarted();
    return map_;
  }

  // At a weaker level, a consistent scan has a snapshot of one partition at a time.
  void hold_snapshot_of(const std::string& cursor) {
    const auto position = model::decode_cursor(cursor);
    if (!position || position->kept == 0) return held_.reset();
    if (!held_ || held_->set().snapshots.front().number != position->kept)
      held_ = HeldSnapshots::hold(client_, {map_, {ScanSnapshot{"", position->server, position->kept}}});
  }

  Client& client_;
  const InstantScanOptions options_;
  model::ScanRequest request_;            // with the cursor and the limit of the next page
  std::optional<ReadDeadline> deadline_;  // of the current call
  std::optional<ReadDeadline> restart_deadline_;
  std::string first_cursor_;
  uint64_t left_ = 0;  // records
  MapPtr map_;
  SmallPage small_;
  size_t small_replies_ = 0, small_records_ = 0;  // that the caller has
  HeldSnapshots::Ptr held_;
  std::optional<ReadAhead> pages_;
  bool is_instant_ = false, has_delivered_ = false, ended_ = false;
  bool has_records_ = false;  // the caller has records, or their number, from this attempt
  bool is_unmarked_ = false;  // `held_` is from scan_head()
  bool is_at_head_ = false;   // and the caller has not asked for a second page
  base::Lifetime attempt_;    // of the current instant; release() ends it
  base::Lifetime lifetime_;
};

InstantScan::InstantScan(Client& client, InstantScanOptions options)
    : stream_(std::make_unique<Stream>(client, std::move(options))) {}
InstantScan::~InstantScan() = default;

void InstantScan::scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
  stream_->next(std::move(request), timeout, std::move(done));
}

void InstantScan::release(const std::function<void()>& done) { stream_->release(done); }
bool InstantScan::standby() const { return stream_->standby(); }
std::shared_ptr<const model::Mark> InstantScan::mark() const { return stream_->mark(); }

// --- single pages -------------------------------------------------------------------------------------

namespace {

void renew_snapshots(Client& client, const std::string& table, InstantCursor& cursor) {
  const auto now = client.loop().wall_ms();
  if (now >= cursor.renewed_ms && now - cursor.renewed_ms < kCursorRenewalMs) return;
  cursor.renewed_ms = now;
  send_scan_keep(client, table, cursor.snapshots, KeepAction::keep, {}, /*reading=*/true);
}

// Returns the cursor that continues at `position`. A box can skip snapshots, so those before it are released.
std::string advance_instant(Client& client, const std::string& table, InstantCursor cursor,
                            const std::string& position) {
  const auto& all = cursor.snapshots;
  auto first = all.begin(), last = all.end();
  const auto next = model::decode_cursor(position);
  if (next && next->reverse) first = snapshot_at(all, {next->bound, true}) + 1;
  if (next && !next->reverse) last = snapshot_at(all, {next->bound, false});
  send_scan_keep(client, table, ScanSnapshots(first, last), KeepAction::release);
  if (!next) return {};
  cursor.snapshots.erase(first, last);
  cursor.position = position;
  renew_snapshots(client, table, cursor);
  return encode_instant_cursor(cursor);
}

io::Task<model::ScanReply> read_instant_page(Client& client, MapPtr map, InstantCursor cursor,
                                             model::ScanRequest request, base::Duration timeout) {
  const bool first = !is_instant_cursor(request.cursor);
  request.cursor = cursor.position;
  request.consistent = true;
  renew_snapshots(client, map->name, cursor);
  auto page =
      co_await scan_full_page(client, snapshot_source(client, map, cursor.snapshots, 0), std::move(request), timeout);
  if (page) page->cursor = advance_instant(client, map->name, cursor, page->cursor);
  if (!page && first) send_scan_keep(client, map->name, cursor.snapshots, KeepAction::release);
  co_return page;
}

// One attempt to read a page from a new instant. `continues`: the page's cursor belongs to the same instant.
io::Task<model::ScanReply> read_new_instant(Client& client, MapPtr map, const model::ScanRequest& request,
                                            PageSize size, bool continues, ReadDeadline deadline) {
  if (!request.consistent) {
    const PageSize small_size{size.bytes, size.exact || continues};
    CO_TRY_ASSIGN(auto small,
                  co_await scan_small(client, map->partitions.size(), request, request.limit, small_size, deadline));
    if (small) co_return std::move(small->page);
  }
  const model::Interval keys{request.begin, request.end};
  if (continues) {
    CO_TRY_ASSIGN(const auto set, co_await take_snapshots(client, map, keys, deadline));
    const InstantCursor cursor{request.cursor, client.loop().wall_ms(), set.snapshots};
    co_return co_await read_instant_page(client, set.map, cursor, request, deadline.timeout());
  }
  CO_TRY_ASSIGN(const auto held, co_await HeldSnapshots::take(client, map, keys, deadline));
  auto page = co_await scan_full_page(client, held->source(kGatewayReadAhead), request, deadline.timeout(), size);
  if (page) page->cursor = stateless_cursor(std::move(page->cursor));
  co_await io::wait([&held](const io::Wake& released) { held->release(released); });
  co_return page;
}

// One call of scan_page() or scan_records() whose cursor names no instant. A null `map` is looked up.
io::Task<model::ScanReply> read_single_page(Client& client, MapPtr map, model::ScanRequest request, PageSize size,
                                            bool continues, base::Duration timeout) {
  const ReadDeadline deadline(client, timeout);
  if (!map) {
    CO_TRY_ASSIGN(map, co_await table_map(client, request.table, deadline));
  }
  const auto position = model::decode_cursor(request.consistent ? request.cursor : std::string());
  const ReadAheadOptions ahead{.memory = kGatewayReadAhead};
  for (;;) {
    const bool is_instant = reads_one_instant(*map, request.level) && !(position && position->kept != 0);
    base::Result<model::ScanReply> page;
    if (is_instant)
      page = co_await read_new_instant(client, map, request, size, continues, deadline);
    else if (request.consistent)
      page = co_await io::await_result<model::ScanReply>(
          [&](const auto& done) { client.scan(request, deadline.timeout(), done); });
    else
      page = co_await scan_full_page(client, ahead, request, deadline.timeout(), size);
    if (auto other = map_with_other_replication(client, *map))
      map = std::move(other);
    else if (page || !is_instant || !deadline.allows_restart(page.error()))
      co_return page;
  }
}

}  // namespace

void scan_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
               const Done<model::ScanReply>& done) {
  if (timeout.count() <= 0) timeout = client.default_timeout();
  const bool continues = request.consistent || request.limit == 0;
  if (is_instant_cursor(request.cursor)) {
    const auto cursor = decode_instant_cursor(request.cursor);
    if (!cursor) return client.defer([done, cursor] { done(base::fail(cursor.error())); });
    if (request.consistent || (continues && reads_one_instant(*map, request.level)))
      return io::spawn(read_instant_page(client, map, *cursor, std::move(request), timeout), done);
  }
  if (!request.consistent) request.cursor = stateless_cursor(std::move(request.cursor));
  request.limit = std::min(request.limit, model::kScanRecordsMax);
  io::spawn(read_single_page(client, map, std::move(request), {}, continues, timeout), done);
}

bool names_snapshots(std::string_view cursor) {
  if (is_instant_cursor(cursor)) return true;
  const auto position = model::decode_cursor(cursor);
  return position && position->kept != 0;
}

void keep_paged_scan(Client& client, const std::string& table, const std::string& cursor) {
  if (const auto instant = decode_instant_cursor(cursor))
    send_scan_keep(client, table, instant->snapshots, KeepAction::keep);
  else if (const auto position = model::decode_cursor(cursor); position && position->kept != 0)
    send_scan_keep(client, table, {ScanSnapshot{"", position->server, position->kept}}, KeepAction::keep);
}

void end_paged_scan(Client& client, const std::string& table, const std::string& cursor,
                    const std::function<void()>& done) {
  const auto instant = decode_instant_cursor(cursor);
  if (!instant) return release_scan(client, table, cursor, done);
  send_scan_keep(client, table, instant->snapshots, KeepAction::release, done);
}

void scan_records(Client& client, model::ScanRequest request, size_t bytes_max, base::Duration timeout,
                  Done<model::ScanReply> done) {
  request.consistent = false;
  request.cursor = stateless_cursor(std::move(request.cursor));
  if (request.limit == 0) request.limit = model::kScanRecordsMax;
  io::spawn(read_single_page(client, nullptr, std::move(request), {bytes_max, true}, false, timeout), std::move(done));
}

}  // namespace cantle::client

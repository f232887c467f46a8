#include "lib/client/scan/instant_scan.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "lib/client/scan/scan_head.h"
#include "lib/client/scan/small_scan.h"
#include "lib/client/scan/snapshots.h"
#include "lib/client/scan_release.h"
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

}  // namespace

// --- streams ------------------------------------------------------------------------------------------

// The caller's callback travels with the requests, so that one that owns the scan forms no cycle.
class InstantScan::Stream : public std::enable_shared_from_this<Stream> {
 public:
  using PageDone = Done<model::ScanReply>;

  Stream(Client& client, InstantScanOptions options) : client_(client), options_(std::move(options)) {}

  void next(model::ScanRequest request, base::Duration timeout, PageDone done) {
    deadline_.emplace(client_, timeout, options_.patience);
    if (ended_ || (map_ && request.cursor != request_.cursor)) {
      const base::Error error(base::Code::invalid, "the request does not continue the scan; start a new scan");
      return client_.defer([done = std::move(done), error, weak = weak_from_this()] {
        if (!weak.expired()) done(base::fail(error));
      });
    }
    if (map_) {
      is_at_head_ = false;
      request_.limit = request.limit;
      return read(done);
    }
    request_ = std::move(request);
    if (!request_.consistent || is_instant_cursor(request_.cursor))
      request_.cursor = stateless_cursor(std::move(request_.cursor));
    first_cursor_ = request_.cursor;
    with_table_map(client_, request_.table, *deadline_, then(&Stream::begin, std::move(done)));
  }

  void release(const std::function<void()>& done) {
    ended_ = released_ = true;
    small_.reset();
    if (pages_) pages_->stop();
    if (held_) return held_->release(done);
    if (done) done();
  }

  bool standby() const { return held_ && held_->set().standby; }
  std::shared_ptr<const model::Mark> mark() const { return held_ ? held_->set().mark : nullptr; }

 private:
  template <class T>
  Done<T> then(void (Stream::*step)(const PageDone&, base::Result<T>), PageDone done) {
    return [weak = weak_from_this(), step, attempt = attempt_, done = std::move(done)](base::Result<T> result) {
      if (const auto self = weak.lock(); self && !self->released_ && self->attempt_ == attempt)
        (self.get()->*step)(done, std::move(result));
    };
  }

  void begin(const PageDone& done, base::Result<MapPtr> map) {
    if (!map) return deliver(done, base::fail(std::move(map).error()));
    map_ = std::move(*map);
    attempt_++;
    left_ = options_.limit != 0 ? options_.limit : UINT64_MAX;
    pages_.reset();
    small_.reset();
    held_.reset();
    is_at_head_ = is_unmarked_ = false;
    is_instant_ = reads_one_instant(*map_, request_.level);
    if (!is_instant_) {
      pages_.emplace(client_, ReadAheadOptions{.memory = options_.memory});
      return read(done);
    }
    if (request_.consistent) return take_small(done, SmallPage());
    if (left_ <= kSmallLimitMax || page_records() < kScanHeadRecords || !has_scan_head(*map_, request_))
      return take_head(done, std::optional<ScanHead>());
    scan_head(client_, map_, request_, *deadline_, then(&Stream::take_head, done));
  }

  void take_head(const PageDone& done, base::Result<std::optional<ScanHead>> result) {
    if (!result) return deliver(done, base::fail(std::move(result).error()));
    auto& head = *result;
    if (!head)
      return io::spawn(scan_small(client_, map_->partitions.size(), request_, options_.limit,
                                  {.bytes = SIZE_MAX, .exact = true}, *deadline_),
                       then(&Stream::take_small, done));
    held_ = std::move(head->rest);
    is_at_head_ = is_unmarked_ = held_ != nullptr;
    if (held_) {
      pages_.emplace(client_, held_->source(options_.memory));
      client_.after(kReadRestAfter, [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->read_rest();
      });
    }
    deliver(done, std::move(head->page));
  }

  // So that a small scan does not depend on its server while the caller works, and gives the snapshot back.
  void read_rest() {
    if (!is_at_head_ || !held_ || ended_ || request_.count_except) return;
    auto request = request_;
    request.limit = kSmallReadRecords;
    held_->source(0).source(std::move(request), deadline_->timeout(), then(&Stream::take_rest, nullptr));
  }

  void take_rest(const PageDone& /*done*/, base::Result<model::ScanReply> page) {
    if (!is_at_head_ || !page || !page->cursor.empty()) return;
    const SmallRead::Reply reply{page->records.size(), "", page->lsn};
    small_ = SmallRead{std::move(*page), {reply}};
    held_.reset();
  }

  void take_small(const PageDone& done, base::Result<SmallPage> page) {
    if (!page) return deliver(done, base::fail(std::move(page).error()));
    small_ = std::move(*page);
    small_replies_ = small_records_ = 0;
    if (small_) return deliver(done, next_of_small());
    HeldSnapshots::take(client_, map_, {request_.begin, request_.end}, *deadline_, then(&Stream::take_held, done));
  }

  void take_held(const PageDone& done, base::Result<HeldSnapshots::Ptr> held) {
    if (!held) return deliver(done, base::fail(std::move(held).error()));
    held_ = std::move(*held);
    pages_.emplace(client_, held_->source(options_.memory));
    read(done);
  }

  uint32_t page_records() const {
    const auto most = static_cast<uint32_t>(std::min<uint64_t>(left_, model::kScanRecordsMax));
    return request_.limit != 0 ? std::min(request_.limit, most) : most;
  }

  void read(const PageDone& done) {
    if (small_)
      return client_.defer(
          [deliver = then(&Stream::deliver, done), page = next_of_small()]() mutable { deliver(std::move(page)); });
    auto request = request_;
    request.limit = page_records();
    if (held_ && !has_delivered_ && left_ > kSmallLimitMax) request.limit = std::min(request.limit, kScanHeadRecords);
    pages_->scan(std::move(request), deadline_->timeout(), then(&Stream::deliver, done));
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

  void deliver(const PageDone& done, base::Result<model::ScanReply> page) {
    if (auto other = map_ && !has_delivered_ ? map_with_other_replication(client_, *map_) : nullptr)
      return begin(done, std::move(other));
    if (!page && may_restart(page.error())) return restart(done);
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
    if (!ended_ || !held_) return done(std::move(page));
    // The caller may exit as soon as it has the last page.
    held_->release(
        [last = then(&Stream::deliver_last, done), page = std::move(page)]() mutable { last(std::move(page)); });
  }

  // Each page has a new deadline, so restarts are limited by that of the page that met the first loss.
  bool may_restart(const base::Error& error) {
    if (!is_instant_ || (has_records_ && !options_.restarted)) return false;
    if (!restart_deadline_) restart_deadline_ = deadline_;
    return restart_deadline_->allows_restart(error);
  }

  // The ranges of earlier empty pages are read again too, because the new instant can have records there.
  void restart(const PageDone& done) {
    request_.cursor = first_cursor_;
    if (std::exchange(has_records_, false)) options_.restarted();
    begin(done, map_);
  }

  void deliver_last(const PageDone& done, base::Result<model::ScanReply> page) { done(std::move(page)); }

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
  uint64_t attempt_ = 0;  // callbacks of earlier attempts are dropped
  uint64_t left_ = 0;     // records
  MapPtr map_;
  SmallPage small_;
  size_t small_replies_ = 0, small_records_ = 0;  // that the caller has
  HeldSnapshots::Ptr held_;
  std::optional<ReadAhead> pages_;
  bool is_instant_ = false, has_delivered_ = false, ended_ = false, released_ = false;
  bool has_records_ = false;  // the caller has records, or their number, from this attempt
  bool is_unmarked_ = false;  // `held_` is from scan_head()
  bool is_at_head_ = false;   // and the caller has not asked for a second page
};

InstantScan::InstantScan(Client& client, InstantScanOptions options)
    : stream_(std::make_shared<Stream>(client, std::move(options))) {}
InstantScan::~InstantScan() = default;

void InstantScan::scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
  stream_->next(std::move(request), timeout, std::move(done));
}

void InstantScan::release(const std::function<void()>& done) {
  const auto stream = stream_;  // dropping a callback may destroy this object
  stream->release(done);
}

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

void read_instant_page(Client& client, const MapPtr& map, InstantCursor cursor, model::ScanRequest request,
                       base::Duration timeout, const Done<model::ScanReply>& done) {
  const bool first = !is_instant_cursor(request.cursor);
  request.cursor = cursor.position;
  request.consistent = true;
  renew_snapshots(client, map->name, cursor);
  scan_full_page(client, snapshot_source(client, map, cursor.snapshots, 0), std::move(request), timeout,
                 [&client, map, cursor, first, done](base::Result<model::ScanReply> page) {
                   if (page) page->cursor = advance_instant(client, map->name, cursor, page->cursor);
                   if (!page && first) send_scan_keep(client, map->name, cursor.snapshots, KeepAction::release);
                   done(std::move(page));
                 });
}

// One call of scan_page() or scan_records() that starts a new instant.
class InstantPage : public std::enable_shared_from_this<InstantPage> {
 public:
  // `continues`: the page's cursor belongs to the same instant.
  InstantPage(Client& client, model::ScanRequest request, PageSize size, bool continues, base::Duration timeout,
              Done<model::ScanReply> done)
      : client_(client),
        request_(std::move(request)),
        size_(size),
        continues_(continues),
        deadline_(client, timeout),
        done_(std::move(done)) {}

  void find_map() {
    with_table_map(client_, request_.table, deadline_, [self = shared_from_this()](base::Result<MapPtr> map) {
      map ? self->begin(std::move(*map)) : self->done_(base::fail(std::move(map).error()));
    });
  }

  void begin(MapPtr map) {
    map_ = std::move(map);
    const auto position = model::decode_cursor(request_.consistent ? request_.cursor : std::string());
    is_instant_ = reads_one_instant(*map_, request_.level) && !(position && position->kept != 0);
    if (request_.consistent)
      return is_instant_ ? take_small(SmallPage()) : client_.scan(request_, deadline_.timeout(), finisher());
    if (!is_instant_)
      return scan_full_page(client_, {.memory = kGatewayReadAhead}, request_, deadline_.timeout(), finisher(), size_);
    auto size = size_;
    size.exact = size.exact || continues_;
    io::spawn(scan_small(client_, map_->partitions.size(), request_, request_.limit, size, deadline_),
              std::bind_front(&InstantPage::take_small, shared_from_this()));
  }

 private:
  Done<model::ScanReply> finisher() { return std::bind_front(&InstantPage::finish, shared_from_this()); }

  void take_small(base::Result<SmallPage> page) {
    if (!page) return finish(base::fail(std::move(page).error()));
    if (auto& small = *page) return finish(std::move(small->page));
    const model::Interval keys{request_.begin, request_.end};
    if (continues_)
      take_snapshots(client_, map_, keys, deadline_, std::bind_front(&InstantPage::read_first, shared_from_this()));
    else
      HeldSnapshots::take(client_, map_, keys, deadline_, std::bind_front(&InstantPage::read_once, shared_from_this()));
  }

  void read_first(const base::Result<SnapshotSet>& set) {
    if (!set) return finish(base::fail(set.error()));
    read_instant_page(client_, set->map, {request_.cursor, client_.loop().wall_ms(), set->snapshots}, request_,
                      deadline_.timeout(), finisher());
  }

  void read_once(const base::Result<HeldSnapshots::Ptr>& held) {
    if (!held) return finish(base::fail(held.error()));
    const auto was_read = [self = shared_from_this(), snapshots = *held](base::Result<model::ScanReply> page) {
      if (page) page->cursor = stateless_cursor(std::move(page->cursor));
      snapshots->release([self, page = std::move(page)]() mutable { self->finish(std::move(page)); });
    };
    scan_full_page(client_, (*held)->source(kGatewayReadAhead), request_, deadline_.timeout(), was_read, size_);
  }

  void finish(base::Result<model::ScanReply> page) {
    if (auto other = map_with_other_replication(client_, *map_)) return begin(std::move(other));
    if (!page && is_instant_ && deadline_.allows_restart(page.error())) return begin(map_);
    done_(std::move(page));
  }

  Client& client_;
  const model::ScanRequest request_;
  const PageSize size_;
  const bool continues_;
  const ReadDeadline deadline_;
  const Done<model::ScanReply> done_;
  MapPtr map_;
  bool is_instant_ = false;
};

}  // namespace

void scan_page(Client& client, const MapPtr& map, model::ScanRequest request, base::Duration timeout,
               const Done<model::ScanReply>& done) {
  if (timeout.count() <= 0) timeout = client.default_timeout();
  const bool continues = request.consistent || request.limit == 0;
  if (is_instant_cursor(request.cursor)) {
    const auto cursor = decode_instant_cursor(request.cursor);
    if (!cursor) return client.defer([done, cursor] { done(base::fail(cursor.error())); });
    if (request.consistent || (continues && reads_one_instant(*map, request.level)))
      return read_instant_page(client, map, *cursor, std::move(request), timeout, done);
  }
  if (!request.consistent) request.cursor = stateless_cursor(std::move(request.cursor));
  request.limit = std::min(request.limit, model::kScanRecordsMax);
  std::make_shared<InstantPage>(client, std::move(request), PageSize{}, continues, timeout, done)->begin(map);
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
  std::make_shared<InstantPage>(client, std::move(request), PageSize{bytes_max, true}, false, timeout, std::move(done))
      ->find_map();
}

}  // namespace cantle::client

#include "lib/client/scan/read_ahead.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "lib/client/scan/logic/scan_schedule.h"
#include "lib/client/scan_release.h"
#include "lib/client/scanned_table.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/scan_filter.h"

namespace cantle::client {

namespace {

constexpr base::Duration kFullPageTimeMax = std::chrono::seconds(2);

uint32_t scan_limit(uint32_t requested, uint32_t most) { return requested == 0 ? most : std::min(requested, most); }

auto scan_selection(const model::ScanRequest& r) {
  return std::tie(r.table, r.begin, r.end, r.reverse, r.bytes, r.level, r.keys_only, r.consistent, r.backup, r.box);
}

}  // namespace

class ReadAhead::Scan : public std::enable_shared_from_this<Scan> {
 public:
  Scan(Client& client, ReadAheadOptions options) : client_(client), options_(std::move(options)) {}

  bool continued_by(const model::ScanRequest& request) const {
    const auto expected = model::decode_cursor(request_.cursor), given = model::decode_cursor(request.cursor);
    return expected && given && expected->bound == given->bound && expected->kept == given->kept &&
           scan_selection(request) == scan_selection(request_);
  }

  void next(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
    request_ = std::move(request);
    timeout_ = timeout.count() > 0 ? timeout : client_.default_timeout();
    deadline_ = client_.loop().refresh_now() + timeout_;
    auto consumer = consumer_.lock();
    if (!consumer) consumer_ = consumer = std::make_shared<Done<model::ScanReply>>();
    *consumer = std::move(done);
    advance(consumer);
  }

  void stop() {
    if (const auto consumer = consumer_.lock()) *consumer = nullptr;
    request_.cursor.clear();
    schedule().stop();
    release_abandoned();
  }
  bool idle() { return !opens_snapshots() || (schedule().in_flight() == 0 && releasing_ == 0); }

 private:
  // Owned by the reads in flight, so that a callback that owns the scan forms no cycle. Empty while nobody waits.
  using Consumer = std::shared_ptr<Done<model::ScanReply>>;

  bool opens_snapshots() const { return request_.consistent && options_.snapshot_bounds.empty(); }
  MapPtr map() const { return options_.map ? options_.map : client_.map_in_hand(request_.table); }

  ScanSchedule& schedule() {
    if (!schedule_)
      schedule_ = std::make_unique<ScanSchedule>(
          ScanSchedule::Options{
              request_.reverse, opens_snapshots(), options_.memory, scan_limit(request_.bytes, model::kScanBytesMax),
              std::bind_front(&Scan::position, this), std::bind_front(&Scan::next_start, this), options_.store},
          request_.cursor);
    return *schedule_;
  }

  // An invalid cursor or box is reported by the read itself.
  std::string position(const std::string& cursor) const {
    const auto table = map();
    auto request = request_;
    request.cursor = cursor;
    auto start = model::scan_start(table ? model::key_mapping(*table) : model::identity_mapping(), request);
    if (!start || (table && !model::enter_box(*table, request, *start))) return {};
    return start->bound;
  }

  // Empty at the end of the table.
  std::string next_boundary(const model::Metadata& table, const std::string& from) const {
    const auto& bounds = options_.snapshot_bounds;
    if (bounds.empty()) {
      const auto* partition = model::scan_partition(table, {from, request_.reverse});
      if (partition == nullptr) return {};
      return request_.reverse ? partition->interval.begin : partition->interval.end;
    }
    if (request_.reverse) {
      const auto above = from.empty() ? bounds.end() : std::ranges::lower_bound(bounds, from);
      return above == bounds.begin() ? std::string() : *std::prev(above);
    }
    const auto above = std::ranges::upper_bound(bounds, from);
    return above == bounds.end() ? std::string() : *above;
  }

  std::optional<std::string> next_start(const std::string& from) const {
    const auto table = map();
    if (!table) return from;  // ends the segment after its first page, which brings the map
    auto rest = model::key_mapping(*table).scan_interval({request_.begin, request_.end});
    auto& start = request_.reverse ? rest.end : rest.begin;
    start = next_boundary(*table, from);
    if (start.empty() || rest.empty()) return std::nullopt;
    if (const auto& text = request_.box) {
      const auto box = model::Box::parse(model::dimensions(table->keyspace), *text);
      if (!box || !box->skip_gap(rest, request_.reverse)) return std::nullopt;
    }
    return start;
  }

  void advance(const Consumer& consumer) {
    const auto now = client_.loop().now();
    if (*consumer)
      if (auto page = remainder_ ? std::exchange(remainder_, {}) : schedule().take(now))
        deliver(consumer, finish_page(std::move(*page)));
    if (*consumer && !schedule().status()) deliver(consumer, base::fail(schedule().status().error()));
    while (const auto read = schedule().next_read(now, *consumer != nullptr)) send(consumer, *read);
    release_abandoned();
  }

  void send(const Consumer& consumer, const ScanSchedule::Read& read) {
    auto request = request_;
    request.cursor = read.cursor;
    request.bytes = read.bytes;
    auto timeout = read.ahead ? timeout_ : std::max(deadline_ - client_.loop().now(), timeout_ / 4);
    // A snapshot's last page cannot be read twice, so it must not time out while the consumer blocks the loop.
    if (read.ahead && !options_.snapshot_bounds.empty()) timeout = std::max(timeout, model::kScanKeptIdle);
    const auto done = [weak = weak_from_this(), consumer, read](base::Result<model::ScanReply> page) {
      if (const auto self = weak.lock()) self->receive(consumer, read, std::move(page));
    };
    options_.source(std::move(request), timeout, done);
  }

  void receive(const Consumer& consumer, const ScanSchedule::Read& read, base::Result<model::ScanReply> page) {
    const auto now = client_.loop().now();
    if (page)
      schedule().arrived(now, read, std::move(*page));
    else if (schedule().failed(read) && *consumer && (!read.ahead || deadline_ - now < timeout_ / 4))
      deliver(consumer, std::move(page));
    advance(consumer);
  }

  base::Result<model::ScanReply> finish_page(model::ScanReply page) {
    if (!first_map_) first_map_ = map();
    if (!first_map_) return page;
    if (!options_.map)
      TRY(check_scanned_table(client_, request_.table, first_map_->table, first_map_->keyspace, false));
    if (request_.limit == 0 || page.records.size() <= request_.limit) return page;
    // The caller has lowered its limit since the page was requested.
    auto& rest = remainder_.emplace(page);
    rest.records.erase(rest.records.begin(), rest.records.begin() + request_.limit);
    rest.examined.reset();
    page.records.resize(request_.limit);
    page.cursor = model::cursor_after(model::key_mapping(*first_map_), request_, page.records.back().key);
    return page;
  }

  void deliver(const Consumer& consumer, base::Result<model::ScanReply> page) {
    const auto done = std::exchange(*consumer, nullptr);
    if (page)
      request_.cursor = page->cursor;
    else
      stop();
    client_.defer([weak = weak_from_this(), done, page = std::move(page)]() mutable {
      if (!weak.expired()) done(std::move(page));
    });
  }

  void release_abandoned() {
    for (const auto& cursor : schedule().take_abandoned()) {
      releasing_++;
      const auto released = [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->releasing_--;
      };
      release_scan(client_, request_.table, cursor, released, /*backup=*/true);
    }
  }

  Client& client_;
  const ReadAheadOptions options_;
  model::ScanRequest request_;  // between calls, with the cursor that continues the scan
  base::Duration timeout_{0};
  base::Instant deadline_;
  std::unique_ptr<ScanSchedule> schedule_;
  std::weak_ptr<Done<model::ScanReply>> consumer_;
  std::optional<model::ScanReply> remainder_;
  MapPtr first_map_;
  size_t releasing_ = 0;
};

ReadAhead::ReadAhead(Client& client, ReadAheadOptions options) : client_(client), options_(std::move(options)) {
  if (!options_.source) options_.source = std::bind_front(&Client::scan, &client);
}

void ReadAhead::scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done) {
  if (scan_ && !scan_->continued_by(request)) stop();
  // The caller releases such a scan by its cursor, which names only one snapshot.
  if (request.consistent && !request.backup.value_or(false) && options_.snapshot_bounds.empty())
    return options_.source(std::move(request), timeout, lifetime_.guard(std::move(done)));
  if (!scan_) scan_ = std::make_shared<Scan>(client_, options_);
  scan_->next(std::move(request), timeout, std::move(done));
}

void ReadAhead::stop() {
  if (!scan_) return;
  const auto stopped = std::exchange(scan_, nullptr);
  std::erase_if(stopping_, [](const auto& earlier) { return earlier->idle(); });
  stopping_.push_back(stopped);
  stopped->stop();  // may destroy this object, by dropping its owner
}

bool ReadAhead::idle() const {
  return std::ranges::all_of(stopping_, [](const auto& stopped) { return stopped->idle(); });
}

io::Task<model::ScanReply> scan_full_page(Client& client, ReadAheadOptions options, model::ScanRequest request,
                                          base::Duration timeout, PageSize size, PageObserver observer) {
  if (request.limit == 0) request.limit = model::kScanRecordsMax;
  if (size.bytes == 0) size.bytes = (scan_limit(request.bytes, model::kScanBytesMax) + 1) / 2;
  const auto elapsed = [&loop = client.loop(), begun = client.loop().now()] { return loop.now() - begun; };
  ReadAhead pages(client, std::move(options));
  model::ScanReply page;
  for (size_t page_bytes = 0;;) {
    auto part = co_await io::await_result<model::ScanReply>(
        [&](const auto& done) { pages.scan(request, size.exact ? timeout : timeout - elapsed(), done); });
    if (!part && (size.exact || page.records.empty() || part.error().code == base::Code::conflict)) co_return part;
    if (!part) co_return page;  // the next call meets the error again
    request.limit -= std::min(request.limit, static_cast<uint32_t>(part->records.size()));
    size_t bytes = 0;
    for (const auto& record : part->records) bytes += record.key.size() + record.value.size();
    page_bytes += bytes;
    const bool late = !size.exact && elapsed() >= std::min(timeout / 2, kFullPageTimeMax);
    const bool full = request.limit == 0 || page_bytes >= size.bytes || late;
    const bool wanted = !observer || observer(*part, bytes, full);
    if (page.records.empty())
      page.records = std::move(part->records);
    else
      std::ranges::move(part->records, std::back_inserter(page.records));
    request.cursor = page.cursor = part->cursor;
    page.lsn = part->lsn;
    page.txnseq = part->txnseq;
    page.lag_ms = std::max(page.lag_ms, part->lag_ms);
    if (const auto examined = part->examined) page.examined = page.examined.value_or(0) + *examined;
    if (full || !wanted || page.cursor.empty()) co_return page;
  }
}

}  // namespace cantle::client

#include "lib/client/scan/logic/scan_schedule.h"

#include <algorithm>

namespace cantle::client {

namespace {

constexpr size_t kScanSegmentsMax = 32;
constexpr size_t kScanSnapshotsMax = 4;  // each takes one of a server's limited snapshot slots
constexpr base::Duration kScanSnapshotIdleMax = model::kScanKeptIdle / 5;
// A partition's size is unknown before its first page, and many full pages at once would flood a narrow link.
constexpr uint32_t kScanFirstPageBytes = uint32_t{32} << 10;

size_t page_memory(const model::ScanReply& page) {
  size_t bytes = sizeof page + page.cursor.size();
  for (const auto& record : page.records) bytes += sizeof record + record.key.size() + record.value.size();
  return bytes;
}

}  // namespace

ScanSchedule::ScanSchedule(Options options, std::string cursor)
    : options_(std::move(options)), first_page_bytes_(std::min(kScanFirstPageBytes, options_.page_bytes)) {
  segments_.push_back(make_segment(std::move(cursor)));
}

ScanSchedule::Segment ScanSchedule::make_segment(std::string cursor) const {
  Segment segment;
  segment.start = options_.position(cursor);
  segment.end = options_.next_start(segment.start);
  segment.cursor = std::move(cursor);
  return segment;
}

std::string ScanSchedule::cursor_at(const std::string& position) const {
  return model::encode_cursor({options_.reverse, position, {}});
}

// The empty position is the start of the table in both directions.
bool ScanSchedule::before(const std::string& a, const std::string& b) const {
  return options_.reverse && !a.empty() && !b.empty() ? a > b : a < b;
}

bool ScanSchedule::holds_snapshot(const std::string& cursor) const {
  if (!options_.opens_snapshots) return false;
  const auto decoded = model::decode_cursor(cursor);
  return decoded && decoded->kept != 0;
}

std::optional<ScanSchedule::Read> ScanSchedule::next_read(base::Instant now, bool waiting) {
  if (segments_.empty()) return std::nullopt;
  auto& head = segments_.front();
  const bool starved = head.pages.empty() && head.reading == 0;
  if (starved && waiting) return start_read(now, head, false);
  if (taken_ + (waiting ? 1 : 0) < 2) return std::nullopt;  // many scans want only one page
  if (starved && !head.suspended) return start_read(now, head, true);
  if (auto read = keep_alive(now)) return read;
  if (!transfer_.has_room() || buffered_bytes_ + transfer_.in_flight() >= options_.memory) return std::nullopt;
  auto* segment = choose_ahead();
  if (segment == nullptr) return std::nullopt;
  return start_read(now, *segment, true);
}

// Reading a stored segment again would cost too much.
std::optional<ScanSchedule::Read> ScanSchedule::keep_alive(base::Instant now) {
  if (buffered_bytes_ >= 2 * options_.memory) return std::nullopt;
  for (auto& segment : segments_) {
    if (!(segment.stored || storing()) || segment.reading != 0 || segment.finished || segment.suspended) continue;
    if (now - segment.read_at < kScanSnapshotIdleMax) continue;
    segment.reading = ++last_id_;
    return Read{segment.reading, segment.cursor, 1, true, transfer_.sent(now, 1)};
  }
  return std::nullopt;
}

ScanSchedule::Segment* ScanSchedule::choose_ahead() {
  if (buffered_pages_ + in_flight() > taken_ && !storing()) return nullptr;
  for (auto& segment : segments_)
    if (segment.reading == 0 && !segment.finished && !segment.suspended) return &segment;
  const auto& next = segments_.back().end;
  if (!next || *next == segments_.back().start || segments_.size() >= kScanSegmentsMax) return nullptr;
  const auto unfinished = static_cast<size_t>(std::ranges::count(segments_, false, &Segment::finished));
  if (options_.opens_snapshots && (!(small_partitions_ || storing()) || unfinished >= kScanSnapshotsMax))
    return nullptr;
  return &segments_.emplace_back(make_segment(cursor_at(*next)));
}

ScanSchedule::Read ScanSchedule::start_read(base::Instant now, Segment& segment, bool ahead) {
  const uint32_t bytes = segment.bytes == 0 && &segment != &segments_.front() ? first_page_bytes_ : options_.page_bytes;
  segment.reading = ++last_id_;
  segment.suspended = false;
  return {segment.reading, segment.cursor, bytes, ahead, transfer_.sent(now, bytes)};
}

void ScanSchedule::arrived(base::Instant now, const Read& read, model::ScanReply page) {
  // The window counts requested bytes, so it also opens for pages that are mostly empty.
  transfer_.delivered(now, read.ticket);
  const auto segment = std::ranges::find(segments_, read.id, &Segment::reading);
  if (segment == segments_.end()) {
    if (holds_snapshot(page.cursor)) abandoned_.push_back(std::move(page.cursor));
    return;
  }
  const auto& end = segment->end;
  segment->finished =
      page.cursor.empty() || (end && !before(options_.position(page.cursor), *end) && !holds_snapshot(page.cursor));
  if (!segment->finished) first_page_bytes_ = std::clamp(4 * read.bytes, first_page_bytes_, options_.page_bytes);
  const size_t bytes = page_memory(page);
  buffered_pages_++;
  segment->bytes += bytes;
  segment->reading = 0;
  segment->read_at = now;
  segment->cursor = page.cursor;
  const bool needed_next = segment == segments_.begin() && segment->pages.empty();
  auto& kept = segment->pages.emplace_back();
  if (!needed_next && storing() && buffered_bytes_ + bytes > options_.memory / 2)
    kept.load = options_.store->save(page);
  if (kept.load)
    segment->stored = true;
  else
    kept.reply = std::move(page);
  buffered_bytes_ += page_memory(kept.reply);
}

bool ScanSchedule::failed(const Read& read) {
  transfer_.cancel(read.ticket);
  const auto segment = std::ranges::find(segments_, read.id, &Segment::reading);
  if (segment == segments_.end()) {
    if (holds_snapshot(read.cursor)) abandoned_.push_back(read.cursor);
    return false;
  }
  segment->reading = 0;
  segment->suspended = true;
  if (segment == segments_.begin()) return segment->pages.empty();
  if (options_.opens_snapshots) discard(*segment);
  return false;
}

std::optional<model::ScanReply> ScanSchedule::take(base::Instant now) {
  if (segments_.empty() || segments_.front().pages.empty()) return std::nullopt;
  discard_idle_snapshots(now);
  auto& head = segments_.front();
  auto page = std::move(head.pages.front());
  head.pages.pop_front();
  buffered_bytes_ -= page_memory(page.reply);
  buffered_pages_--;
  taken_++;
  if (head.finished && head.pages.empty()) leave_segment();
  if (!page.load) return std::move(page.reply);
  auto loaded = page.load();
  if (loaded) return std::move(*loaded);
  status_ = base::fail(loaded.error());
  stop();
  return std::nullopt;
}

void ScanSchedule::leave_segment() {
  small_partitions_ = segments_.front().bytes <= options_.memory / kScanSnapshotsMax;
  auto cursor = std::move(segments_.front().cursor);
  segments_.pop_front();
  if (cursor.empty()) return stop();
  auto next = make_segment(std::move(cursor));
  for (; !segments_.empty() && before(segments_.front().start, next.start); segments_.pop_front())
    discard(segments_.front());
  if (!segments_.empty() && segments_.front().start == next.start) return;
  if (!segments_.empty()) next.end = segments_.front().start;
  segments_.push_front(std::move(next));
}

void ScanSchedule::discard(Segment& segment) {
  // The reply to a read in flight shows whether the snapshot is still open.
  if (segment.reading == 0 && holds_snapshot(segment.cursor)) abandoned_.push_back(segment.cursor);
  for (const auto& page : segment.pages) buffered_bytes_ -= page_memory(page.reply);
  buffered_pages_ -= segment.pages.size();
  segment = {.start = segment.start, .cursor = cursor_at(segment.start), .end = segment.end, .suspended = true};
}

// Such a snapshot would block other scans, and might expire before the consumer reaches it.
void ScanSchedule::discard_idle_snapshots(base::Instant now) {
  for (size_t i = 1; i < segments_.size(); i++) {
    auto& segment = segments_[i];
    const auto limit = segment.stored || storing() ? model::kScanKeptIdle * 4 / 5 : kScanSnapshotIdleMax;
    if (holds_snapshot(segment.cursor) && now - segment.read_at > limit) discard(segment);
  }
}

void ScanSchedule::stop() {
  for (auto& segment : segments_) discard(segment);
  segments_.clear();
}

}  // namespace cantle::client

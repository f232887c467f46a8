#include "cmd/partd/marks/logic/reader_queue.h"

#include <algorithm>
#include <utility>

#include "lib/common/model/messages/mark_lapse.h"
#include "lib/common/model/txn_failure.h"

namespace cantle::proto::marks {

namespace {

// A mark pauses writes, so after a burst, readers get a tenth of the time. PauseBudget limits marks that are slow.
constexpr int kReaderMarkShare = 10;
constexpr base::Duration kReaderBurst = std::chrono::seconds(1), kReaderRestMax = std::chrono::milliseconds(500);
constexpr base::Duration kSameKeysFor = std::chrono::seconds(2);  // longer than a client's pause between attempts

const model::Interval& keys_read(const ReaderQueue::Reader& reader) { return reader.request.tables.front().keys; }

base::Result<model::Mark> not_your_turn(const ReaderQueue::Reader& reader) {
  return base::fail(base::Code::overloaded,
                    "other readers of table " + reader.request.tables.front().name + " are taking snapshots; retry");
}

// The mark as the `index`th of its readers sees it.
base::Result<model::Mark> part_of(const model::Mark& mark, const ReaderQueue::Reader& reader, size_t index) {
  model::Mark own{mark.time_ms};
  for (const auto& range : mark.ranges) {
    uint64_t number = range.snapshot;
    if (index != 0) {
      if (!range.shared || range.shared->size() < index) return not_your_turn(reader);
      number = (*range.shared)[index - 1];
    }
    if (const auto keys = range.keys.intersect(keys_read(reader)); !keys.empty())
      own.ranges.push_back({range.table, keys, range.end, range.fence, range.server, number, range.timeline});
  }
  return own;
}

}  // namespace

void ReaderQueue::add(Reader reader) { waiting_.push_back(std::move(reader)); }

bool ReaderQueue::can_share(const Reader& first, const Reader& other, base::Instant now) const {
  const auto &a = first.request.tables.front(), &b = other.request.tables.front();
  return first.principal == other.principal && a.timeline == b.timeline && first.span == other.span &&
         (a.keys == b.keys || now >= same_keys_until_);
}

std::optional<ReaderQueue::Start> ReaderQueue::start(base::Instant now) {
  if (waiting_.empty() || !sharing_.empty() || now < rested_at_.value_or(now)) return std::nullopt;
  // A reader that was refused before keeps its turn.
  const auto first = *std::min_element(waiting_.begin(), waiting_.end(), [](const Reader& a, const Reader& b) {
    return a.arrived - std::chrono::milliseconds(a.request.waited_ms) <
           b.arrived - std::chrono::milliseconds(b.request.waited_ms);
  });
  Start next{first.id, first.request, first.principal};
  auto& keys = next.request.tables.front().keys;
  sharing_.push_back(first);
  for (auto& reader : std::exchange(waiting_, {})) {
    if (reader.id == first.id) continue;
    if (!can_share(first, reader, now) || (sharing_.size() + 1) * first.partitions > kNumbersMax) {
      waiting_.push_back(std::move(reader));
      continue;
    }
    const auto& more = keys_read(reader);
    keys.begin = std::min(keys.begin, more.begin);
    keys.end = keys.end.empty() || more.end.empty() ? std::string() : std::max(keys.end, more.end);
    next.request.lapse_ms = std::max(next.request.lapse_ms, reader.request.lapse_ms);
    sharing_.push_back(std::move(reader));
  }
  if (sharing_.size() > 1) next.request.sharers = static_cast<uint32_t>(sharing_.size() - 1);
  started_ = now;
  overdue_at_ = now + model::mark_time_limit(next.request.lapse_ms);
  return next;
}

std::vector<ReaderQueue::Reply> ReaderQueue::finish(uint64_t id, const base::Result<model::Mark>& mark,
                                                    base::Instant now) {
  if (sharing_.empty() || sharing_.front().id != id) return {};
  const auto readers = std::exchange(sharing_, {});
  const base::Instant earliest = started_ - kReaderBurst;
  const base::Instant rested = std::max(rested_at_.value_or(earliest), earliest) + (now - started_) * kReaderMarkShare;
  rested_at_ = std::min<base::Instant>(rested, now + kReaderRestMax);
  // The cause of a failure, such as a stuck lock, may lie outside some readers' keys. Their retries go apart.
  const bool mixed = !mark && std::any_of(readers.begin(), readers.end(), [&](const Reader& reader) {
    return keys_read(reader) != keys_read(readers.front());
  });
  if (mixed) same_keys_until_ = now + kSameKeysFor;
  std::vector<Reply> replies;
  for (size_t i = 0; i < readers.size(); i++) {
    if (mark)
      replies.push_back({readers[i].id, part_of(*mark, readers[i], i)});
    else if (mixed && mark.error().detail == model::kStuckLock)
      replies.push_back({readers[i].id, not_your_turn(readers[i])});
    else
      replies.push_back({readers[i].id, mark});
  }
  return replies;
}

std::vector<ReaderQueue::Reply> ReaderQueue::refuse_overdue(base::Instant now) {
  std::vector<Reply> replies;
  // A step is never answered if the link to its server is removed meanwhile.
  if (!sharing_.empty() && now >= overdue_at_)
    replies = finish(sharing_.front().id, base::fail(base::Code::unavailable, "a server did not answer in time"), now);
  auto reader = waiting_.begin();
  for (; reader != waiting_.end() && now - reader->arrived >= kReaderWaitMax; ++reader)
    replies.push_back({reader->id, not_your_turn(*reader)});
  waiting_.erase(waiting_.begin(), reader);
  return replies;
}

std::optional<base::Instant> ReaderQueue::wake_at() const {
  if (waiting_.empty()) return sharing_.empty() ? std::nullopt : std::optional(overdue_at_);
  const base::Instant refusal = waiting_.front().arrived + kReaderWaitMax;
  return std::min(refusal, sharing_.empty() ? rested_at_.value_or(refusal) : overdue_at_);
}

bool ReaderQueue::idle(base::Instant now) const {
  return waiting_.empty() && sharing_.empty() && now >= same_keys_until_ &&
         (!rested_at_ || now >= *rested_at_ + kReaderBurst);
}

}  // namespace cantle::proto::marks

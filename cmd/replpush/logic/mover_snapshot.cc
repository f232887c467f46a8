// The part of a stream that sends or compares a snapshot, within the table's move_rate (mover_stream.h).
#include <algorithm>
#include <utility>

#include "cmd/replpush/logic/mover_stream.h"

namespace cantle::proto::mover {

using base::Instant;
using model::FillRole;

namespace {
constexpr size_t kSnapshotsBytesMax = kMoverBytesMax / 4 * 3;  // the rest is left to log streams
}  // namespace

// False: the stream does not continue with what it has just opened.
bool MoverStream::follow_role(FillRole role, Instant now, Effects& out) {
  role_ = role == FillRole::wait && index_sent_ ? FillRole::compare : role;
  if (role_ == FillRole::none) {
    sync_index_ = false;
    return true;
  }
  if (role_ == FillRole::wait) {
    reset();
    failure_.clear();
    retry_at_ = now + kRoleRetry;
    return false;
  }
  const bool from_start = mark_.at.lsn.value == 0;
  // A target that is younger than its table may have been bootstrapped while this process was down.
  offer_all_ =
      offer_all_ || target_.state == model::AssignmentState::initializing || (from_start && target_.since.value > 1);
  if (mark_.snapshot != 0) return true;
  if (!index_owed()) {
    sync_index_ = false;  // the log has everything
    return true;
  }
  want_snapshot_ = true;
  phase_ = Phase::idle;
  advance(now, out);
  return false;
}

// A recorded position may predate the snapshot that this replica received, so it does not cover those records.
bool MoverStream::index_owed() const {
  return sync_index_ && !index_sent_ && (target_.hollow || (mark_.at.lsn.value == 0 && seen_end_.value != 0));
}

// Bytes per second; 0: unlimited.
uint64_t MoverStream::rate() const {
  if (mark_.snapshot == 0 && target_.state != model::AssignmentState::initializing) return 0;
  const auto it = shared_.throttles.find(target_.table);
  return it == shared_.throttles.end() ? 0 : it->second.rate;
}

// Small enough for every running snapshot to send twice a second, which renews its claim at the target.
size_t MoverStream::read_size(size_t unthrottled) const {
  if (rate() == 0) return unthrottled;
  return std::clamp<size_t>(rate() / 2 / std::max<size_t>(shared_.slots.snapshots(), 1), kThrottledBytesMin,
                            unthrottled);
}

bool MoverStream::may_send(Item& item, size_t bytes, Instant now) {
  const uint64_t limit = rate();
  if (std::exchange(item.rate, limit) != limit)
    throttled_until_ = item.send_at =
        limit == 0 ? now : shared_.throttles[target_.table].schedule.reserve(bytes, limit, now);
  return now >= item.send_at;
}

void MoverStream::copy_more(Instant now, Effects& out) {
  // One chunk under way, the next one read meanwhile.
  if (!items_.empty()) {
    Item& next = items_.front();
    if (!next.own_done && next.offer == Offer::none && next.own_ticket == 0 && now >= next.own_retry)
      send_own(next, now, out);
  }
  if (!items_.empty() && items_.front().own_done) {
    const bool last = items_.front().last;
    copied_to_ = std::move(items_.front().through_key);
    bytes_ -= items_.front().bytes;
    shared_.bytes -= items_.front().bytes;
    shared_.freed = true;
    items_.pop_front();
    progressed_at_ = now;
    backoff_ = {};
    failures_ = 0;
    failure_.clear();
    if (last) return copied(now, out);
    return copy_more(now, out);
  }
  if (items_.size() >= 2 || read_ticket_ != 0 || read_last_) return;
  if (!begin_read(read_size(kSnapshotBytes), kSnapshotsBytesMax)) return;
  out.emplace_back(ReadSnapshot{target_.id, read_ticket_, target_.source, target_.interval, read_key_, reading_,
                                role_ == FillRole::compare, target_.unloading && answers_reads(target_.state)});
}

void MoverStream::on(SnapshotRead in, Effects& out) {
  if (phase_ != Phase::copying || in.ticket != read_ticket_ || read_ticket_ == 0) return;
  end_read();
  if (!in.chunk) return fail(in.now, std::move(in.chunk).error().wrap("reading the index"), out);
  Item& item = items_.emplace_back();
  item.own = std::move(in.chunk->records);
  if (!item.own.bytes) item.own.bytes = std::make_shared<const std::string>();
  item.own_done = item.own.count == 0 && role_ != FillRole::none;
  item.bytes = item.own.bytes->size();
  item.through_key = in.chunk->through_key;
  item.last = in.chunk->last;
  bytes_ += item.bytes;
  shared_.bytes += item.bytes;
  read_key_ = in.chunk->through_key;
  read_last_ = in.chunk->last;
  if (!in.chunk->entries.empty()) compare(item, *in.chunk, in.now, out);
  copy_more(in.now, out);
}

void MoverStream::compare(Item& item, SnapshotChunk& chunk, Instant now, Effects& out) {
  item.ends = std::move(chunk.ends);
  item.offer = Offer::asked;
  item.offer_ticket = ++shared_.tickets;
  sent(now);
  model::Digest m;
  m.envelope = envelope_to(shared_, target_, shared_.maps.at(target_.table)->txnseq);
  m.entries = std::move(chunk.entries);
  shared_.counters.offered += m.entries.size();
  out.emplace_back(SendDigest{target_.id, item.offer_ticket, target_.server, std::move(m), true});
}

// Reduces the chunk to the records that the target lacks.
void MoverStream::compared(Item& item, const Digested& in, Effects& out) {
  if (!in.reply) return fail(in.now, in.reply.error(), out);
  const auto& lacking = in.reply->lacking;
  std::string records;
  for (size_t n = 0; n < lacking.size(); n++) {
    const size_t i = lacking[n];
    if (i >= item.ends.size() || (n > 0 && i <= lacking[n - 1]))
      return fail(in.now, {base::Code::malformed, "digest reply has invalid index " + std::to_string(i)}, out);
    const size_t begin = i == 0 ? 0 : item.ends[i - 1];
    records.append(*item.own.bytes, begin, item.ends[i] - begin);
  }
  shared_.counters.lacked += lacking.size();
  let_go(item, item.bytes - records.size());
  item.own = {std::make_shared<const std::string>(std::move(records)), static_cast<uint32_t>(lacking.size())};
  item.own_done = lacking.empty();
  item.offer = Offer::none;
  advance(in.now, out);
}

// The snapshot is whole at the target: from here on the log.
void MoverStream::copied(Instant now, Effects& out) {
  mark_.at = mark_.snapshot_from;
  has_rest_ = verified_ = true;
  index_sent_ = mark_.snapshot == opened_snapshot_ || !target_.hollow;
  mark_.snapshot = 0;
  mark_.snapshot_from = {};
  record(now, true, out);
  out.emplace_back(Note{false, "snapshot_complete", to_string(target_.partition), target_.server.name,
                        "resuming log replication from LSN " + to_string(mark_.at.lsn)});
  phase_ = Phase::idle;
  open_ = false;
  items_.clear();
  begin(now, out);
}

}  // namespace cantle::proto::mover

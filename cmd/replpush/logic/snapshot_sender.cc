#include "cmd/replpush/logic/snapshot_sender.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::mover {

namespace {
constexpr size_t kSnapshotsBytesMax = kMoverBytesMax / 4 * 3;  // the rest is left to log streams
constexpr size_t kSnapshotChunksMax = 2;
}  // namespace

void SnapshotSender::start(model::FillRole role, const std::string& filled_to) {
  CHECK(empty());
  role_ = role;
  lacked_ = true;
  // `filled_to` omits compared chunks in which the target lacked nothing.
  read_to_ = role == model::FillRole::compare ? std::max(copied_to_, filled_to) : filled_to;
}

void SnapshotSender::read_more(Effects& out) {
  if (chunks_.size() >= kSnapshotChunksMax || quota_.reading() || (!empty() && chunks_.back().last)) return;
  // A comparison mostly sends digests, which are far smaller than the records that it reads.
  const bool sends_all = role_ != model::FillRole::compare || lacked_;
  const size_t bytes = channel_.read_size(sends_all ? std::min(kSnapshotBytes, channel_.window()) : kSnapshotBytes);
  if (const uint64_t ticket = quota_.begin_read(bytes, kSnapshotsBytesMax))
    out.emplace_back(ReadSnapshot{target_.id, ticket, target_.source, target_.interval, read_to_, bytes,
                                  role_ == model::FillRole::compare,
                                  target_.unloading && answers_reads(target_.state)});
}

void SnapshotSender::add(SnapshotChunk read, base::Instant now, Effects& out) {
  CHECK(chunks_.size() < kSnapshotChunksMax);
  if (!read.records.bytes) read.records.bytes = std::make_shared<const std::string>();
  Chunk& chunk = chunks_.emplace_back();
  chunk.bytes = read.records.bytes->size();
  chunk.through_key = read_to_ = std::move(read.through_key);
  chunk.last = read.last;
  quota_.add(chunk.bytes);
  if (!read.entries.empty())
    chunk.stage = Comparing{channel_.send_digest(std::move(read.entries), std::nullopt, now, out),
                            std::move(read.records.bytes), std::move(read.ends)};
  else if (read.records.count > 0 || role_ == model::FillRole::none)
    chunk.stage = OutgoingBlock{std::move(read.records)};
}

SnapshotSender::Progress SnapshotSender::step(base::Instant now, Effects& out) {
  if (empty()) return Progress::none;
  Chunk& chunk = chunks_.front();
  if (auto* block = std::get_if<OutgoingBlock>(&chunk.stage); block != nullptr && channel_.may_send(*block, now)) {
    model::BulkBlock m;
    m.through_key = chunk.through_key;
    m.last = chunk.last;
    channel_.send(*block, std::move(m), now, out);
  }
  if (!std::holds_alternative<Done>(chunk.stage)) return Progress::none;
  const auto progress = chunk.last ? Progress::complete : Progress::chunk;
  copied_to_ = std::move(chunk.through_key);
  quota_.finish_batch(chunk.bytes);
  chunks_.erase(chunks_.begin());
  return progress;
}

// Reduces the chunk to the records that the target lacks.
ReplyOutcome SnapshotSender::on(const Digested& in) {
  const auto chunk =
      std::ranges::find_if(chunks_, [&](const Chunk& c) { return has_ticket<Comparing>(c.stage, in.ticket); });
  if (chunk == chunks_.end()) return std::nullopt;
  channel_.answered(in.now);
  if (!in.reply) return base::fail(in.reply.error());
  const auto& all = std::get<Comparing>(chunk->stage);
  const auto& lacking = in.reply->lacking;
  std::string records;
  for (size_t n = 0; n < lacking.size(); n++) {
    const size_t i = lacking[n];
    if (i >= all.ends.size() || (n > 0 && i <= lacking[n - 1]))
      return base::fail(base::Code::malformed, "digest reply has invalid index " + std::to_string(i));
    const size_t begin = i == 0 ? 0 : all.ends[i - 1];
    records.append(*all.records, begin, all.ends[i] - begin);
  }
  lacked_ = !lacking.empty();
  counters_.lacked += lacking.size();
  quota_.release(chunk->bytes - records.size());
  chunk->bytes = records.size();
  if (lacking.empty())
    chunk->stage = Done{};
  else
    chunk->stage =
        OutgoingBlock{{std::make_shared<const std::string>(std::move(records)), static_cast<uint32_t>(lacking.size())}};
  return base::ok();
}

ReplyOutcome SnapshotSender::on(const Confirmed& in) {
  if (empty() || !has_ticket<OutgoingBlock>(chunks_.front().stage, in.ticket)) return std::nullopt;
  Chunk& chunk = chunks_.front();
  auto status = channel_.on(in, std::get<OutgoingBlock>(chunk.stage));
  if (in.status) {
    quota_.release(std::exchange(chunk.bytes, 0));
    chunk.stage = Done{};
  }
  return status;
}

}  // namespace cantle::proto::mover

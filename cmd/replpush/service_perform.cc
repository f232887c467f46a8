// The service's hands: every effect of the mover, and its answer.
#include <utility>

#include "cmd/replpush/service.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/messages/repair_messages.h"
#include "lib/common/rpc/typed.h"
#include "lib/store/index/range_digest.h"
#include "lib/common/wire/codec.h"

namespace cantle::replpush {

using base::Level;

namespace {

constexpr int kRepairPages = 128;  // more than one chunk covers
constexpr base::Duration kShort = std::chrono::seconds(10);
constexpr base::Duration kLong = std::chrono::seconds(25);  // below what the mover waits

// The head of a byte string whose bytes are not here.
struct BytesBehind {
  size_t size = 0;
};
void put(wire::Writer& w, const BytesBehind& v) { w.bin_head(v.size); }

// BulkBlock without its records: they stand last, and are sent from where they lie.
struct BlockOut {
  model::Envelope envelope;
  model::BulkKind kind = model::BulkKind::log;
  uint32_t count = 0;
  uint64_t snapshot = 0;
  std::string through_key;
  bool last = false;
  std::optional<model::Delivered> delivered;
  BytesBehind records;
  CANTLE_FIELDS(envelope, kind, count, snapshot, through_key, last, delivered, records)
};

base::Status status_of(const base::Result<std::string_view>& r) {
  if (!r) return base::fail(r.error());
  return base::ok();
}

}  // namespace

// Effects are performed in order; what they bring about at once waits until they are through.
void Service::feed(mv::Input input) {
  inputs_.push_back(std::move(input));
  if (std::exchange(stepping_, true)) return;
  while (!inputs_.empty()) {
    mv::Input next = std::move(inputs_.front());
    inputs_.pop_front();
    auto effects = mover_.step(std::move(next));
    for (auto& effect : effects) std::visit([this](auto& e) { perform(e); }, effect);
  }
  stepping_ = false;
}

// --- Reading and keeping -------------------------------------------------------------------------------

void Service::feed_now(mv::Input input) {
  std::visit([this](auto& in) { in.now = loop_.now(); }, input);
  feed(std::move(input));
}

void Service::perform(mv::LoadMark& e) {
  source_.load_mark(std::move(e), [this](auto in) { feed_now(std::move(in)); });
}
void Service::perform(mv::RecordMark& e) { source_.record_mark(std::move(e)); }
void Service::perform(mv::ForgetMark& e) { source_.forget_mark(e.key); }
void Service::perform(mv::Measure& e) {
  measure_ = e.number;
  to_measure_.insert(e.partitions.begin(), e.partitions.end());
  moved();
}
void Service::perform(mv::RefreshView&) { refresh_view(); }

void Service::perform(mv::ReadLog& e) {
  source_.read_log(std::move(e), number_, [this](auto in) { feed_now(std::move(in)); });
}
void Service::perform(mv::OpenSnapshot& e) {
  source_.open_snapshot(std::move(e), [this](auto in) { feed_now(std::move(in)); });
}
void Service::perform(mv::ReadSnapshot& e) {
  source_.read_snapshot(e, [this, e](mv::SnapshotRead in) {
    if (!in.chunk && store::is_record_damage(in.chunk.error()))
      request_repair(e.partition, std::max(e.interval.begin, e.after_key), kRepairPages);
    feed_now(std::move(in));
  });
}
void Service::perform(mv::ReadProof& e) {
  source_.read_proof(e, [this, e](mv::ProofRead in) {
    if (!in.chunk && store::is_record_damage(in.chunk.error()))
      request_repair(e.partition, std::max(e.interval.begin, e.after_key), kRepairPages);
    feed_now(std::move(in));
  });
}

// partd does not know about damage that only this process has read. The failed read is retried as usual.
void Service::request_repair(const model::PartitionId& partition, const std::string& from, int pages) {
  partd_.call(kRpc.repair_check, wire::encode(model::RepairCheck{partition, from, model::RepairMode::repair}), kLong,
              [this, partition, pages](const auto& r) {
                const auto page = rpc::decode_message<model::RepairCheckReply>(r);
                if (page && pages > 1 && !page->resume.empty() && page->repaired + page->damaged == 0)
                  request_repair(partition, page->resume, pages - 1);
              });
}

// --- Sending -------------------------------------------------------------------------------------------

void Service::perform(mv::SendBegin& e) {
  mover_.set_window(e.to, targets_.window(e.to));
  targets_.call(e.to, kRpc.bulk_begin, wire::encode(e.message), kShort,
                [this, stream = e.stream, ticket = e.ticket](auto r) {
                  feed(mv::Began{loop_.now(), stream, ticket, rpc::decode_message<model::BulkBeginReply>(r)});
                });
}
void Service::perform(mv::SendBlock& e) {
  CRASH_POINT("replpush.before_block");
  const BlockOut out{std::move(e.message.envelope),    e.message.kind, e.message.count,     e.message.snapshot,
                     std::move(e.message.through_key), e.message.last, e.message.delivered, {e.records->size()}};
  const auto answered = [this, to = e.to, stream = e.stream,
                         ticket = e.ticket](const base::Result<std::string_view>& r) {
    CRASH_POINT("replpush.block_answered");
    mover_.set_window(to, targets_.window(to));
    auto reply = rpc::decode_message<model::BulkBlockReply>(r);
    mv::Confirmed in{loop_.now(), stream, ticket, base::ok()};
    if (reply)
      in.delivered = std::move(reply->delivered);
    else
      in.status = base::fail(std::move(reply).error());
    feed(std::move(in));
  };
  targets_.call(e.to, kRpc.bulk_block, wire::encode(out), kLong, answered, e.records);
}

// Consecutive entries go as range digests first; only those in ranges that differ are then sent one by one.
io::Task<model::DigestReply> Service::digest(model::ServerId to, model::Digest message, bool consecutive) {
  if (!consecutive || message.entries.size() < store::kRangeEntries)
    co_return co_await io::await_result<model::DigestReply>([&](auto done) {
      targets_.call(to, kRpc.digest, wire::encode(std::exchange(message, {})), kLong,
                    [done](const auto& r) { done(rpc::decode_message<model::DigestReply>(r)); });
    });
  model::Digest summary{message.envelope, {}, message.delivered, store::summarize(message.entries)};
  CO_TRY_ASSIGN(auto ranges, co_await digest(to, std::move(summary), false));
  const auto indexes = store::unmatched(message.entries.size(), ranges.equal);
  if (indexes.empty()) co_return ranges;
  model::Digest rest{message.envelope, {}, {}};
  for (const uint32_t i : indexes) rest.entries.push_back(std::move(message.entries[i]));
  CO_TRY_ASSIGN(auto reply, co_await digest(to, std::move(rest), false));
  for (uint32_t& i : reply.lacking) i = i < indexes.size() ? indexes[i] : UINT32_MAX;
  co_return reply;
}

void Service::perform(mv::SendDigest& e) {
  tasks_.run(digest(e.to, std::move(e.message), e.consecutive), [this, stream = e.stream, ticket = e.ticket](auto r) {
    feed(mv::Digested{loop_.now(), stream, ticket, std::move(r)});
  });
}
void Service::perform(mv::SendEnd& e) {
  CRASH_POINT("replpush.before_end");
  targets_.call(e.to, kRpc.bulk_end, wire::encode(e.message), kShort,
                [this, stream = e.stream, ticket = e.ticket](auto r) {
                  const auto reply = rpc::decode_message<model::BulkEndReply>(r);
                  feed(mv::EndTold{loop_.now(), stream, ticket, status_of(r), reply && reply->caught_up});
                });
}
void Service::perform(mv::AskProof& e) {
  tasks_.run(digest(e.to, std::move(e.message), true), [this, own = e.own, ticket = e.ticket](auto r) {
    feed(mv::Proved{loop_.now(), own, ticket, std::move(r)});
  });
}
void Service::perform(mv::Drop& e) {
  CRASH_POINT("replpush.before_drop");
  model::DropRequest m;
  m.table = e.table;
  m.table_uuid = e.table_uuid;
  m.partition = e.partition;
  m.assignment = e.own;
  m.txnseq = e.txnseq;
  m.proved_to = e.end;
  partd_.call(kRpc.drop, wire::encode(m), kLong, [this, own = e.own, ticket = e.ticket](auto r) {
    feed(mv::Dropped{loop_.now(), own, ticket, status_of(r)});
  });
}

void Service::perform(mv::Note& e) {
  base::log(e.warn ? Level::warn : Level::notice, e.event,
            {{"partition", e.partition}, {"to", e.server}, {"text", e.text}});
}

}  // namespace cantle::replpush

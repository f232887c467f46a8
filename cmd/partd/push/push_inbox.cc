#include "cmd/partd/push/push_inbox.h"

#include "cmd/partd/engine/log/appender.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/base/testing.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

namespace {

constexpr size_t kWaitingBlockBytesMax = size_t{24} << 20;
constexpr base::Duration kRoomWait = std::chrono::milliseconds(500);
constexpr base::Duration kRoomLook = std::chrono::milliseconds(3);

}  // namespace

push::CallId PushInbox::add(Call call) {
  calls_.emplace(++last_id_, std::move(call));
  return last_id_;
}

// A mover's block can wait for a while, and would come again: the store's pace is the mover's.
void PushInbox::perform(push::AppendReceived& e) {
  const auto& call = calls_.at(e.call);
  const size_t bytes = call.records.size();
  const bool may_wait = call.kind == Call::Kind::bulk && waiting_block_bytes_ + bytes <= kWaitingBlockBytesMax;
  if (!may_wait || (waiting_blocks_.empty() && engine_.appender().has_room(bytes)))
    return append_received(e.call, e.log);
  waiting_blocks_.push_back({e.call, e.log, loop_.now() + kRoomWait, bytes});
  waiting_block_bytes_ += bytes;
  if (!room_timer_.active()) room_timer_.start(kRoomLook, kRoomLook);
}

void PushInbox::append_waiting() {
  const auto now = loop_.now();
  while (!waiting_blocks_.empty()) {
    const auto next = waiting_blocks_.front();
    if (now < next.until && !engine_.appender().has_room(next.bytes)) return;
    waiting_blocks_.pop_front();
    waiting_block_bytes_ -= next.bytes;
    append_received(next.call, next.log);
  }
  room_timer_.stop();
}

void PushInbox::append_received(push::CallId id, const model::PartitionId& log) {
  auto& call = calls_.at(id);
  auto point = std::make_shared<model::LogPoint>();
  const auto done = [this, id, point](base::Result<model::Lsn> durable) {
    CRASH_POINT("partd.received");
    if (durable)
      input_(push::ReceivedAppended{id, *point});
    else
      input_(push::ReceivedAppended{id, base::fail(later(durable.error()))});
  };
  auto lsn = engine_.appender().append(log, std::exchange(call.records, {}), done);
  if (!lsn) return input_(push::ReceivedAppended{id, base::fail(std::move(lsn).error())});
  *point = *engine_.replicas().log_end(log);
}

void PushInbox::perform(push::Answer& e) {
  auto node = calls_.extract(e.call);
  if (node.empty()) return;
  auto& call = node.mapped();
  if (!e.result) return call.responder.fail(e.result.error());
  switch (call.kind) {
    case Call::Kind::write: return call.responder.ok(wire::encode(model::PushWriteReply{*e.result, loop_.wall_ms()}));
    case Call::Kind::bulk: return call.responder.ok(bulk_reply(call.log, *e.result));
    case Call::Kind::drop: return call.responder.ok(wire::encode(model::DropReply{e.result->value == 1}));
  }
}

std::string PushInbox::bulk_reply(const model::PartitionId& log, model::Lsn lsn) const {
  return wire::encode(model::BulkBlockReply{lsn, machine_.delivered(log)});
}

}  // namespace cantle::partd

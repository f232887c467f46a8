#include "cmd/partd/quorum/pipes.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "cmd/partd/wire/pipe_block.h"
#include "lib/common/base/testing.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/block.h"

namespace cantle::partd::quorum {

namespace {
constexpr size_t kBlockEntryOverhead = 256;  // approximate
}  // namespace

void Pipes::add_handlers(rpc::Server& server) {
  transport_.serve(server, kRpc.pipe_open, [this](Replica& r, const auto& message, rpc::Responder responder) {
    opens_.emplace(++last_id_, std::move(responder));
    replicas_.run(r, [&](Out& out) { r.machine->open(loop_.now(), last_id_, message, out); });
  });
  transport_.serve(server, kRpc.pipe_cut, [this](Replica& r, const auto& message, rpc::Responder responder) {
    opens_.emplace(++last_id_, std::move(responder));
    replicas_.run(r, [&](Out& out) { r.machine->cut(loop_.now(), last_id_, message, out); });
  });
  server.handle_notify(kRpc.pipe_block, [this](const rpc::Call& call) { serve_block(call); });
  server.handle_notify(kRpc.pipe_part, [this](const rpc::Call& call) { serve_part(call); });
  server.handle_notify(kRpc.pipe_batch, [this](const rpc::Call& call) { serve_batch(call); });
  transport_.serve(server, kRpc.pipe_commit, std::bind_front(&Pipes::serve_commit, this));
  transport_.serve(server, kRpc.pipe_ack, std::bind_front(&Pipes::serve_ack, this));
}

template <class Message>
void Pipes::call_pipe(Replica& r, std::string_view method, const model::Hop& to, model::Epoch epoch,
                      uint64_t generation, const Message& message, const std::function<void()>& answered) {
  const auto& delays = transport_.links().delays();
  const auto timeout = proto::quorum::kOpenTimeout + delays.sync_allowance(loop_.now(), to.server) +
                       std::min(delays.link_allowance(loop_.now(), to.server), proto::quorum::kDeadlineMost);
  const auto done = [this, id = r.assignment, to, epoch, generation, answered](const auto& reply) {
    replicas_.run(id, [&](Replica& at_leader, Out& out) {
      at_leader.machine->opened(loop_.now(), to, epoch, generation, reply, out);
    });
    answered();
  };
  outbox_.send_now(to.server);
  transport_.call<model::PipeOpenReply>(to.server, method, message, timeout, done, Transport::stream_of(message));
}

void Pipes::perform(Replica& r, proto::quorum::SendOpen& e) {
  const auto server = e.to.server;
  opening_[server].waiting.emplace_back(r.assignment, std::move(e));
  open_pipes(server);
}

// Who comes to lead thousands at once opens so many at a time: beacons and requests are answered between them, and none
// waits so long that it is given up.
void Pipes::open_pipes(const model::ServerId& server) {
  auto& opening = opening_[server];
  while (!opening.waiting.empty() && opening.out < kOpensMost) {
    const auto [id, e] = std::move(opening.waiting.front());
    opening.waiting.pop_front();
    auto* r = replicas_.find(id);
    if (r == nullptr || r->machine->election().leads() != e.epoch) continue;
    ++opening.out;
    call_pipe(*r, kRpc.pipe_open, e.to, e.epoch, e.generation,
              model::PipeOpen{transport_.envelope(*r, e.to.assignment), e.epoch, e.generation, e.commit},
              [this, server] {
                --opening_[server].out;
                open_pipes(server);
              });
  }
}

void Pipes::perform(Replica& r, proto::quorum::SendCut& e) {
  call_pipe(r, kRpc.pipe_cut, e.to, e.epoch, e.generation,
            model::PipeCut{transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.end, e.keep}, [] {});
}

bool Pipes::batch_block(const Replica& r, const proto::quorum::SendBlock& e, const Built& block) {
  auto* batch = outbox_.batch_for(e.to.server, kBlockEntryOverhead + block.payload.size(),
                                  Transport::stream_of(r.partition, e.epoch));
  if (batch == nullptr) return false;
  batch->add_block(transport_.head(r, e.to.assignment, e.epoch, e.generation, e.commit), transport_.self(), e.route,
                   e.urgent, block.header, block.payload);
  return true;
}

void Pipes::perform(Replica& r, proto::quorum::SendBlock& e) {
  const auto& block = log_.kept(r, e.last);
  CRASH_POINT("partd.before_pipe");
  const bool in_one_piece = e.part_bytes == 0 || block.payload.size() <= 2 * e.part_bytes;
  if (in_one_piece && batch_block(r, e, block)) return;
  outbox_.send_now(e.to.server);
  model::PipeBlock message{
      transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.commit, std::move(e.route), e.urgent, ""};
  if (in_one_piece) return transport_.send_block(e.to.server, message, block.header, block.payload);
  model::PipePart part{std::move(message), 0, {}};
  part.message.block.resize(wire::kBlockHeaderSize);
  wire::encode_header(block.header, part.message.block.data());
  for (; part.offset < block.payload.size(); part.offset += e.part_bytes) {
    part.bytes = std::string_view(block.payload).substr(part.offset, e.part_bytes);
    transport_.notify(e.to.server, kRpc.pipe_part, part, Transport::stream_of(part.message));
  }
}

void Pipes::perform(Replica& r, proto::quorum::SendCommit& e) {
  if (!e.if_idle_at) return send_notice(r, e);
  if (notices_.empty()) notice_timer_.start(proto::quorum::kNoticeAfter);
  notices_.push_back({loop_.now() + proto::quorum::kNoticeAfter, r.handle, std::move(e)});
}

// Also runs before each flush. On a busy server the notices therefore join other batches, and the timer rarely fires.
void Pipes::send_due_notices() {
  if (notices_.empty()) return;
  const auto now = loop_.now();
  if (now < notices_.front().due && notice_timer_.active()) return;
  for (; !notices_.empty() && notices_.front().due <= now; notices_.pop_front()) {
    const auto& e = notices_.front().commit;
    const auto* r = replicas_.find(notices_.front().leader);
    if (r != nullptr && r->machine->log().end().lsn == e.if_idle_at && r->machine->log().commit() == e.commit)
      send_notice(*r, e);
  }
  if (notices_.empty()) return notice_timer_.stop();
  notice_timer_.start(notices_.front().due - now + proto::quorum::kNoticeAfter);
}

void Pipes::send_notice(const Replica& r, const proto::quorum::SendCommit& e) {
  if (auto* batch = outbox_.batch_for(e.to.server, 0, Transport::stream_of(r.partition, e.epoch)))
    return batch->add_commit(transport_.head(r, e.to.assignment, e.epoch, e.generation, e.commit), transport_.self(),
                             e.agreed, e.quiet);
  const model::PipeCommit message{
      transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.commit, e.agreed, e.quiet};
  transport_.notify(e.to.server, kRpc.pipe_commit, message, Transport::stream_of(message));
}

void Pipes::serve_batch(const rpc::Call& call) {
  wire::PipeBatchReader reader(call.params);
  wire::PipeBatchEntry entry;
  serving_batch_ = true;
  for (auto kind = reader.next(entry); kind != wire::PipeEntry::none; kind = reader.next(entry)) {
    if (const auto* next = replicas_.find(reader.peek_receiver())) next->prefetch();
    if (kind == wire::PipeEntry::ack) {
      if (auto* r = transport_.admit(entry.ack.envelope, nullptr)) serve_ack(*r, entry.ack);
    } else if (kind == wire::PipeEntry::commit) {
      if (auto* r = transport_.admit(entry.commit.envelope, nullptr)) serve_commit(*r, entry.commit);
    } else {
      auto* r = transport_.admit(entry.block.envelope, nullptr);
      if (r != nullptr && entry.header.partition == r->partition)
        deliver(*r, {std::move(entry.block), entry.header, std::string(entry.payload)});
    }
  }
  serving_batch_ = false;
}

void Pipes::serve_commit(Replica& r, const model::PipeCommit& message) {
  replicas_.run(r, [&](Out& out) { r.machine->commit(loop_.now(), message, out); });
}

void Pipes::serve_ack(Replica& r, const model::PipeAck& message) {
  replicas_.run(r, [&](Out& out) { r.machine->ack(loop_.now(), message, out); });
}

// What is malformed is dropped: the leader hears no acknowledgement, and takes this replica out.
void Pipes::serve_block(const rpc::Call& call) {
  auto in = wire::decode_pipe_block(call.params);
  if (!in) return;
  auto* r = transport_.admit(in->message.envelope, nullptr);
  if (r == nullptr || in->header.partition != r->partition) return;
  deliver(*r, {std::move(in->message), in->header, std::string(in->payload)});
}

// Passing a part on needs no check of the epoch or the payload: every replica checks the complete block itself.
void Pipes::serve_part(const rpc::Call& call) {
  auto part = wire::decode<model::PipePart>(call.params);
  if (!part) return;
  auto& message = part->message;
  const auto header = wire::decode_header(message.block);
  auto* r = transport_.admit(message.envelope, nullptr);
  if (r == nullptr || !header || !model::is_log_block(header->kind) || header->partition != r->partition) return;
  if (const auto route = std::exchange(message.route, {}); !route.empty()) {
    reports_.working_for(message.envelope.from);
    auto onward = *part;
    onward.message.envelope.to_assignment = route.front().assignment;
    onward.message.route.assign(route.begin() + 1, route.end());
    if (onward.message.urgent > 0) onward.message.urgent--;
    outbox_.send_now(route.front().server);
    transport_.notify(route.front().server, kRpc.pipe_part, onward, Transport::stream_of(message));
  }
  auto payload = assembler_.add(loop_.now(), r->assignment, *header, part->offset, part->bytes);
  if (!payload) return;
  message.block.clear();
  deliver(*r, {std::move(message), *header, std::move(*payload)});
}

void Pipes::deliver(Replica& r, Block&& block) {
  reports_.working_for(block.message.envelope.from);
  const auto held = log_.receive(std::move(block));
  replicas_.run(r, [&](Out& out) {
    r.machine->block(loop_.now(), held.call, held.header, log_.received(held.call).message, out, held.attempt);
  });
}

void Pipes::perform(Replica&, proto::quorum::AnswerOpen& e) {
  auto node = opens_.extract(e.call);
  if (node.empty()) return;
  if (e.reply)
    node.mapped().ok(wire::encode(*e.reply));
  else
    node.mapped().fail(e.reply.error());
}

void Pipes::perform(Replica& r, proto::quorum::SendAck& e) {
  CRASH_POINT("partd.before_ack");
  const bool positive = e.refused.value == 0 && !e.gap && e.error.empty();
  if (auto* batch = positive ? outbox_.batch_for(e.to.server, 0, {}) : nullptr)
    return batch->add_ack(transport_.head(r, e.to.assignment, e.epoch, e.generation, e.commit), transport_.self(),
                          e.durable);
  outbox_.send_now(e.to.server);
  transport_.notify(e.to.server, kRpc.pipe_ack,
                    model::PipeAck{transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.refused, e.gap,
                                   std::move(e.error), e.durable, e.commit});
}

void Pipes::perform(Replica& r, proto::quorum::Forward& e) {
  const auto& block = log_.received(e.call);
  if (serving_batch_) {
    const auto& m = block.message;
    if (auto* batch =
            outbox_.batch_for(e.to.server, kBlockEntryOverhead + block.payload.size(), Transport::stream_of(m)))
      return batch->add_block({r.table, r.partition, m.envelope.from_assignment, e.to.assignment,
                               m.envelope.incarnation, m.epoch, m.generation, m.commit},
                              m.envelope.from, e.route, e.urgent, block.header, block.payload);
  }
  outbox_.send_now(e.to.server);
  auto message = block.message;
  message.envelope.table = r.name;
  message.route = std::move(e.route);
  message.urgent = e.urgent;
  message.envelope.to_assignment = e.to.assignment;
  transport_.send_block(e.to.server, message, block.header, block.payload);
}

}  // namespace cantle::partd::quorum

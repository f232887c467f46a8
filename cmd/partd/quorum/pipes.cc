#include "cmd/partd/quorum/pipes.h"

#include <algorithm>

#include "lib/base/testing.h"
#include "lib/wire/block.h"
#include "lib/wire/pipe_block.h"

namespace cantle::partd::quorum {

void Pipes::add_handlers(rpc::Server& server) {
  transport_.handle<model::PipeOpen>(
      server, "pipe.open", [this](Replica& r, const auto& message, rpc::Responder responder) {
        opens_.emplace(++last_id_, std::move(responder));
        replicas_.run(r, [&](Out& out) { r.machine->open(loop_.now(), last_id_, message, out); });
      });
  transport_.handle<model::PipeCut>(
      server, "pipe.cut", [this](Replica& r, const auto& message, rpc::Responder responder) {
        opens_.emplace(++last_id_, std::move(responder));
        replicas_.run(r, [&](Out& out) { r.machine->cut(loop_.now(), last_id_, message, out); });
      });
  server.handle_notify("pipe.block", [this](const rpc::Call& call) { serve_block(call); });
  server.handle_notify("pipe.part", [this](const rpc::Call& call) { serve_part(call); });
  transport_.handle_notify<model::PipeCommit>(server, "pipe.commit", [this](Replica& r, const auto& message) {
    replicas_.run(r, [&](Out& out) { r.machine->commit(loop_.now(), message, out); });
  });
  transport_.handle_notify<model::PipeAck>(server, "pipe.ack", [this](Replica& r, const auto& message) {
    replicas_.run(r, [&](Out& out) { r.machine->ack(loop_.now(), message, out); });
  });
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
    call_pipe(*r, "pipe.open", e.to, e.epoch, e.generation,
              model::PipeOpen{transport_.envelope(*r, e.to.assignment), e.epoch, e.generation, e.commit},
              [this, server] {
                --opening_[server].out;
                open_pipes(server);
              });
  }
}

void Pipes::perform(Replica& r, proto::quorum::SendCut& e) {
  call_pipe(r, "pipe.cut", e.to, e.epoch, e.generation,
            model::PipeCut{transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.end, e.keep}, [] {});
}

void Pipes::perform(Replica& r, proto::quorum::SendBlock& e) {
  const auto& block = log_.kept(r, e.last);
  CRASH_POINT("partd.before_pipe");
  model::PipeBlock message{
      transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.commit, std::move(e.route), e.urgent, ""};
  if (e.part_bytes == 0 || block.payload.size() <= 2 * e.part_bytes)
    return transport_.send_block(e.to.server, message, block.header, block.payload);
  model::PipePart part{std::move(message), 0, {}};
  part.message.block.resize(wire::kBlockHeaderSize);
  wire::encode_header(block.header, part.message.block.data());
  for (; part.offset < block.payload.size(); part.offset += e.part_bytes) {
    part.bytes = std::string_view(block.payload).substr(part.offset, e.part_bytes);
    transport_.notify(e.to.server, "pipe.part", part, Transport::stream_of(part.message));
  }
}

void Pipes::perform(Replica& r, proto::quorum::SendCommit& e) {
  const model::PipeCommit message{
      transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.commit, e.agreed, e.quiet};
  transport_.notify(e.to.server, "pipe.commit", message, Transport::stream_of(message));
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
    transport_.notify(route.front().server, "pipe.part", onward, Transport::stream_of(message));
  }
  auto payload = assembler_.add(loop_.now(), r->assignment, *header, part->offset, part->bytes);
  if (!payload) return;
  message.block.clear();
  deliver(*r, {std::move(message), *header, std::move(*payload)});
}

void Pipes::deliver(Replica& r, Block block) {
  reports_.working_for(block.message.envelope.from);
  const auto held = log_.receive(std::move(block));
  replicas_.run(r, [&](Out& out) {
    r.machine->block(loop_.now(), held.call, held.header, log_.received(held.call).message, out, held.attempt);
  });
}

void Pipes::perform(Replica&, proto::quorum::AnswerOpen& e) {
  auto node = opens_.extract(e.call);
  if (node.empty()) return;
  if (e.reply) e.reply->parts = true;
  if (e.reply)
    node.mapped().ok(wire::encode(*e.reply));
  else
    node.mapped().fail(e.reply.error());
}

void Pipes::perform(Replica& r, proto::quorum::SendAck& e) {
  CRASH_POINT("partd.before_ack");
  transport_.notify(e.to.server, "pipe.ack",
                    model::PipeAck{transport_.envelope(r, e.to.assignment), e.epoch, e.generation, e.refused, e.gap,
                                   std::move(e.error), e.durable, e.commit});
}

void Pipes::perform(Replica&, proto::quorum::Forward& e) {
  const auto& block = log_.received(e.call);
  auto message = block.message;
  message.route = std::move(e.route);
  message.urgent = e.urgent;
  message.envelope.to_assignment = e.to.assignment;
  transport_.send_block(e.to.server, message, block.header, block.payload);
}

}  // namespace cantle::partd::quorum

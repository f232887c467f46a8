#include "cmd/partd/quorum/old_blocks.h"

#include <algorithm>
#include <string>
#include <vector>

#include "lib/wire/pipe_block.h"

namespace cantle::partd::quorum {

using base::Code;

void OldBlocks::send(const Replica& r, proto::quorum::SendOld e) {
  own_.emplace_back(r.assignment, std::move(e));
  dispatch();
}

void OldBlocks::relay(const model::PipeRelay& message, const rpc::Responder& responder) {
  if (relays_.size() >= kRelaysWaitingMax)
    return responder.fail({Code::overloaded, "too many relay requests are waiting (limit " +
                                                 std::to_string(kRelaysWaitingMax) + "); retry later"});
  relays_.push_back({message, responder, loop_.now() + kRelayWait});
  dispatch();
}

// Relays go first because their leaders are waiting with a timeout.
void OldBlocks::dispatch() {
  std::erase_if(relays_, [this](const Relay& waiting) { return begin(waiting); });
  for (auto it = own_.begin(); it != own_.end() && reading_ < kOldReadsMax;)
    it = begin(it->first, it->second) ? own_.erase(it) : std::next(it);
  if ((!own_.empty() || !relays_.empty()) && reading_ < kOldReadsMax) timer_.start(kOldLook);
}

bool OldBlocks::can_read_for(const model::ServerId& to) const {
  return reading_ < kOldReadsMax && transport_.unsent(to) < kOldUnsentMax;
}

bool OldBlocks::begin(const model::AssignmentId& id, const proto::quorum::SendOld& e) {
  const auto* r = replicas_.find(id);
  if (r == nullptr || r->machine->election().leads() != e.epoch) return true;
  if (e.source ? asked_[e.source->server] >= kOldReadsMax : !can_read_for(e.to.server)) return false;
  const auto grant = throttle_.take(r->table, rate_(*r, e.to.assignment), e.bytes, loop_.now());
  if (!grant) return false;
  const auto done = [this, id, e, granted = *grant](base::Result<model::PipeRelayReply> reply) {
    if (e.source) asked_[e.source->server]--;
    throttle_.settle(granted, reply ? reply->bytes : 0);
    const auto sent = std::move(reply).map([](model::PipeRelayReply&& ok) { return std::move(ok.ends); });
    replicas_.run(id, [&](Replica& leader, Out& out) {
      leader.machine->old_sent(loop_.now(), e.to, e.epoch, e.generation, sent, out);
    });
    dispatch();
  };
  const model::PipeRelay what{transport_.envelope(*r, e.source.value_or(e.to).assignment),
                              e.epoch,
                              e.generation,
                              e.commit,
                              e.to,
                              e.from,
                              e.source ? e.through : model::Lsn{UINT64_MAX},
                              grant->bytes};
  if (e.source) {
    asked_[e.source->server]++;
    transport_.call<model::PipeRelayReply>(e.source->server, "pipe.relay", what, kRelayTimeout, done);
  } else {
    read(id, what, e.unchecked, done);
  }
  return true;
}

bool OldBlocks::begin(const Relay& waiting) {
  const auto& to = waiting.message.to.server;
  const auto& responder = waiting.responder;
  const auto* r = transport_.admit(waiting.message.envelope, &responder);
  if (r == nullptr) return true;
  const auto last = r->machine->may_relay(waiting.message);
  if (!last) {
    responder.fail(last.error());
    return true;
  }
  if (!transport_.connected(to) || !can_read_for(to)) {
    if (loop_.now() < waiting.deadline) return false;
    responder.fail({Code::unavailable, "the connection to " + to.name + " is down or busy"});
    return true;
  }
  auto what = waiting.message;
  what.through = *last;
  what.bytes = std::clamp<uint64_t>(what.bytes, 1, proto::quorum::kOldBytes);
  read(r->assignment, what, true, [this, responder](const base::Result<model::PipeRelayReply>& reply) {
    reply ? responder.ok(wire::encode(*reply)) : responder.fail(reply.error());
    dispatch();
  });
  return true;
}

// A read thread encodes the messages.
void OldBlocks::read(const model::AssignmentId& id, const model::PipeRelay& what, bool unchecked, Sent done) {
  struct Message {
    std::string bytes;
    io::FileRange payload{};  // if not in `bytes`
  };
  struct Part {
    model::PipeBlock message;
    std::vector<Message> blocks;
    model::PipeRelayReply reply;
    void add(const model::BlockHeader& header, Message block) {
      reply.ends.push_back(point_of(header));
      reply.bytes += block.bytes.size() + block.payload.size;
      blocks.push_back(std::move(block));
    }
  };
  const auto part = std::make_shared<Part>();
  part->message = {what.envelope, what.epoch, what.generation, what.commit, {}, 1, ""};
  part->message.envelope.to_assignment = what.to.assignment;
  const auto see = [part, through = what.through](const model::BlockHeader& h, std::string_view bytes) {
    if (h.last() > through) return;
    part->add(h, {wire::encode_pipe_block(part->message, bytes)});
  };
  store::Engine::LocateBlock locate;
  if (unchecked && transport_.sends_files(what.to.server))
    locate = [part, through = what.through](const model::BlockHeader& h, const std::shared_ptr<store::File>& file,
                                            uint64_t offset) {
      if (h.last() > through) return;
      part->add(h, {wire::encode_pipe_block_head(part->message, h),
                    {file, file->prepare_send(offset, h.length), offset, h.length}});
    };
  const auto send_all =
      lifetime_.guard([this, id, to = what.to.server, part, done = std::move(done)](const base::Status& status) {
        reading_--;
        if (!status) return done(base::fail(status.error()));
        if (replicas_.find(id) == nullptr) return done(base::fail(Code::unavailable, "the replica was removed"));
        for (auto& block : part->blocks) {
          if (block.payload.size == 0)
            transport_.send_block(to, block.bytes);
          else
            transport_.send_block(to, block.bytes, std::move(block.payload));
        }
        done(std::move(part->reply));
      });
  reading_++;
  engine_.stream_log(what.envelope.partition, what.from, what.bytes, see, std::move(locate), send_all);
}

}  // namespace cantle::partd::quorum

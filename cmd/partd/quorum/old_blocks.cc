#include "cmd/partd/quorum/old_blocks.h"

#include <algorithm>
#include <string>
#include <vector>

#include "cmd/partd/wire/pipe_block.h"
#include "lib/common/model/messages/methods.h"

namespace cantle::partd::quorum {

using base::Code;

namespace {
constexpr base::Duration kCatchUpRest = std::chrono::milliseconds(50);  // after the budget was used up
}  // namespace

void OldBlocks::send(const Replica& r, proto::quorum::SendOld e) {
  own_.push_back({r.assignment, std::move(e)});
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
  const auto now = loop_.now();
  const bool undelivered = track_delivery();
  std::erase_if(relays_, [this](const Relay& waiting) { return begin(waiting); });
  for (auto it = own_.begin(); it != own_.end() && reading_ < kOldReadsMax;)
    it = now >= it->retry_at && begin(*it) ? own_.erase(it) : std::next(it);
  if ((undelivered || !own_.empty() || !relays_.empty()) && reading_ < kOldReadsMax) timer_.start(kOldLook);
}

bool OldBlocks::track_delivery() {
  const auto now = loop_.now();
  std::erase_if(targets_, [&](const auto& entry) {
    return entry.second.transfer.messages() == 0 && now - entry.second.used > base::kStallTimeout;
  });
  bool undelivered = false;
  for (auto& [server, target] : targets_) {
    if (target.parts.empty()) continue;
    target.used = now;
    const auto position = transport_.links().large_lane(server)->delivered();
    for (; !target.parts.empty() && target.parts.front().first <= position; target.parts.pop_front())
      target.transfer.delivered(now, target.parts.front().second);
    undelivered = undelivered || !target.parts.empty();
  }
  return undelivered;
}

bool OldBlocks::can_read_for(const model::ServerId& to) const {
  const auto target = targets_.find(to);
  return reading_ < kOldReadsMax && (target == targets_.end() || target->second.transfer.has_room());
}

bool OldBlocks::begin(Own& waiting) {
  const auto& id = waiting.leader;
  const auto& e = waiting.part;
  const auto* r = replicas_.find(id);
  if (r == nullptr || r->machine->election().leads() != e.epoch) return true;
  if (e.source ? asked_[e.source->server] >= kOldReadsMax : !can_read_for(e.to.server)) return false;
  // All tables share the budget for lagging voters.
  const auto move_rate = rate_(*r, e.to.assignment);
  const auto grant = move_rate != 0
                         ? throttle_.take(r->table, move_rate, e.bytes, loop_.now())
                         : throttle_.take({}, r->machine->catch_up_rate(loop_.now(), e.to), e.bytes, loop_.now());
  if (!grant && move_rate == 0) waiting.retry_at = loop_.now() + kCatchUpRest;
  if (!grant) return false;
  const auto done = [this, id, e, granted = *grant](base::Result<model::PipeRelayReply> reply) {
    if (e.source) asked_[e.source->server]--;
    throttle_.settle(granted, reply ? reply->bytes : 0);
    const auto sent = std::move(reply).transform([](model::PipeRelayReply&& ok) { return std::move(ok.ends); });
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
    const auto timeout = kRelayTimeout + transport_.links().delays().link_allowance(loop_.now(), e.to.server);
    transport_.call(e.source->server, kRpc.pipe_relay, what, timeout, done);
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
  reports_.working_for(waiting.message.envelope.from);
  if (const bool up = transport_.links().up(to); !up || !can_read_for(to)) {
    const bool moving = up && transport_.links().delays().congested(loop_.now(), to);
    if (loop_.now() < waiting.deadline || moving) return false;
    responder.fail({Code::unavailable, "the connection to " + to.name + " is down or busy"});
    return true;
  }
  auto what = waiting.message;
  what.through = *last;
  what.bytes = std::clamp<uint64_t>(what.bytes, 1, proto::quorum::kOldBytes);
  read(r->assignment, what, true,
       [this, responder, leader = what.envelope.from](const base::Result<model::PipeRelayReply>& reply) {
         reports_.working_for(leader);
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
  store::LogReader::LocateBlock locate;
  if (const auto* lane = transport_.links().large_lane(what.to.server);
      unchecked && lane != nullptr && lane->sends_files())
    locate = [part, through = what.through](const model::BlockHeader& h, const std::shared_ptr<store::File>& file,
                                            uint64_t offset) {
      if (h.last() > through) return;
      part->add(h, {wire::encode_pipe_block_head(part->message, h),
                    {file, file->prepare_send(offset, h.length), offset, h.length}});
    };
  auto& transfer = targets_[what.to.server].transfer;
  const auto reserved = transfer.sent(loop_.now(), transfer.chunk(what.bytes));
  const auto send_all = lifetime_.guard(
      [this, id, to = what.to.server, part, reserved, done = std::move(done)](const base::Status& status) {
        reading_--;
        auto& target = targets_.at(to);
        target.transfer.cancel(reserved);
        if (!status) return done(base::fail(status.error()));
        if (replicas_.find(id) == nullptr) return done(base::fail(Code::unavailable, "the replica was removed"));
        auto& links = transport_.links();
        const LinkStream stream{Transport::stream_of(part->message).id, true};
        for (auto& block : part->blocks) {
          if (block.payload.size == 0)
            links.notify(to, kRpc.pipe_block, block.bytes, stream);
          else
            links.notify(to, kRpc.pipe_block, block.bytes, std::move(block.payload), stream);
        }
        if (const auto* lane = links.large_lane(to); lane != nullptr && !part->blocks.empty())
          target.parts.emplace_back(lane->written(), target.transfer.sent(loop_.now(), part->reply.bytes));
        done(std::move(part->reply));
      });
  reading_++;
  log_reader_.stream_log(what.envelope.partition, what.from, reserved.bytes, see, std::move(locate), send_all);
}

}  // namespace cantle::partd::quorum

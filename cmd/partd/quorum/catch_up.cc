#include "cmd/partd/quorum/catch_up.h"

#include <algorithm>
#include <functional>

#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/snapshot_installer.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/common/base/log.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/block.h"

namespace cantle::partd::quorum {

using base::Code;

namespace {
std::vector<model::LogBlock> encoded(std::vector<model::Block> blocks) {
  std::vector<model::LogBlock> all;
  for (auto& b : blocks) {
    auto& one = all.emplace_back();
    one.header.resize(wire::kBlockHeaderSize);
    wire::encode_header(b.header, one.header.data());
    one.payload = std::move(b.payload);
  }
  return all;
}
}  // namespace

void CatchUp::add_handlers(rpc::Server& server) {
  transport_.serve(server, kRpc.quorum_outside, [this](Replica& r, const auto& message) {
    replicas_.run(r, [&](Out& out) { r.machine->outside(loop_.now(), message, out); });
  });
  transport_.serve(server, kRpc.quorum_retain,
                   [this](Replica& r, const auto& message) { engine_.retain_log(r.partition, message.snapshot); });
  transport_.serve(server, kRpc.pipe_relay, [this](Replica&, const auto& message, const rpc::Responder& responder) {
    old_.relay(message, responder);
  });
  transport_.serve(server, kRpc.quorum_snapshot, std::bind_front(&CatchUp::serve_snapshot, this));
  transport_.serve(server, kRpc.quorum_blocks, std::bind_front(&CatchUp::serve_blocks, this));
  transport_.serve(server, kRpc.quorum_lend, std::bind_front(&CatchUp::serve_lend, this));
}

void CatchUp::perform(Replica& r, proto::quorum::FindPoint& e) {
  base::Result<model::LogPoint> found = base::fail(Code::unavailable, "the log position is not known yet");
  if (const auto point = engine_.log_reader().point_at(r.partition, e.lsn))
    found = *point;
  else if (const auto blocks = engine_.log_reader().read_log(r.partition, e.lsn, 1); !blocks)
    found = base::fail(blocks.error());
  replicas_.run(r, [&](Out& out) { r.machine->point_found(loop_.now(), e.peer, e.epoch, e.generation, found, out); });
}

void CatchUp::perform(Replica& r, proto::quorum::SendOld& e) { old_.send(r, std::move(e)); }

// Only the target of a move is throttled. A voter that catches up may be needed for the majority.
uint64_t CatchUp::copy_rate(const Replica& r, const model::AssignmentId& to) const {
  const auto map = tables_.installed(r.name);
  const auto* p = map ? map->partitions.get(r.region) : nullptr;
  const auto* a = p != nullptr ? model::find_assignment(*p, to) : nullptr;
  return a != nullptr && !model::answers_reads(a->state) ? model::number_option(*map, "move_rate") : 0;
}

// --- a snapshot in the place of the own copy ---------------------------------------------------------

void CatchUp::perform(Replica& r, proto::quorum::SendOutside& e) {
  transport_.notify(e.to.server, kRpc.quorum_outside,
                    model::QuorumOutside{transport_.envelope(r, e.to.assignment), e.epoch, std::move(e.sources)});
}

// Whoever has the copy may give it: there is nothing in it but what is committed.
void CatchUp::serve_snapshot(const Replica& r, const model::QuorumSnapshot& message, const rpc::Responder& responder) {
  if (message.place.snapshot == 0)
    base::log(base::Level::notice, "snapshot",
              {{"partition", to_string(r.partition)}, {"for", message.envelope.from.name}});
  snapshots_.add(message, copy_rate(r, message.envelope.from_assignment), responder);
}

void CatchUp::perform(Replica& r, proto::quorum::PullSnapshot& e) {
  const auto told = [this, id = r.assignment, number = e.number,
                     leader = e.leader](const base::Result<model::SnapshotPlace>& place) {
    replicas_.run(id, [&](Replica& to, Out& out) {
      if (place && leader)
        transport_.notify(leader->server, kRpc.quorum_retain,
                          model::QuorumRetain{transport_.envelope(to, leader->assignment), place->snapshot});
      to.machine->snapshot_pulled(loop_.now(), number, place, out);
    });
  };
  const model::QuorumSnapshot ask{transport_.envelope(r, e.from.assignment), e.place,
                                  std::min<uint32_t>(model::kSnapshotPartBytes, transfer_bytes_)};
  pulls_.pull(e.from.server, ask, [this, partition = r.partition, told](base::Result<model::QuorumSnapshotPart> part) {
    if (!part) return told(base::fail(part.error()));
    const auto put = [told, place = part->place](const base::Status& status) {
      if (status)
        told(place);
      else
        told(base::fail(status.error()));
    };
    if (const auto begun = engine_.installer().refill(partition, std::move(*part), put); !begun)
      told(base::fail(begun.error()));
  });
}

void CatchUp::perform(Replica& r, proto::quorum::InstallSnapshot&) {
  const auto done = [this, id = r.assignment](const base::Status& status) {
    replicas_.run(id, [&](Replica& to, Out& out) {
      base::Result<proto::QuorumReplica::Rebuilt> rebuilt =
          base::fail(Code::unavailable, "the replica's log was removed");
      const auto log = engine_.quorum_logs().state(to.partition);
      if (!status)
        rebuilt = base::fail(status.error());
      else if (log)
        rebuilt = proto::QuorumReplica::Rebuilt{log->end, log->commit, log->epochs, log->cuts};
      to.machine->snapshot_installed(loop_.now(), std::move(rebuilt), out);
    });
  };
  if (const auto begun = engine_.installer().install(r.partition, done); !begun)
    loop_.defer([done, begun] { done(begun); });
}

// --- blocks that cannot be read here ---------------------------------------------------------------

// What is in the log, be it committed or not: whoever asks has had it, too.
void CatchUp::serve_blocks(const Replica& r, const model::QuorumBlocks& message, const rpc::Responder& responder) {
  auto blocks = engine_.log_reader().read_gap(r.partition, message.gap);
  if (!blocks) return responder.fail(blocks.error());
  base::log(base::Level::notice, "blocks",
            {{"partition", to_string(r.partition)},
             {"for", message.envelope.from.name},
             {"after_lsn", message.gap.after.lsn.value},
             {"lsn", message.gap.upto.lsn.value}});
  responder.ok(wire::encode(model::QuorumBlocksReply{encoded(std::move(*blocks))}));
}

void CatchUp::perform(Replica& r, proto::quorum::FetchBlocks& e) {
  const auto tell = [this, id = r.assignment, number = e.number](const base::Status& status) {
    replicas_.run(id, [&](Replica& to, Out& out) {
      base::Result<proto::QuorumReplica::Mended> mended = base::fail(Code::cancelled, "the replica's log was removed");
      const auto log = engine_.quorum_logs().state(to.partition);
      if (!status)
        mended = base::fail(status.error());
      else if (log)
        mended = proto::QuorumReplica::Mended{engine_.quorum_logs().gap(to.partition),
                                              {log->end, log->commit, log->epochs, log->cuts}};
      to.machine->mended(loop_.now(), number, std::move(mended), out);
    });
  };
  const auto fill = [this, partition = r.partition, gap = e.gap,
                     tell](base::Result<model::QuorumBlocksReply> answer) -> base::Status {
    if (!answer) return base::fail(answer.error());
    std::vector<model::Block> blocks;
    for (auto& b : answer->blocks) {
      TRY_ASSIGN(const auto header, wire::decode_header(b.header));
      blocks.push_back({header, std::move(b.payload)});
    }
    return engine_.quorum_logs().mend(partition, gap, std::move(blocks), tell);
  };
  transport_.call(e.from.server, kRpc.quorum_blocks,
                  model::QuorumBlocks{transport_.envelope(r, e.from.assignment), e.gap}, proto::quorum::kGapTimeout,
                  [fill, tell](base::Result<model::QuorumBlocksReply> answer) {
                    if (const auto begun = fill(std::move(answer)); !begun) tell(begun);
                  });
}

// It has promised what the sender has, and nobody leads: nothing changes here meanwhile.
void CatchUp::serve_lend(const Replica& r, const model::QuorumLend& message, const rpc::Responder& responder) {
  const auto after = r.machine->may_lend(message);
  if (!after) return responder.fail(after.error());
  auto behind =
      engine_.log_reader().read_behind(r.partition, *after, std::min<size_t>(model::kLendBytes, transfer_bytes_));
  if (!behind) return responder.fail(behind.error());
  base::log(base::Level::notice, "lend",
            {{"partition", to_string(r.partition)},
             {"to", message.envelope.from.name},
             {"after_lsn", after->value},
             {"blocks", behind->blocks.size()}});
  responder.ok(wire::encode(model::QuorumLendReply{behind->end, behind->after, encoded(std::move(behind->blocks))}));
}

void CatchUp::perform(Replica& r, proto::quorum::BorrowBlocks& e) {
  const auto kept = [this](base::Result<model::QuorumLendReply>& answer) -> base::Result<proto::quorum::Lent> {
    if (!answer) return base::fail(answer.error());
    proto::quorum::Lent lent{answer->end, answer->keep, {}};
    std::vector<Block> blocks;
    for (auto& b : answer->blocks) {
      TRY_ASSIGN(const auto header, wire::decode_header(b.header));
      TRY(wire::check_payload(header, b.payload));
      if (!model::is_log_block(header.kind)) return base::fail(Code::malformed, "not a log block");
      blocks.push_back({{}, header, std::move(b.payload)});
    }
    for (auto& b : blocks) lent.blocks.push_back(log_.receive(std::move(b)));
    return lent;
  };
  transport_.call(e.from.server, kRpc.quorum_lend,
                  model::QuorumLend{transport_.envelope(r, e.from.assignment), e.promise, e.end, std::move(e.epochs)},
                  proto::quorum::kLendTimeout,
                  [this, id = r.assignment, number = e.number, kept](base::Result<model::QuorumLendReply> answer) {
                    replicas_.run(
                        id, [&](Replica& to, Out& out) { to.machine->lent(loop_.now(), number, kept(answer), out); });
                  });
}

void CatchUp::perform(Replica& r, proto::quorum::MarkWhole&) {
  const auto done = [this, id = r.assignment](const base::Status& status) {
    replicas_.run(id, [&](Replica& to, Out& out) { to.machine->marked_whole(loop_.now(), status, out); });
  };
  if (const auto begun = engine_.tenures().mark_whole({r.partition, r.assignment}, done); !begun)
    loop_.defer([done, begun] { done(begun); });
}

}  // namespace cantle::partd::quorum

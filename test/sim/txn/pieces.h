// Sends a transaction with writes as a large one, in small pieces.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "lib/client/txn/logic/piece_plan.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rpc.h"

namespace cantle::sim {

struct PieceSender {
  // To the leader of the home partition, if there is one. `done` gets what the method txn would have answered.
  static void send(QuorumWorld& world, Process& from, const model::TxnRequest& request, size_t piece_ops,
                   Network::Reply done) {
    client::PiecePlan::Maps maps;
    for (const auto& op : request.ops) maps[op.table] = world.map(QuorumWorld::table_number(op.table));
    const auto& home = model::txn_home(request.ops);
    const auto& map = *maps.at(home.table);
    const auto* leader = world.leader(map.find(model::txn_routing_key(map, home))->id);
    const auto& server = leader != nullptr ? *leader : *world.hosts[from.random().below(world.hosts.size())];
    send_piece(std::make_shared<PieceSender>(PieceSender{world.network, from, server.id.name + "/partd", request,
                                                         client::PiecePlan::make(request.ops, maps, piece_ops).value(),
                                                         model::AttemptId::draw(from.random()), std::move(done)}),
               0);
  }

  static void send_piece(const std::shared_ptr<PieceSender>& self, uint32_t index) {
    auto piece = self->whole;
    piece.ops = self->plan.piece(self->whole.ops, index);
    piece.piece = {self->upload, index, self->plan.count()};
    const auto timeout = piece.deadline_ms == 0 ? 10s : std::chrono::milliseconds(piece.deadline_ms) + 100ms;
    self->network.call(self->process, self->to, Rpc{std::string(model::kTxnAdd), wire::encode(piece)}, timeout,
                       [self](const Network::Answer& answer) {
                         auto reply = decode_answer<model::TxnReply>(answer);
                         if (!reply) {
                           self->plan.restore_order(reply.error());
                           return self->answered(base::fail(reply.error()));
                         }
                         if (reply->next_piece) return send_piece(self, *reply->next_piece);
                         self->plan.restore_order(self->whole.ops, *reply);
                         self->answered(std::any(wire::encode(*reply)));
                       });
  }

  Network& network;
  Process& process;
  std::string to;
  model::TxnRequest whole;
  client::PiecePlan plan;
  model::AttemptId upload;
  Network::Reply answered;
};

}  // namespace cantle::sim

// A workload of transfers among the accounts k0 to k5 of two tables. The accounts always add up to 0.
#pragma once

#include "lib/common/model/messages/txn_messages.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/txn/pieces.h"

namespace cantle::sim {

constexpr size_t kBankTables = 2, kBankAccounts = 6;

inline QuorumChaos draw_bank_chaos(base::Random& random) {
  auto chaos = QuorumChaos::draw_everything(random);
  chaos.clients = 0;
  chaos.partitions = kBankTables;
  chaos.last_table_hashed = true;
  chaos.split_keys = {"k1", "k2", "k3", "k4"};
  chaos.points = {"k2"};
  return chaos;
}

inline model::TxnRequest draw_transfer(base::Random& random, uint64_t client, uint64_t series) {
  model::TxnRequest request;
  request.deadline_ms = 300;
  request.client = client;
  request.series = series;
  const auto amount = static_cast<int64_t>(random.below(100)) + 1;
  for (const auto by : {amount, -amount})
    request.ops.push_back({.op = model::TxnOpKind::incr,
                           .table = QuorumWorld::table_name(random.below(kBankTables)),
                           .key = "k" + std::to_string(random.below(kBankAccounts)),
                           .by = by});
  return request;
}

// Sends some transfers as large transactions, with two more transfers in them.
inline void send_transfer(QuorumWorld& world, Process& from, base::Random& random, model::TxnRequest request,
                          Network::Reply done) {
  if (random.chance(0.7)) {
    const auto& server = world.hosts[random.below(world.hosts.size())]->id.name;
    world.network.call(from, server + "/partd", Rpc{"txn", wire::encode(request)}, 400ms, std::move(done));
    return;
  }
  for (int i = 0; i < 2; i++) std::ranges::move(draw_transfer(random, 0, 0).ops, std::back_inserter(request.ops));
  PieceSender::send(world, from, request, 1 + random.below(4), std::move(done));
}

}  // namespace cantle::sim

// A workload of transfers among the accounts k0 to k5 of two tables. The accounts always add up to 0.
#pragma once

#include "lib/model/messages/txn_messages.h"
#include "test/sim/quorum/quorum_world.h"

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

}  // namespace cantle::sim

// A cluster whose clients run the workload of bank.h.
#pragma once

#include "test/sim/marks/bank.h"
#include "test/sim/rpc.h"

namespace cantle::sim {

// One cluster and its clients. Each transfer also increments its client's counter.
class BankCluster {
 public:
  static constexpr uint16_t kPorts = 1000;
  static constexpr uint64_t kClients = 2;

  BankCluster(uint64_t seed, uint16_t index)
      : world((seed * 2) + index, draw_chaos(seed, index)), random_((seed * 89) + index) {
    world.ledger.accept_any_records();
    world.set_up();
  }

  void start_clients() {
    if (std::exchange(writing, true)) return;
    for (uint64_t client = 1; client <= kClients; client++) transfer(client, 1);
  }

  struct Sums {
    int64_t accounts = 0, transfers = 0;
  };
  // Sets `sums` if the cluster answers.
  void audit(const std::shared_ptr<std::optional<Sums>>& sums) {
    model::TxnRequest request;
    request.deadline_ms = 300;
    for (size_t i = 0; i < kBankTables * kBankAccounts; i++)
      request.ops.push_back(
          {.table = QuorumWorld::table_name(i / kBankAccounts), .key = "k" + std::to_string(i % kBankAccounts)});
    for (uint64_t client = 1; client <= kClients; client++)
      request.ops.push_back(counter(client, model::TxnOpKind::get));
    send(request, [sums](const base::Result<model::TxnReply>& reply) {
      if (!reply) return;
      auto& result = sums->emplace();
      for (size_t i = 0; i < reply->values.size(); i++)
        if (reply->values[i].found)
          (i < kBankTables * kBankAccounts ? result.accounts : result.transfers) += std::stoll(reply->values[i].value);
    });
  }

  QuorumWorld world;
  Process tool{world.scheduler, "t1", "partc"};
  bool writing = false;
  int64_t acknowledged = 0;

 private:
  static QuorumChaos draw_chaos(uint64_t seed, uint16_t index) {
    base::SeededRandom random((seed * 83) + index);
    auto chaos = draw_bank_chaos(random);
    chaos.first_port = static_cast<uint16_t>(1 + (index * kPorts));
    chaos.lasts = {};  // run_faults() only starts them
    return chaos;
  }

  static model::TxnOp counter(uint64_t client, model::TxnOpKind op) {
    return {.op = op, .table = "q0", .key = "n" + std::to_string(client)};
  }

  void send(const model::TxnRequest& request, const std::function<void(const base::Result<model::TxnReply>&)>& done) {
    const auto& server = world.hosts[random_.below(world.hosts.size())]->id.name;
    world.network.call(clients_, server + "/partd", Rpc{"txn", wire::encode(request)}, 400ms,
                       [done](const Network::Answer& answer) { done(decode_answer<model::TxnReply>(answer)); });
  }

  void transfer(uint64_t client, uint64_t series) {
    if (!writing) return;
    auto request = draw_transfer(random_, client, series);
    request.ops.push_back(counter(client, model::TxnOpKind::incr));
    send_transfer(world, clients_, random_, request, [=, this](const Network::Answer& answer) {
      const auto reply = decode_answer<model::TxnReply>(answer);
      acknowledged += reply && reply->committed ? 1 : 0;
      clients_.after(world.scheduler.between(1ms, 100ms), [=, this] { transfer(client, series + 1); });
    });
  }

  base::SeededRandom random_;
  Process clients_{world.scheduler, "a1", "client"};
};

}  // namespace cantle::sim

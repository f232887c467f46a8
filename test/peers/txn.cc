#include "test/peers/txn.h"

#include <cstdint>
#include <cstdio>
#include <functional>
#include <vector>

#include "lib/common/base/random.h"
#include "test/peers/protocols.h"
#include "test/peers/servers.h"

namespace cantle::peers {
namespace {

constexpr int kTxnConnections = 64;
constexpr int kRemoteTableTries = 20;
constexpr uint64_t kStockItems = 1000;

struct TxnFigure {
  const char* name;
  std::function<uint16_t()> port;
  MakeProtocol protocol;
  Op op = Op::put;
  uint64_t items = 0;  // if not 0, the keys are below it
  bench::Samples rate{}, p50{}, p99{};
};

Outcome run_txn_plan(const char* name, const Plan& plan) {
  auto outcome = load(plan);
  if (!outcome.error.empty()) give_up(std::string(name) + ": " + outcome.error);
  return outcome;
}

void fill_for_txn(uint16_t port, const MakeProtocol& protocol) {
  Plan plan;
  plan.port = port;
  plan.protocol = protocol;
  plan.connections = kTxnConnections;
  plan.in_flight = 16;
  plan.count = kKeys;
  run_txn_plan("filling", plan);
}

void fill_stock(const TxnFigure& figure) {
  Plan plan;
  plan.port = figure.port();
  plan.protocol = figure.protocol;
  plan.op = Op::get;
  plan.connections = kTxnConnections;
  plan.count = figure.items;
  run_txn_plan("stocking", plan);
}

// A table whose leader is on another server, so that the two-phase commit crosses the network.
std::string create_remote_table(Cantle& cantle, const std::string& home) {
  for (int i = 0; i < kRemoteTableTries; i++) {
    auto table = "remote" + std::to_string(i);
    cantle.create(table, 3);
    if (cantle.leader(table).name != cantle.leader(home).name) return table;
  }
  give_up("one server leads every table");
}

}  // namespace

void run_txn(int rounds, double seconds, const std::string& dir, bench::Bench& report) {
  Cantle cantle(dir, "--tcp-only");
  const Etcd etcd(dir);
  cantle.create("home", 3);
  const auto remote = create_remote_table(cantle, "home");
  for (const auto& table : {std::string("home"), remote})
    fill_for_txn(cantle.leader(table).port, cantle_protocol(table));
  fill_for_txn(etcd.leader(), etcd_protocol());

  const auto ours = [&] { return cantle.leader("home").port; };
  const auto theirs = [&] { return etcd.leader(); };
  TxnFigure put{"cantle put", ours, cantle_protocol("home")};
  TxnFigure within{"cantle transfer, 1 partition", ours, cantle_txn_protocol("home", "home")};
  TxnFigure across{"cantle transfer, 2 partitions", ours, cantle_txn_protocol("home", remote)};
  TxnFigure etcd_write{"etcd Txn, 2 puts", theirs, etcd_txn_protocol()};
  TxnFigure reads{"cantle 10 gets, 2 partitions", ours, cantle_txn_protocol("home", remote), Op::get};
  TxnFigure etcd_reads{"etcd Txn, 10 gets", theirs, etcd_txn_protocol(), Op::get};
  TxnFigure hot{"cantle sale, 1 item", ours, cantle_stock_protocol("home"), Op::put, 1};
  TxnFigure etcd_hot{"etcd sale, 1 item", theirs, etcd_stock_protocol(), Op::put, 1};
  TxnFigure sales{"cantle sale, 1,000 items", ours, hot.protocol, Op::put, kStockItems};
  TxnFigure etcd_sales{"etcd sale, 1,000 items", theirs, etcd_hot.protocol, Op::put, kStockItems};
  fill_stock(sales);
  fill_stock(etcd_sales);
  const std::vector figures{&put,        &within, &across,   &etcd_write, &reads,
                            &etcd_reads, &hot,    &etcd_hot, &sales,      &etcd_sales};
  for (int round = 0; round < rounds; round++) {
    for (auto* figure : figures) {
      Plan plan;
      plan.port = figure->port();
      plan.protocol = figure->protocol;
      plan.op = figure->op;
      plan.connections = kTxnConnections;
      plan.seconds = seconds;
      plan.seed = static_cast<uint64_t>(round) + 1;
      base::SeededRandom random(plan.seed);
      if (figure->items != 0) plan.next = [&] { return Step{Op::put, random.below(figure->items)}; };
      const auto outcome = run_txn_plan(figure->name, plan);
      figure->rate.add(outcome.per_second);
      figure->p50.add(outcome.latency_us.median());
      figure->p99.add(outcome.latency_us.quantile(0.99));
    }
  }

  std::printf("%-32s %12s %10s %10s\n", "medians of rounds", "1/s", "p50 us", "p99 us");
  for (const auto* f : figures)
    std::printf("%-32s %12.0f %10.0f %10.0f\n", f->name, f->rate.median(), f->p50.median(), f->p99.median());
  const auto compare = [&](const TxnFigure& a, const TxnFigure& b, double target) {
    report.report({a.name, "1/s", a.rate.median(), b.name, b.rate.median(), target, bench::Bar::at_least});
  };
  compare(across, etcd_write, 3);
  compare(across, put, 0.3);
  compare(within, put, 0.8);
  compare(reads, etcd_reads, 1);
  compare(hot, etcd_hot, 5);
  compare(sales, etcd_sales, 5);
}

}  // namespace cantle::peers

// peers [--rounds N] [--seconds S] [--dir DIR] [--only WORDS] [--missed MIB] [--missed-value BYTES]
// [--missed-rate N]: cantle beside etcd and Redis, three servers each, on this machine; exits 2 if a bar was missed
// (`make bench-peers`; test/README.md). --only: figures whose name has that in it, for a profile; the stores that it
// takes. --missed: what a follower has missed when it catches up, in values of so many bytes, while a client makes N
// writes a second; 0: that is not measured.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/model/record.h"
#include "test/peers/catch_up.h"
#include "test/peers/protocols.h"
#include "test/peers/servers.h"
#include "test/peers/txn.h"
#include "test/peers/watch.h"
#include "test/peers/ycsb.h"

namespace cantle::peers {
namespace {

using bench::Bar;
using bench::Samples;

struct Options {
  int rounds = 3;
  double seconds = 1.0;
  std::string only;
  CatchUpOptions catch_up;
  YcsbOptions ycsb;
  std::string dir = std::filesystem::current_path().string() + "/build/peers";
};

Outcome must(const Plan& plan, const std::string& what) {
  auto outcome = load(plan);
  if (!outcome.error.empty()) give_up(what + ": " + outcome.error);
  return outcome;
}

// One figure: a store, a way of asking it, and what came of it in each round.
struct Figure {
  std::string what;
  std::function<Plan()> plan;
  Samples rate, p50, p99;
  std::array<Samples, 3> costs{};  // Cantle::costs(), per operation
};

class Peers {
 public:
  explicit Peers(const Options& options) : options_(options) {
    add_figures();
    if (wanted("redis")) redis_.emplace(options.dir);
    if (wanted("etcd")) etcd_.emplace(options.dir);
    if (!wanted("cantle")) return;
    cantle_.emplace(options.dir);
    tables_["b16"] = cantle_->create_hashed("b16", 3, 16);
    if (wanted("b=256")) tables_["b256"] = cantle_->create_hashed("b256", 3, 256);
    if (wanted("b=1")) tables_["b1"] = cantle_->create_hashed("b1", 3, 1);
    if (wanted("k=1")) tables_["alone"] = cantle_->create_hashed("alone", 1, 16);
    if (catches_up("cantle")) cantle_->create("t", 3);
    if (catches_up("cantle"))
      catch_up_.emplace(options.catch_up, options.dir, &*cantle_, catches_up("redis") ? &*redis_ : nullptr);
  }

  void run() {
    fill();
    for (int round = 0; round < options_.rounds; round++)
      for (auto& [name, figure] : figures_) measure(figure, round);
    for (int round = 0; catch_up_ && round < options_.rounds; round++) catch_up_->round(round);
    print();
  }
  int missed() const { return report_.missed(); }

 private:
  Plan plan(uint16_t port, MakeProtocol protocol, Op op, int connections, int in_flight) const {
    Plan p;
    p.port = port;
    p.protocol = std::move(protocol);
    p.op = op;
    p.connections = connections;
    p.in_flight = in_flight;
    p.seconds = options_.seconds;
    return p;
  }
  // Session reads go to a follower, and all other requests to the leader.
  Plan routed(const std::string& table, Op op, int connections, int in_flight, Read read = Read::linearizable) const {
    const auto& leaders = tables_.at(table);
    Plan p = plan(leaders[0].port, cantle_protocol(table, read), op, connections, in_flight);
    p.shards = leaders;
    for (size_t i = 0; read == Read::session && i < leaders.size(); i++)
      p.shards[i].port = leaders[(i + 1) % leaders.size()].port;
    return p;
  }
  void add_tables(const std::string& name, Op op, int connections, int depth) {
    add("cantle " + name, [=, this] { return routed("b16", op, connections, depth); });
    add("cantle b=256 " + name, [=, this] { return routed("b256", op, connections, depth); });
    add("cantle b=1 " + name, [=, this] { return routed("b1", op, connections, depth); });
  }
  bool catches_up(const std::string& store) const {
    return options_.catch_up.missed_mib > 0 && (store + " catch-up").find(options_.only) != std::string::npos;
  }
  bool wanted(const std::string& word) const {
    if ((word == "cantle" || word == "redis") && catches_up(word)) return true;
    return std::any_of(figures_.begin(), figures_.end(),
                       [&](const auto& f) { return f.first.find(word) != std::string::npos; });
  }
  void add(const std::string& name, std::function<Plan()> make) {
    if (name.find(options_.only) == std::string::npos) return;
    figures_.push_back({name, {name, std::move(make), {}, {}, {}}});
  }

  // Those that are compared stand side by side, so that they are measured close to each other.
  void add_figures() {
    puts("put 64x1", 64, 1);
    puts("put 64x16", 64, 16);
    for (const int depth : {1, 16}) {
      const std::string name = "get 64x" + std::to_string(depth);
      // Ours after theirs: right behind the puts they would be measured with what is still to be taken into the index.
      add("redis " + name,
          [=, this] { return plan(redis_->primary(), redis_protocol(Wait::each), Op::get, 64, depth); });
      if (depth == 1)
        add("etcd " + name, [=, this] { return plan(etcd_->leader(), etcd_protocol(), Op::get, 64, depth); });
      add_tables(name, Op::get, 64, depth);
      add("cantle session " + name, [=, this] { return routed("b16", Op::get, 64, depth, Read::session); });
    }
    // Last, when what the others wrote has long been taken into whatever it is kept in.
    puts("put 1x1", 1, 1);
  }
  void puts(const std::string& name, int connections, int depth) {
    add_tables(name, Op::put, connections, depth);
    add("etcd " + name, [=, this] { return plan(etcd_->leader(), etcd_protocol(), Op::put, connections, depth); });
    add("redis " + name,
        [=, this] { return plan(redis_->primary(), redis_protocol(Wait::burst), Op::put, connections, depth); });
    if (depth > 1)
      add("redis " + name + " WAIT each",
          [=, this] { return plan(redis_->primary(), redis_protocol(Wait::each), Op::put, connections, depth); });
    if (connections > 1) add("cantle k=1 " + name, [=, this] { return routed("alone", Op::put, connections, depth); });
  }

  // Every key once, in each store.
  void fill() {
    std::vector<std::pair<std::string, Plan>> all;
    for (const auto& table : tables_) all.emplace_back(table.first, routed(table.first, Op::put, 64, 16));
    if (catch_up_) all.emplace_back("t", plan(cantle_->leader("t").port, cantle_protocol("t"), Op::put, 64, 16));
    if (redis_) all.emplace_back("redis", plan(redis_->primary(), redis_protocol(Wait::burst), Op::put, 64, 16));
    if (etcd_) all.emplace_back("etcd", plan(etcd_->leader(), etcd_protocol(), Op::put, 64, 16));
    for (auto& [name, p] : all) {
      p.count = kKeys;
      must(p, "filling " + name);
    }
  }

  void measure(Figure& figure, int round) {
    Plan p = figure.plan();
    if (p.port == 0) give_up(figure.what + ": nobody leads");
    p.seed = static_cast<uint64_t>(round) + 1;
    const auto costs = [&] { return p.shards.empty() ? std::array<double, 3>{} : cantle_->costs(); };
    const auto before = costs();
    const auto outcome = must(p, figure.what);
    const auto after = costs();
    for (size_t i = 0; i < after.size(); i++)
      figure.costs[i].add((after[i] - before[i]) / static_cast<double>(outcome.operations));
    figure.rate.add(outcome.per_second);
    figure.p50.add(outcome.latency_us.median());
    figure.p99.add(outcome.latency_us.quantile(0.99));
  }

  const Figure* of(const std::string& name) const {
    for (const auto& [own, figure] : figures_)
      if (own == name) return &figure;
    return nullptr;
  }
  void row(const std::string& what, const std::string& unit, const Samples Figure::*ours_of, const std::string& ours,
           const Samples Figure::*theirs_of, const std::string& theirs, double bar, Bar kind) {
    const auto *a = of(ours), *b = of(theirs);
    if (a == nullptr || b == nullptr) return;
    report_.report({what, unit, (a->*ours_of).median(), theirs, (b->*theirs_of).median(), bar, kind});
  }
  void rate(const std::string& ours, const std::string& theirs, double bar) {
    row(ours, "1/s", &Figure::rate, ours, &Figure::rate, theirs, bar, Bar::at_least);
  }

  void print() {
    std::printf("%-32s %12s %10s %10s %12s %12s %12s\n", "medians of rounds", "1/s", "p50 us", "p99 us", "CPU us",
                "allocations", "messages");
    for (const auto& [name, f] : figures_) {
      std::printf("%-32s %12.0f %10.0f %10.0f", name.c_str(), f.rate.median(), f.p50.median(), f.p99.median());
      for (const auto& cost : f.costs)
        cost.median() > 0 ? std::printf(" %12.2f", cost.median()) : std::printf(" %12s", "-");
      std::printf("\n");
    }
    std::printf("\n");
    rate("cantle put 64x1", "etcd put 64x1", 4);
    rate("cantle put 64x1", "redis put 64x1", 2);
    rate("cantle put 64x16", "redis put 64x16", 0.7);
    rate("cantle put 64x16", "redis put 64x16 WAIT each", 0.7);
    const std::string one = "cantle put 1x1";
    row(one + ", p50", "us", &Figure::p50, one, &Figure::p50, "etcd put 1x1", 0.5, Bar::at_most);
    row(one + ", p50", "us", &Figure::p50, one, &Figure::p50, "redis put 1x1", 0.8, Bar::at_most);
    row(one + ", p99 beside p50", "us", &Figure::p99, one, &Figure::p50, one, 4, Bar::at_most);
    rate("cantle get 64x1", "etcd get 64x1", 8);
    for (const char* who : {"cantle ", "cantle session "}) {
      rate(std::string(who) + "get 64x1", "redis get 64x1", 0.9);
      rate(std::string(who) + "get 64x16", "redis get 64x16", 1);
    }
    rate("cantle put 64x1", "cantle k=1 put 64x1", 0.45);
    rate("cantle put 64x16", "cantle k=1 put 64x16", 0.45);
    rate("cantle b=256 put 64x16", "cantle b=1 put 64x16", 0.8);
    rate("cantle b=256 get 64x16", "cantle b=1 get 64x16", 0.8);
    if (catch_up_) catch_up_->report(report_);
  }

  Options options_;
  std::optional<Redis> redis_;
  std::optional<Etcd> etcd_;
  std::optional<Cantle> cantle_;
  std::map<std::string, std::vector<Shard>> tables_;
  std::optional<CatchUp> catch_up_;
  std::vector<std::pair<std::string, Figure>> figures_;
  bench::Bench report_{0, ""};
};

int usage() {
  std::fprintf(stderr,
               "usage: peers [--rounds N] [--seconds S] [--dir DIR] [--only WORDS] [--missed MIB]\n"
               "             [--missed-value BYTES] [--missed-rate N] [--ycsb-records N] [--ycsb-seconds S]\n");
  return 64;
}

int run(const Options& options) {
  const Janitor janitor(options.dir);
  int missed = 0;
  if (options.only != "ycsb" && options.only != "watch" && options.only != "txn") {
    Peers peers(options);
    peers.run();
    missed += peers.missed();
  }
  bench::Bench report(0, "");
  if (options.only.empty() || options.only == "ycsb") run_ycsb(options.ycsb, options.dir, report);
  if (options.only == "watch") run_watch(options.rounds, options.seconds, options.dir, report);
  if (options.only == "txn") run_txn(options.rounds, options.seconds, options.dir, report);
  missed += report.missed();
  std::printf("bench-peers: %d bars missed\n", missed);
  return missed != 0 ? 2 : 0;
}

}  // namespace
}  // namespace cantle::peers

int main(int argc, char** argv) {
  cantle::peers::Options options;
  for (int i = 1; i < argc; i++) {
    const std::string_view arg = argv[i];
    if (i + 1 >= argc) return cantle::peers::usage();
    if (arg == "--rounds")
      options.rounds = std::max(1, std::atoi(argv[++i]));
    else if (arg == "--seconds")
      options.seconds = std::atof(argv[++i]);
    else if (arg == "--only")
      options.only = argv[++i];
    else if (arg == "--missed")
      options.catch_up.missed_mib = std::strtoull(argv[++i], nullptr, 10);
    else if (arg == "--missed-value")
      options.catch_up.value = std::clamp<size_t>(std::strtoull(argv[++i], nullptr, 10), 1, cantle::model::kValueMax);
    else if (arg == "--missed-rate")
      options.catch_up.each_second = std::atof(argv[++i]);
    else if (arg == "--ycsb-records")
      options.ycsb.records = std::max<uint64_t>(1, std::strtoull(argv[++i], nullptr, 10));
    else if (arg == "--ycsb-seconds")
      options.ycsb.seconds = std::atof(argv[++i]);
    else if (arg == "--dir")
      options.dir = std::filesystem::absolute(argv[++i]).string();
    else
      return cantle::peers::usage();
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  return cantle::peers::run(options);
}

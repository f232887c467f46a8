// The production client's direct reads and batches, on a range table and a hash table, under the faults of QuorumWorld.
//
// Each writer owns a set of keys that hold lists. It appends to some of them at once by putting their new lists, so its
// transactions are batches whenever the keys share a partition. After a failure, or a few rounds, it takes a new set.
// Readers get, or check, several keys of these sets. The history must be strictly serializable.
#include <gtest/gtest.h>

#include <array>
#include <deque>

#include "test/sim/txn/library_client.h"
#include "test/sim/txn/txn_clients.h"

namespace cantle::sim {
namespace {

class DirectTxnWorld {
 public:
  explicit DirectTxnWorld(uint64_t seed) : random_((seed * 73) + 3), world_(seed, draw_chaos()) {
    world_.ledger.accept_any_records();
    world_.network.faults().late_max = kLateMax;
    // A repeated write must say so in `age_ms`, which the network's duplicates would not.
    world_.network.never_double([](const std::any& request) {
      const auto& method = std::any_cast<const Rpc&>(request).method;
      return method == "txn" || method == "batch";
    });
  }

  Verdict run() {
    world_.set_up();
    for (const auto* name : {"l1", "l2"}) clients_.emplace_back(world_, name);
    for (size_t writer = 0; writer < kWriters; ++writer) {
      take_new_keys(writer);
      plan([this, writer] { write(writer); });
    }
    for (size_t reader = 0; reader < kReaders; ++reader) plan([this] { read(); });
    world_.run_faults();
    world_.unsettled = [this, quiet = world_.scheduler.now() + kTimeout + 2 * kLateMax] {
      return world_.scheduler.now() < quiet ? "delayed requests can still arrive" : txn_leftovers(world_);
    };
    world_.finish();
    verify();
    return world_.verdict();
  }

  void add_counts(client::ClientCounts& sum) {
    for (auto& each : clients_) {
      sum.direct_reads += each.client().counts().direct_reads;
      sum.direct_read_fallbacks += each.client().counts().direct_read_fallbacks;
      sum.txn_batches += each.client().counts().txn_batches;
    }
  }

 private:
  using Kind = model::TxnOpKind;
  using Reply = base::Result<model::TxnReply>;
  static constexpr size_t kWriters = 4, kReaders = 8, kKeys = 4, kRoundsPerSet = 12;
  static constexpr size_t kSetsMax = 120;  // the final comparison of replicas is limited to 1,000 rows
  static constexpr Duration kLateMax = 500ms, kTimeout = 1s;

  struct KeySet {
    std::string table;
    std::array<std::string, kKeys> keys{}, lists{};
    size_t rounds = 0;
  };

  QuorumChaos draw_chaos() {
    auto chaos = QuorumChaos::draw_everything(random_);
    chaos.lasts = 4s;
    // Without server faults, many more reads race with writes.
    if (random_.chance(0.4)) {
      chaos = {};
      chaos.splits = chaos.merges = chaos.resign = true;
      chaos.lossy = random_.chance(0.5);
      chaos.lasts = 2s;
    }
    chaos.clients = 0;
    chaos.partitions = 2;
    chaos.last_table_hashed = true;
    chaos.split_keys = TxnClients::split_keys();
    chaos.points = {"k1", "k3"};
    return chaos;
  }

  int64_t now() const { return world_.scheduler.now().since_boot.count(); }
  LibraryClient& any_client() { return clients_[random_.below(clients_.size())]; }
  void plan(const std::function<void()>& action) {
    world_.scheduler.after(world_.scheduler.between(100us, 40ms), [this, action] {
      if (world_.striking()) action();
    });
  }

  void take_new_keys(size_t writer) {
    current_[writer] = sets_.size();
    auto& set = sets_.emplace_back(KeySet{QuorumWorld::table_name(random_.below(2))});
    for (size_t i = 0; i < kKeys; ++i)
      set.keys[i] = std::string("k").append(std::to_string(random_.below(5))).append("-") +
                    std::to_string((sets_.size() * kKeys) + i);
  }

  void write(size_t writer) {
    auto& set = sets_[current_[writer]];
    const size_t at = history_.size();
    auto& entry = history_.emplace_back(serializable::Transaction{.begin = now(), .outcome = linear::Outcome::unknown});
    std::vector<model::TxnOp> ops;
    for (size_t left = 1 + random_.below(3), i = random_.below(kKeys); left > 0; --left, i = (i + 1) % kKeys) {
      set.lists[i].append(std::to_string(++elements_)).append(",");
      ops.push_back({Kind::put, set.table, set.keys[i], set.lists[i]});
      entry.appends.push_back({set.keys[i], elements_});
    }
    any_client().txn(ops, {.timeout = kTimeout}, [this, writer, at](const Reply& reply) {
      history_[at].end = now();
      if (reply || reply.error().code != base::Code::outcome_unknown)
        history_[at].outcome = reply ? linear::Outcome::ok : linear::Outcome::fail;
      if (reply && !reply->committed) world_.violation("a transaction without checks was refused");
      if (!reply || ++sets_[current_[writer]].rounds == kRoundsPerSet) {
        if (sets_.size() == kSetsMax) return;
        take_new_keys(writer);
      }
      plan([this, writer] { write(writer); });
    });
  }

  static std::vector<model::TxnOp> gets_of(const KeySet& set) {
    std::vector<model::TxnOp> ops;
    for (const auto& key : set.keys) ops.push_back({Kind::get, set.table, key});
    return ops;
  }

  void read() {
    auto ops = gets_of(sets_[current_[random_.below(kWriters)]]);
    if (const auto& other = sets_[current_[random_.below(kWriters)]]; other.table == ops[0].table)
      std::ranges::move(gets_of(other), std::back_inserter(ops));
    ops.resize(2 + random_.below(ops.size() - 1));
    const client::TxnOptions options{.timeout = kTimeout, .partial = random_.chance(0.2)};
    any_client().txn(ops, options, [=, this, begin = now()](const Reply& reply) {
      if (reply) record(ops, reply->values, begin);
      if (!reply || options.partial || random_.chance(0.8)) return plan([this] { read(); });
      plan([=, this] { check(ops, reply->values); });
    });
  }

  // Checks that hold count as a second read of the same lists.
  void check(std::vector<model::TxnOp> ops, const std::vector<model::TxnValue>& values) {
    for (size_t i = 0; i < ops.size(); ++i) {
      ops[i].op = Kind::check;
      auto& expect = ops[i].expect.emplace();
      expect.absent = !values[i].found;
      if (values[i].found && random_.chance(0.5)) expect.value = values[i].value;
      if (values[i].found && !expect.value) expect.version = values[i].version;
    }
    any_client().txn(ops, {.timeout = kTimeout}, [=, this, begin = now()](const Reply& reply) {
      if (reply && reply->committed) record(ops, values, begin);
      plan([this] { read(); });
    });
  }

  void record(const std::vector<model::TxnOp>& ops, const std::vector<model::TxnValue>& values, int64_t begin) {
    if (values.size() != ops.size()) return world_.violation("a read lacks values");
    auto& entry = history_.emplace_back(serializable::Transaction{.begin = begin, .end = now()});
    for (size_t i = 0; i < ops.size(); ++i) {
      if (values[i].skipped == true) continue;
      auto& list = entry.reads.emplace_back(serializable::Read{ops[i].key}).list;
      const auto& text = values[i].value;
      for (size_t at = 0; at < text.size(); at = text.find(',', at) + 1) list.push_back(std::stoull(text.substr(at)));
    }
  }

  void verify() {
    std::vector<model::TxnOp> ops;
    for (const auto& set : sets_) std::ranges::move(gets_of(set), std::back_inserter(ops));
    if (!world_.violated().empty()) return;
    const auto begin = now();
    const auto reply = std::make_shared<std::optional<Reply>>();
    any_client().txn(ops, {.timeout = 20s}, [reply](const Reply& result) { *reply = result; });
    world_.wait([&] { return reply->has_value(); }, 30s);
    const auto result = reply->value_or(base::fail(base::Code::unavailable, "no reply"));
    if (!result) return world_.violation("the final read fails: " + to_string(result.error()));
    record(ops, result->values, begin);
    if (const auto verdict = serializable::check(history_); verdict.anomaly != serializable::Anomaly::none)
      world_.violation("not strictly serializable: " + verdict.text);
  }

  base::SeededRandom random_;
  QuorumWorld world_;
  std::deque<LibraryClient> clients_;
  std::deque<KeySet> sets_;
  std::array<size_t, kWriters> current_{};  // each writer's set
  uint64_t elements_ = 0;
  std::vector<serializable::Transaction> history_;
};

Verdict run_txn_direct(uint64_t seed) { return DirectTxnWorld(seed).run(); }
const Simulation txn_direct_simulation("txn_direct", run_txn_direct);

TEST(SimTxn, direct_reads_and_batches_are_strictly_serializable) { run_seeds("txn_direct", 100, run_txn_direct); }

TEST(SimTxn, the_client_reads_directly_falls_back_and_sends_batches_under_the_faults) {
  client::ClientCounts sum;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    DirectTxnWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    world.add_counts(sum);
  }
  std::printf("txn_direct: %s direct reads, %s fallbacks, %s batches\n", std::to_string(sum.direct_reads).c_str(),
              std::to_string(sum.direct_read_fallbacks).c_str(), std::to_string(sum.txn_batches).c_str());
  // Under half of the usual counts, which vary with the servers' timing.
  EXPECT_GT(sum.direct_reads, 300U);
  EXPECT_GT(sum.direct_read_fallbacks, 50U);
  EXPECT_GT(sum.txn_batches, 100U);
}

}  // namespace
}  // namespace cantle::sim

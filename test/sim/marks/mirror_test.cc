// The production partc mirror between two clusters, each under bursts of every fault of QuorumWorld.
//
// Clients send transfers to both clusters. The mirror's commands follow each other at random, and are killed at random.
// Whenever a cluster is the open primary, its accounts must add up to 0. Until the first failover, it must also have
// every acknowledged transfer. The mirror's directory is real, so a kill never interrupts a file operation.
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <filesystem>

#include "cmd/partc/mirror/steps.h"
#include "lib/base/check.h"
#include "test/sim/io/context.h"
#include "test/sim/marks/bank.h"
#include "test/sim/rpc.h"

namespace cantle::sim {
namespace {

using proto::mirror::Command;
using proto::mirror::Phase;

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
    send(request, [=, this](const base::Result<model::TxnReply>& reply) {
      acknowledged += reply && reply->committed ? 1 : 0;
      clients_.after(world.scheduler.between(1ms, 100ms), [=, this] { transfer(client, series + 1); });
    });
  }

  base::SeededRandom random_;
  Process clients_{world.scheduler, "a1", "client"};
};

class MirrorWorld final : public ToolHost {
 public:
  explicit MirrorWorld(uint64_t seed) : random_((seed * 97) + 13), sites_{{{seed, 0}, {seed, 1}}} {
    // The mirror syncs a file for each mark, which is fastest in memory.
    path_ = (access("/dev/shm", W_OK) == 0 ? "/dev/shm/" : testing::TempDir()) + "cantle-sim-XXXXXX";
    CHECK(mkdtemp(path_.data()) != nullptr);
    for (size_t i = 0; i < sites_.size(); i++)
      state_.sites[i] = {.coord = "file:///" + std::to_string(i), .cluster = "c", .uuid = sites_[i].world.cluster};
    state_.tables = {"q0", "q1"};  // a world cannot create tables, so the mirror adopts the existing ones
    CHECK(mirror::MirrorDirectory(path_).save(state_));
  }
  ~MirrorWorld() override {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  MirrorWorld(const MirrorWorld&) = delete;
  MirrorWorld& operator=(const MirrorWorld&) = delete;

  Verdict run() {
    sites_[0].start_clients();
    toggle_at_ = now() + 1s;
    for (const auto end = now() + 15s; now() < end && goes_on();) {
      const auto command = draw_command();
      const Duration longest = command == Command::run ? 2s : random_.chance(0.4) ? 500ms : 30s;
      (void)perform(command, first().scheduler.between(10ms, longest));
      if (goes_on()) audit(1s);
    }
    toggle_at_.reset();
    for (auto& site : sites_) site.writing = false;
    advance(now() + 2s);
    for (auto& site : sites_) site.world.finish();
    if (goes_on()) finish();
    const auto one = first().verdict(), other = sites_[1].world.verdict();
    return {one.trace_hash ^ (other.trace_hash * 3), one.events + other.events, one.violation + other.violation};
  }

  // Promotions between the first and last faults whose totals were checked.
  uint64_t switchovers = 0, failovers = 0;
  int64_t standby_transfers() const { return sites_[1].acknowledged; }

 private:
  struct Killed {};

  QuorumWorld& first() { return sites_[0].world; }
  Instant now() { return std::max(first().scheduler.now(), sites_[1].world.scheduler.now()); }
  bool violated() { return !first().violated().empty() || !sites_[1].world.violated().empty(); }
  bool goes_on() { return !violated() && !partial_; }
  bool failed_over() const { return state_.roles.phase == Phase::promoting || state_.roles.phase == Phase::detached; }

  // Under constant faults, a mirror would rarely finish its first copy.
  void toggle_faults() {
    const bool start = !first().striking();
    for (auto& site : sites_) start ? site.world.run_faults() : site.world.stop_faults();
    toggle_at_ = now() + first().scheduler.between(1s, start ? 2s : 4s);
  }

  // The two worlds run in step, at most a millisecond apart.
  void advance(Instant until) {
    for (auto next = now(); next < until && !violated();) {
      if (toggle_at_ && next >= *toggle_at_) toggle_faults();
      next = next + 1ms;
      for (auto& site : sites_) site.world.scheduler.run_until(next);
    }
  }

  bool run_until(const std::function<bool()>& done, Instant deadline) override {
    while (!done()) {
      if (now() >= kill_at_ || violated()) {
        kill_tool();
        throw Killed();
      }
      if (sites_[0].tool.now() >= deadline) return false;
      advance(now() + 1ms);
    }
    return true;
  }
  LoopContext route(uint16_t port) override {
    auto& site = sites_.at(port / BankCluster::kPorts);
    return {&site.tool, &site.world.network};
  }
  std::unique_ptr<coord::Session> open_coordination(const std::string& url) override {
    auto& site = sites_.at(url == state_.sites[0].coord ? 0 : 1);
    return site.world.coord.open(site.tool);
  }
  void kill_tool() {
    for (auto& site : sites_) site.tool.kill();
  }

  Command draw_command() {
    if (failed_over()) return random_.chance(0.8) ? Command::failback : Command::failover;
    // A failover is most interesting right after the mirror was killed.
    if (last_ != Command::run && random_.chance(0.7)) return Command::run;
    return random_.chance(0.5) ? Command::switchover : Command::failover;
  }

  // One run of partc mirror. It does the job of run_mirror().
  base::Status perform(Command command, Duration lifetime) {
    first().scheduler.note("mirror", command, state_.roles.generation, state_.roles.phase);
    last_ = command;
    kill_at_ = now() + lifetime;
    for (auto& site : sites_) site.tool.restart();
    io::Loop loop;
    context_of(loop) = {&sites_[0].tool, &first().network, {}, this};
    const daemon::GlobalFlags global;
    const mirror::MirrorFlags flags;
    partc::Tool tool(global, loop);
    partc::Job job;
    mirror::MirrorDirectory directory(path_);
    CHECK(directory.load());
    mirror::Steps steps(tool, flags, {.interval = 200ms, .timeout = 5s}, directory, job);
    base::Status status = base::ok();
    try {
      status = steps.run(command);
    } catch (const Killed&) {
      status = base::fail(base::Code::cancelled, "killed");
    }
    kill_tool();
    first().scheduler.note("mirror ended", status ? "" : status.error().text);
    observe(directory);
    return status;
  }

  void observe(mirror::MirrorDirectory& directory) {
    CHECK(directory.load());
    state_ = directory.state();
    lossless_ = lossless_ && !failed_over();
    // A failover leaves out a table that was being copied, and says so.
    partial_ = failed_over() && state_.tables.size() < kBankTables;
    // Until its tables are fenced, the standby would acknowledge writes that the first copy overwrites.
    const auto stored = directory.segment(0).value();
    if (!sites_[0].writing || !stored || stored->segment().tables.size() < kBankTables) return;
    sites_[1].start_clients();
  }

  // False if there is no open primary, or it does not answer in time.
  bool audit(Duration patience) {
    if (state_.roles.phase != Phase::following && state_.roles.phase != Phase::detached) return false;
    const auto acknowledged = sites_[0].acknowledged + sites_[1].acknowledged;
    const auto sums = std::make_shared<std::optional<BankCluster::Sums>>();
    for (const auto end = now() + patience; !*sums && now() < end && !violated(); advance(now() + 100ms))
      sites_[state_.primary()].audit(sums);
    if (!*sums) return false;
    const auto [accounts, transfers] = **sums;
    if (accounts != 0) first().violation("the primary's accounts add up to " + std::to_string(accounts));
    if (lossless_ && transfers < acknowledged)
      first().violation("a switchover lost " + std::to_string(acknowledged - transfers) + " acknowledged transfers");
    if (std::exchange(audited_generation_, state_.roles.generation) != state_.roles.generation && toggle_at_)
      ++(failed_over() ? failovers : switchovers);
    return true;
  }

  // Whatever was interrupted, the roles can change once the faults have stopped.
  void finish() {
    base::Status status = base::ok();
    for (int attempt = 0; attempt == 0 || (attempt < 3 && !status); attempt++)
      status = perform(failed_over() ? Command::failback : Command::switchover, 1min);
    if (!status) return first().violation("the roles do not change after the faults: " + to_string(status.error()));
    if (!audit(10s)) first().violation("the last primary does not answer");
  }

  base::SeededRandom random_;
  std::array<BankCluster, 2> sites_;
  std::string path_;
  mirror::State state_;
  Command last_ = Command::switchover;
  Instant kill_at_{};
  std::optional<Instant> toggle_at_;  // none once the faults have ended
  uint64_t audited_generation_ = 0;
  bool lossless_ = true, partial_ = false;
};

Verdict run_mirror(uint64_t seed) { return MirrorWorld(seed).run(); }
const Simulation mirror_simulation("mirror", run_mirror);

// A seed runs two clusters, so it gets fewer seeds than the other simulations.
TEST(SimMirror, every_promoted_standby_has_the_right_total) { run_seeds("mirror", narrow(25), run_mirror); }

TEST(SimMirror, the_workload_has_switchovers_and_failovers) {
  uint64_t switchovers = 0, failovers = 0;
  int64_t standby_transfers = 0;
  for (uint64_t seed = 1; seed <= 30 && (switchovers == 0 || failovers == 0 || standby_transfers == 0); seed++) {
    MirrorWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    switchovers += world.switchovers;
    failovers += world.failovers;
    standby_transfers += world.standby_transfers();
  }
  EXPECT_GT(switchovers, 0U);
  EXPECT_GT(failovers, 0U);
  EXPECT_GT(standby_transfers, 0);
}

}  // namespace
}  // namespace cantle::sim

// The production partc mirror between two clusters, each under bursts of every fault of QuorumWorld.
//
// Clients send transfers to both clusters. The mirror's commands follow each other at random, and are killed at random.
// Whenever a cluster is the open primary, its accounts must add up to 0. Until a failover accepts a loss, it must
// also have every acknowledged transfer. If the standby answers a read, its accounts must add up to 0 too.
#include <gtest/gtest.h>

#include "cmd/partc-backup/mirror/steps.h"
#include "test/sim/marks/tool_world.h"

namespace cantle::sim {
namespace {

using proto::mirror::Command;
using proto::mirror::Phase;

class MirrorWorld final : ToolWorld {
 public:
  explicit MirrorWorld(uint64_t seed) : ToolWorld(seed, 2), random_((seed * 97) + 13) {
    for (size_t i = 0; i < sites_.size(); i++)
      state_.sites[i] = {.coord = coord_url(i), .cluster = "c", .uuid = sites_[i].world.cluster};
    state_.tables = {"q0", "q1"};  // a world cannot create tables, so the mirror adopts the existing ones
    CHECK(mirror::MirrorDirectory(path_).save(state_));
  }

  Verdict run() {
    sites_[0].start_clients();
    start_faults();
    for (const auto end = now() + 15s; now() < end && goes_on();) {
      const auto command = draw_command();
      const Duration longest = command == Command::run ? 2s : random_.chance(0.4) ? 500ms : 30s;
      (void)perform(command, first().scheduler.between(10ms, longest));
      if (goes_on()) audit_standby();
      if (goes_on()) audit(1s);
    }
    calm_down();
    if (goes_on()) finish();
    const auto one = first().verdict(), other = sites_[1].world.verdict();
    return {one.trace_hash ^ (other.trace_hash * 3), one.events + other.events, one.violation + other.violation};
  }

  // Promotions between the first and last faults whose totals were checked.
  uint64_t switchovers = 0, failovers = 0;
  uint64_t standby_reads = 0;
  int64_t standby_transfers() const { return sites_[1].acknowledged; }

 private:
  bool goes_on() { return !violated() && !partial_; }
  bool failed_over() const { return state_.roles.phase == Phase::promoting || state_.roles.phase == Phase::detached; }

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
    const daemon::GlobalFlags global;
    mirror::MirrorFlags flags;
    flags.accept_loss = flags.accept_unfenced = command == Command::failover && random_.chance(0.5);
    partc::Job job;
    mirror::MirrorDirectory directory(path_);
    CHECK(directory.load());
    auto status = run_tool(global, lifetime, [&](partc::Tool& tool) {
      return mirror::Steps(tool, flags, {.interval = 200ms, .timeout = 5s}, directory, job).run(command);
    });
    first().scheduler.note("mirror ended", status ? "" : status.error().text);
    observe(directory);
    lossless_ = lossless_ && !(flags.accept_loss && failed_over());
    return status;
  }

  void observe(mirror::MirrorDirectory& directory) {
    CHECK(directory.load());
    state_ = directory.state();
    // A failover leaves out a table that was being copied, and says so.
    partial_ = failed_over() && state_.tables.size() < kBankTables;
    const auto last = directory.segment(state_.primary()).value();
    followed_ = state_.roles.phase == Phase::following && last && last->segment().omitted.empty() &&
                last->segment().tables.size() == kBankTables &&
                std::ranges::none_of(last->segment().tables, &std::string::empty, &backup::SegmentTable::base_id);
    // Until its tables are fenced, the standby would acknowledge writes that the first copy overwrites.
    const auto stored = directory.segment(0).value();
    if (!sites_[0].writing || !stored || stored->segment().tables.size() < kBankTables) return;
    sites_[1].start_clients();
  }

  // The mirror may have been killed while it applied a segment.
  void audit_standby() {
    if (!followed_) return;
    const auto sums = std::make_shared<std::optional<BankCluster::Sums>>();
    sites_[state_.standby()].audit(sums);
    advance(now() + 100ms);
    if (!*sums) return;
    standby_reads++;
    if ((*sums)->accounts != 0)
      first().violation("the standby's accounts add up to " + std::to_string((*sums)->accounts));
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
      first().violation("a promotion lost " + std::to_string(acknowledged - transfers) + " acknowledged transfers");
    if (std::exchange(audited_generation_, state_.roles.generation) != state_.roles.generation && has_faults())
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
  mirror::State state_;
  Command last_ = Command::switchover;
  uint64_t audited_generation_ = 0;
  bool lossless_ = true, partial_ = false;
  bool followed_ = false;  // the last segment has every table
};

Verdict run_mirror(uint64_t seed) { return MirrorWorld(seed).run(); }
const Simulation mirror_simulation("mirror", run_mirror);

// A seed runs two clusters, so it gets fewer seeds than the other simulations.
TEST(SimMirror, every_promoted_standby_has_the_right_total) { run_seeds("mirror", narrow(25), run_mirror); }

TEST(SimMirror, the_workload_has_switchovers_and_failovers) {
  uint64_t switchovers = 0, failovers = 0, standby_reads = 0;
  int64_t standby_transfers = 0;
  for (uint64_t seed = 1;
       seed <= 30 && (switchovers == 0 || failovers == 0 || standby_transfers == 0 || standby_reads == 0); seed++) {
    MirrorWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    switchovers += world.switchovers;
    failovers += world.failovers;
    standby_reads += world.standby_reads;
    standby_transfers += world.standby_transfers();
  }
  EXPECT_GT(switchovers, 0U);
  EXPECT_GT(failovers, 0U);
  EXPECT_GT(standby_transfers, 0);
  EXPECT_GT(standby_reads, 0U);
}

}  // namespace
}  // namespace cantle::sim

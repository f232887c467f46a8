// The production partc archive and partc backup --all under faults, killed at random.
//
// Afterwards every instant that they stored is read as partc restore --at reads it. Its accounts must add up to 0, and
// it must have every transfer that was acknowledged before the command that stored it started.
#include "cmd/partc-backup/archive/archive.h"

#include <gtest/gtest.h>

#include "cmd/partc-backup/backup/restore_source.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "lib/common/model/key_mapping.h"
#include "test/sim/marks/tool_world.h"

namespace cantle::sim {
namespace {

class ArchiveWorld final : ToolWorld {
 public:
  explicit ArchiveWorld(uint64_t seed) : ToolWorld(seed, 1), random_((seed * 101) + 17) {
    global_.coord = coord_url(0);
    global_.cluster = "c";
    daemon::capture_output(&output_);
  }
  ~ArchiveWorld() override { daemon::capture_output(nullptr); }
  ArchiveWorld(const ArchiveWorld&) = delete;
  ArchiveWorld& operator=(const ArchiveWorld&) = delete;

  Verdict run() {
    sites_[0].start_clients();
    start_faults();
    for (const auto end = now() + 10s; now() < end && !violated(); advance(now() + 10ms))
      (void)store(random_.chance(0.3) ? sets_ : stream_, first().scheduler.between(10ms, 3s), false);
    calm_down();
    for (auto* target : {&stream_, &sets_}) {
      base::Status status = base::ok();
      for (int attempt = 0; attempt == 0 || (attempt < 3 && !status); attempt++) status = store(*target, 1min, true);
      if (!status) first().violation("no instant is stored after the faults: " + to_string(status.error()));
      if (const auto checked = check(*target); !checked) first().violation(checked.error().text);
    }
    return first().verdict();
  }

  uint64_t instants = 0;  // that were checked, and had more transfers than the one before

 private:
  struct Target {
    std::string path;
    std::map<uint64_t, int64_t> acknowledged{};  // by segment number: transfers that it must have
  };

  base::Status store(Target& target, Duration lifetime, bool once) {
    const auto acknowledged = sites_[0].acknowledged;
    backup::ArchiveFlags archive;
    archive.directory = target.path;
    archive.interval = "200ms";
    archive.backup_every = random_.chance(0.3) ? "0s" : "24h";
    archive.once = once;
    backup::BackupFlags set;
    set.table = target.path;
    set.all = true;
    auto status = run_tool(global_, lifetime, [&](partc::Tool& tool) -> base::Status {
      TRY(&target == &sets_ ? backup::run_backup(tool, set) : backup::run_archive(tool, archive));
      return base::ok();
    });
    if (const auto stored = backup::Archive::open(storage::open_local(target.path))) {
      for (const auto number : stored->numbers()) target.acknowledged.try_emplace(number, acknowledged);
      if (status) target.acknowledged[stored->newest()] = acknowledged;  // it may have replaced an idle segment
    }
    return status;
  }

  base::Result<BankCluster::Sums> restore(const Target& target, uint64_t time_ms) {
    backup::RestoreFlags flags;
    flags.directory = target.path;
    flags.at = backup::instant_text(time_ms);
    BankCluster::Sums sums;
    const auto read = [&](partc::Tool& tool) -> base::Status {
      TRY_ASSIGN(const auto sources, backup::open_sources(tool, flags));
      if (sources.size() != kBankTables) return base::fail(base::Code::corrupt, "a table is missing");
      for (const auto& source : sources)
        TRY(source.for_each([&](const backup::Record& record) {
          const bool account = model::key_mapping(source.manifest.table).user_key(record.key).starts_with('k');
          (account ? sums.accounts : sums.transfers) += std::stoll(std::string(record.value.value()));
          return base::ok();
        }));
      return base::ok();
    };
    TRY(run_tool(global_, 1s, read));
    return sums;
  }

  base::Status check(const Target& target) {
    TRY_ASSIGN(const auto archive, backup::Archive::open(storage::open_local(target.path)));
    int64_t transfers = 0;
    for (const auto& [number, acknowledged] : target.acknowledged) {
      TRY_ASSIGN(const auto reader, archive.segment(number));
      if (reader.segment().tables.size() < kBankTables) continue;  // a table was still being copied
      TRY_ASSIGN(const auto sums, restore(target, reader.segment().time_ms));
      first().scheduler.note("restored", number, reader.segment().time_ms, sums.transfers, acknowledged);
      const auto instant = "instant " + std::to_string(number);
      if (sums.accounts != 0)
        return base::fail(base::Code::corrupt, instant + ": the accounts add up to " + std::to_string(sums.accounts));
      if (sums.transfers < std::max(acknowledged, transfers))
        return base::fail(base::Code::corrupt, instant + " lacks acknowledged or earlier transfers");
      instants += sums.transfers > std::exchange(transfers, sums.transfers) ? 1 : 0;
    }
    return base::ok();
  }

  base::SeededRandom random_;
  daemon::GlobalFlags global_;
  std::string output_;
  Target stream_{path_ + "/stream"}, sets_{path_ + "/sets"};
};

Verdict run_archive(uint64_t seed) { return ArchiveWorld(seed).run(); }
const Simulation archive_simulation("archive", run_archive);

TEST(SimArchive, every_backup_and_restored_instant_has_the_right_total) {
  run_seeds("archive", narrow(25), run_archive);
}

TEST(SimArchive, instants_are_stored_during_the_transfers) {
  uint64_t instants = 0;
  for (uint64_t seed = 1; seed <= 5; seed++) {
    ArchiveWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    instants += world.instants;
  }
  EXPECT_GT(instants, 30U);
}

}  // namespace
}  // namespace cantle::sim

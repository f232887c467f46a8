// Pruning and auditing of archives that are built without a cluster.
#include "cmd/partc-backup/archive/archive.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <random>

#include "cmd/partc-backup/archive/audit.h"
#include "cmd/partc-backup/archive/pin.h"
#include "cmd/partc-backup/archive/prune.h"
#include "cmd/partc-backup/archive/table_state.h"
#include "cmd/partc-backup/storage/storage.h"
#include "lib/common/base/check.h"
#include "lib/common/base/random.h"

namespace cantle::backup {
namespace {

// Instant n has the time 1000 n, and sets the key "k" of every table to n.
class TestArchive {
 public:
  TestArchive() { reopen(); }
  ~TestArchive() {
    storage::fault_hook = nullptr;
    std::error_code ignored;
    std::filesystem::remove_all(path, ignored);
  }
  TestArchive(const TestArchive&) = delete;
  TestArchive& operator=(const TestArchive&) = delete;

  void reopen() {
    archive.reset();
    archive = std::make_unique<Archive>(Archive::open_for_writing(storage::open_local(path), cluster_).value());
  }

  // Writes backup format 1, which old archives have. Pruning saves final states in format 2.
  void back_up(const std::string& name, bool new_timeline, bool full = true) {
    auto& table = tables[name];
    const auto folder = archive->folder()->folder(name);
    auto directory = Directory::open_for_writing(folder).value();
    if (table.uuid.none()) table.uuid = model::TableUuid::draw(random_);
    Manifest manifest;
    manifest.number = directory.highest_number() + 1;
    manifest.id = std::to_string(random_.u64());
    manifest.table.name = table.name = name;
    manifest.table.table = table.uuid;
    manifest.timeline = table.timeline += new_timeline ? 1 : 0;
    manifest.base = full || new_timeline ? 0 : table.backup;
    manifest.base_id = table.base_id;
    const auto upload = folder->put(numbered_name(manifest.number, ".zst")).value();
    DataWriter data(upload->writer());
    CHECK(data.add({"k", "0"}) && data.flush());
    manifest.records = manifest.puts = 1;
    manifest.data = data.written();
    CHECK(upload->commit(manifest.data.bytes) && directory.commit(manifest));
    table.backup = manifest.number;
    table.base_id = manifest.id;
    table.since = archive->newest() + 1;
    table.continues = table.continues && !new_timeline;
  }

  void store() {
    const auto number = archive->newest() + 1;
    Cut cut{{.number = number, .id = random_.u64(), .time_ms = number * 1000, .interval_ms = 1000}, {}};
    for (auto& [name, table] : tables) {
      cut.segment.tables.push_back(table);
      CHECK(cut.changes.emplace_back(path).add({"k", std::to_string(number)}).has_value());
      table.continues = true;
      last_instants[{table.uuid, table.timeline}] = {name, number};
    }
    CHECK(archive->append(cut).has_value());
  }

  base::Status prune_at(uint64_t number) const {
    return prune(*archive, {number * 1000, [&](const auto&) { return Audit(*archive).run(); }, [](const auto&) {}});
  }

  // From the segments or from a final backup.
  bool restores(const std::string& name, uint64_t number) const {
    std::string value;
    const auto read = [&](const Record& record) {
      value = record.value.value_or("");
      return base::ok();
    };
    const auto restore = [&]() -> base::Status {
      if (const auto saved = archive->open_final({name, number})) return saved->directory.verify(saved->manifest, read);
      TRY_ASSIGN(const auto reader, archive->segment(number));
      TRY_ASSIGN(const auto states, load_tables(*archive, reader.segment(), {*reader.segment().find(name)}, ""));
      return states.front().for_each(read);
    };
    return restore() && value == std::to_string(number);
  }

  // In memory if possible, because every step syncs.
  const std::string path = (std::filesystem::exists("/dev/shm") ? "/dev/shm/" : testing::TempDir()) +
                           "cantle-archive-" + std::to_string(base::SystemRandom().u64());
  std::unique_ptr<Archive> archive;
  std::map<std::string, SegmentTable> tables;
  std::map<std::pair<model::TableUuid, uint64_t>, FinalBackup> last_instants;

 private:
  base::SeededRandom random_{1};
  model::ClusterUuid cluster_ = model::ClusterUuid::draw(random_);
};

TEST(Prune, keeps_recent_instants_and_the_end_of_every_history_although_storage_fails) {
  uint64_t removed = 0, finals = 0;
  for (uint32_t seed = 1; seed <= 20; seed++) {
    std::mt19937 random(seed);
    TestArchive world;
    for (uint64_t number = 1; number <= 40; number++) {
      const std::string name = random() % 2 == 0 ? "a" : "b";
      const auto action = random() % 10;
      if (action == 0 && world.tables.size() > 1) world.tables.erase(name);
      if (action >= 6 || number == 1) world.back_up(name, action == 6, action == 7);
      world.store();
      if (number % 5 != 0) continue;
      bool failed = false;
      storage::fault_hook = [&, left = random() % 150](auto, const auto&) mutable -> base::Status {
        if (left-- != 0) return base::ok();
        failed = true;
        return base::fail(base::Code::io_error, "injected");
      };
      const auto keep = number - (random() % 5);
      const auto pruned = world.prune_at(keep);
      storage::fault_hook = nullptr;
      ASSERT_EQ(pruned.has_value(), !failed) << "seed " << seed;
      world.reopen();
      for (auto n = world.archive->oldest(); n <= number; n++) {
        const auto reader = world.archive->segment(n).value();
        for (const auto& table : reader.segment().tables)
          ASSERT_TRUE((n < keep && table.since < world.archive->oldest()) || world.restores(table.name, n))
              << "seed " << seed;
      }
      ASSERT_LE(world.archive->oldest(), keep);
      for (const auto& [history, last] : world.last_instants)
        ASSERT_TRUE(world.restores(last.table, last.segment)) << "seed " << seed;
    }
    removed += world.archive->oldest() - 1;
    finals += world.archive->final_backups().size();
  }
  EXPECT_GT(removed, 300U);
  EXPECT_GT(finals, 40U);
}

TEST(Prune, removes_nothing_while_an_instant_is_pinned_or_the_newest_is_damaged) {
  TestArchive world;
  for (int i = 0; i < 3; i++) {
    world.back_up("t", false);
    world.store();
  }
  auto pin = pin_instant(world.archive->folder(), 2000, [](const auto& error) { ADD_FAILURE() << error.text; });
  ASSERT_TRUE(world.archive->folder()->put_bytes(".restore-1000-1-1", ""));  // expired
  ASSERT_TRUE(world.prune_at(3));
  EXPECT_FALSE(std::filesystem::exists(world.path + "/t/000001.zst"));
  pin.reset();
  std::filesystem::resize_file(world.path + "/t/000003.zst", 1);
  EXPECT_FALSE(world.prune_at(3));
  EXPECT_TRUE(world.restores("t", 2));
}

TEST(Prune, keeps_an_earlier_state_of_a_dropped_table_if_its_last_is_damaged) {
  TestArchive world;
  for (const char* name : {"t", "t", "other"}) {
    if (world.archive->newest() == 2) world.tables.clear();
    world.back_up(name, false);
    world.store();
  }
  std::filesystem::resize_file(world.path + "/t/000002.zst", 1);
  ASSERT_TRUE(world.prune_at(3));
  EXPECT_EQ(world.archive->oldest(), 3U);
  EXPECT_TRUE(world.restores("t", 1));
  EXPECT_TRUE(world.archive->open_final({"t", 1}).value().manifest.has_ranges());
}

// Table "gone" ends at instant 2, and "t" has a new base in each of five instants.
void drop_a_table(TestArchive& world) {
  world.back_up("gone", false);
  for (int number = 1; number <= 5; number++) {
    if (number == 3) world.tables.erase("gone");
    world.back_up("t", false);
    world.store();
  }
}

TEST(Prune, frees_a_full_disk_without_losing_a_state_that_it_cannot_save_yet) {
  for (const bool stays_full : {false, true}) {
    TestArchive world;
    drop_a_table(world);
    bool full = true;
    storage::fault_hook = [&](std::string_view call, const auto&) -> base::Status {
      if (call == "delete") full = stays_full;
      return call == "put" && full ? base::fail(base::Code::no_space, "full") : base::ok();
    };
    EXPECT_NE(world.prune_at(5).has_value(), stays_full);
    storage::fault_hook = nullptr;
    EXPECT_FALSE(std::filesystem::exists(world.path + "/t/000001.zst") || world.archive->numbers().contains(3));
    EXPECT_TRUE(world.restores("gone", 2));
    ASSERT_TRUE(world.prune_at(5));
    EXPECT_EQ(world.archive->oldest(), 5U);
    EXPECT_TRUE(world.restores("gone", 2) && world.restores("t", 5));
  }
}

TEST(Prune, removes_the_backups_of_a_dropped_table_after_any_interruption) {
  for (int deletes = 0;; deletes++) {
    TestArchive world;
    drop_a_table(world);
    storage::fault_hook = [left = deletes](std::string_view call, const auto&) mutable -> base::Status {
      return call == "delete" && left-- <= 0 ? base::fail(base::Code::io_error, "killed") : base::ok();
    };
    if (world.prune_at(5)) break;
    storage::fault_hook = nullptr;
    world.reopen();
    ASSERT_TRUE(world.prune_at(5));
    for (const char* file : {"/gone/000001.zst", "/.pruning-gone"})
      EXPECT_FALSE(std::filesystem::exists(world.path + file)) << file << " after " << deletes;
    EXPECT_TRUE(world.restores("gone", 2));
  }
}

TEST(Prune, reads_only_the_ends_of_a_run_and_lets_instants_continue) {
  TestArchive world;
  for (int i = 0; i <= 200; i++) {
    if (i % 200 == 0) world.back_up("t", false);
    world.store();
  }
  int reads = 0, calls = 0, longest = 0;
  storage::fault_hook = [&](std::string_view call, const std::string& name) {
    reads += call == "get" && name < world.archive->segment_path(201) ? 1 : 0;
    longest = std::max(longest, ++calls);
    return base::ok();
  };
  world.archive->folder()->set_tick([&] {
    world.store();
    calls = 0;
    return base::ok();
  });
  ASSERT_TRUE(world.prune_at(201));
  world.archive->folder()->set_tick({});
  EXPECT_EQ(reads, 2);
  EXPECT_LT(longest, 15);
  EXPECT_EQ(world.archive->oldest(), 201U);
  EXPECT_TRUE(world.restores("t", world.archive->newest()));
}

TEST(Audit, notices_a_file_that_is_truncated_after_it_was_read) {
  for (const char* file : {"/000002.segment", "/000003.segment", "/t/000001.zst", "/t/000002.zst"}) {
    TestArchive world;
    for (int i = 0; i < 4; i++) {
      if (i < 2) world.back_up("t", false, false);
      world.store();
    }
    Audit audit(*world.archive);
    ASSERT_TRUE(audit.run());
    std::filesystem::resize_file(world.path + file, 5);
    EXPECT_FALSE(audit.run()) << file;
    EXPECT_TRUE(audit.is_damaged(world.tables["t"]));
  }
}

TEST(Audit, notices_every_file_that_disappears_until_there_is_a_new_base) {
  for (const char* file :
       {"/000002.segment", "/000003.segment", "/t/000001.zst", "/t/000001.manifest", "/t/000002.zst"}) {
    TestArchive world;
    for (int i = 0; i < 3; i++) {
      if (i < 2) world.back_up("t", false, false);
      world.store();
    }
    Audit audit(*world.archive);
    ASSERT_TRUE(audit.run());
    std::filesystem::remove(world.path + file);
    EXPECT_FALSE(audit.run()) << file;
    EXPECT_TRUE(audit.is_damaged(world.tables["t"]));
    world.back_up("t", false);
    world.store();
    EXPECT_TRUE(audit.has_new_base() && audit.run());
  }
}

}  // namespace
}  // namespace cantle::backup

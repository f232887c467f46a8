// Index checksums, quarantine, migration, page checks and compaction.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <random>

#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/store/index/content.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/row_checksum.h"
#include "lib/store/index/suspect.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store::index_damage {
namespace {

using Records = std::map<std::string, model::Record>;
using Rows = std::map<std::string, std::string>;

std::string key_of(uint64_t n) { return "k" + std::to_string(10000 + n); }

void flush(Store& s) {
  for (int i = 0; i < 4; i++) s.pass(std::chrono::milliseconds(1100));
}

void flush_without_tick(Store& s) { s.hash(1); }

// Two replicas with the same records, next to each other in the index.
Records populate(Store& s, void (*apply)(Store&) = flush) {
  EXPECT_TRUE(s.open() && s.create(1, 1) && s.create(2, 2));
  Records records;
  std::vector<model::Record> block;
  for (uint64_t i = 0; i < 12; i += 2)
    block.push_back(records[key_of(i)] = put(key_of(i), std::string(i == 4 ? 9000 : 3, 'v'), 1 + i));
  EXPECT_TRUE(s.append(1, block) && s.append(2, block));
  s.run();
  apply(s);
  return records;
}

// Returns the number of reads that failed. All others must be right.
int failed_reads(Store& s, uint8_t p, const Records& records) {
  int failed = 0;
  for (uint64_t i = 0; i < 13; i++) {
    const auto got = s.get(p, key_of(i));
    if (got == "error " + record_damage().text)
      failed++;
    else
      EXPECT_EQ(got, records.contains(key_of(i)) ? records.at(key_of(i)).value : "none");
  }
  for (const bool reverse : {false, true}) {
    ScanRange range;
    range.reverse = reverse;
    size_t seen = 0;
    const auto end = s.engine->readers().scan(partition(p), range, [&](std::string_view key, const Found& found) {
      EXPECT_EQ(found.value, records.at(std::string(key)).value);
      return ++seen > 0;
    });
    EXPECT_TRUE(end ? seen == records.size() : is_record_damage(end.error()));
    failed += end ? 0 : 1;
  }
  s.run();
  return failed;
}

void repair(Store& s, const Records& records) {
  for (const auto& damage : s.engine->integrity().damaged()) {
    std::vector<model::Record> good;
    for (const auto& [key, record] : records)
      if (damage.interval.contains(key)) good.push_back(record);
    ASSERT_TRUE(s.wait([&](auto done) {
      return s.engine->integrity().replace(damage.partition, damage.interval, payload_of(good), done);
    }));
  }
}

TEST(IndexDamage, a_flipped_bit_is_never_served_and_can_be_repaired) {
  for (uint64_t seed = 0; seed < 150 && !HasFailure(); seed++) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    Store s;
    auto records = populate(s);
    ASSERT_TRUE(s.files.flip_bit(seed % 10 == 0 ? Db::pieces : Db::records, random()));
    if (seed % 2 == 1) {  // older and newer writes meet the damage first
      for (uint64_t i = 0; i < 12; i++) {
        const auto record = put(key_of(i), "late", 6);
        if (!records.contains(record.key) || records[record.key].version < record.version) records[record.key] = record;
        ASSERT_TRUE(s.append(1, {record}) && s.append(2, {record}));
      }
      flush(s);
    }
    EXPECT_GT(failed_reads(s, 1, records) + failed_reads(s, 2, records), 0);
    if (seed % 3 == 0) {
      flush(s);
      const auto damaged = s.engine->integrity().damaged();
      ASSERT_TRUE(s.open());
      EXPECT_EQ(s.engine->integrity().damaged(), damaged);
      EXPECT_GT(failed_reads(s, 1, records) + failed_reads(s, 2, records), 0);
    }
    repair(s, records);
    EXPECT_EQ(failed_reads(s, 1, records) + failed_reads(s, 2, records), 0);
    flush(s);
    EXPECT_TRUE(s.engine->index().health().damaged.empty());
    EXPECT_EQ(s.hash(1).hash, s.hash(2).hash);
    EXPECT_TRUE(s.fatal.empty());
  }
}

TEST(IndexDamage, replacing_with_nothing_gives_up_only_the_damaged_record) {
  for (const Db db : {Db::records, Db::pieces}) {
    Store s;
    auto records = populate(s);
    const auto lost = s.files.flip_bit(db, 0)->substr(4, 6);
    EXPECT_GT(failed_reads(s, 1, records), 0);
    EXPECT_EQ(failed_reads(s, 2, records), 0);
    repair(s, {});
    records.erase(lost);
    EXPECT_EQ(failed_reads(s, 1, records), 0);
  }
}

TEST(IndexDamage, a_damaged_catalog_row_or_header_rebuilds_the_index) {
  for (uint64_t seed = 0; seed < 30; seed++) {
    SCOPED_TRACE(seed);
    Store s;
    const auto records = populate(s);
    ASSERT_TRUE(s.files.flip_bit(std::array{Db::partitions, Db::extents, Db::meta}[seed % 3], seed * seed));
    ASSERT_TRUE(s.open());
    EXPECT_TRUE(s.engine->report().index_rebuilt);
    EXPECT_TRUE(s.engine->index().health().checksummed);
    EXPECT_EQ(failed_reads(s, 1, records), 0);
  }
}

TEST(IndexDamage, a_deduplication_row_with_a_damaged_key_stops_the_store) {
  Store s;
  populate(s);
  const SeriesKey key{partition(1), {1}, 7};
  {
    const auto txn = s.engine->index().begin().value();
    ASSERT_TRUE(write_series(*txn, key, {}) && txn->commit());
    ASSERT_TRUE(s.files.flip_bit(Db::series, 0));
    const auto reader = s.engine->index().reader();
    ASSERT_TRUE(reader->renew());
    EXPECT_FALSE(read_series(*reader, key));
  }
  flush(s);
  EXPECT_EQ(s.fatal.size(), 1U);
  ASSERT_TRUE(s.open());
  EXPECT_TRUE(s.engine->report().index_rebuilt);
}

TEST(IndexDamage, migration_survives_writes_and_a_crash_after_every_step) {
  Store s;
  ASSERT_TRUE(s.make_old_index());
  auto records = populate(s, flush_without_tick);
  uint64_t steps = 0;
  for (; !s.engine->index().health().checksummed; steps++) {
    for (const bool commit : {false, true}) {
      const auto txn = s.engine->index().begin().value();
      ASSERT_TRUE(txn->add_checksums(2) && (!commit || txn->commit()));
    }
    const auto record = records[key_of(steps * 5 % 13)] = put(key_of(steps * 5 % 13), "new", 100 + steps);
    ASSERT_TRUE(s.append(1, {record}) && s.append(2, {record}));
    s.run();
    flush_without_tick(s);
    ASSERT_TRUE(s.open());
    ASSERT_FALSE(s.engine->report().index_rebuilt);
    ASSERT_EQ(failed_reads(s, 1, records) + failed_reads(s, 2, records), 0);
  }
  EXPECT_GT(steps, 5U);
}

TEST(IndexDamage, an_old_index_gets_checksums_in_the_background) {
  Store s;
  ASSERT_TRUE(s.make_old_index());
  const auto records = populate(s, flush_without_tick);
  EXPECT_FALSE(s.engine->index().health().checksummed);
  flush(s);
  EXPECT_TRUE(s.engine->index().health().checksummed);
  EXPECT_EQ(failed_reads(s, 1, records), 0);
}

class IndexFile : public testing::Test {
 protected:
  IndexFile() {
    char name[] = "/tmp/cantle-index-XXXXXX";
    root = mkdtemp(name);
    dir = root + "/index";
  }
  ~IndexFile() override { std::filesystem::remove_all(root); }

  // Several commits, so that the file also holds outdated pages.
  std::unique_ptr<Index> build(uint64_t count, size_t value_bytes) {
    auto index = LmdbIndexFactory(dir).open().value();
    for (const char round : {'a', 'b', 'c'}) {
      const auto txn = index->begin().value();
      EXPECT_TRUE(write_meta(*txn, {}) && txn->add_checksums(1));
      for (uint64_t i = 0; i < count; i++)
        EXPECT_TRUE(
            txn->put(Db::records, key_of(i), rows[key_of(i)] = std::string(i == 9 ? 3000 : value_bytes, round)));
      EXPECT_TRUE(txn->commit());
    }
    return index;
  }
  // Whether every read succeeded. Those that do must be right.
  bool read_all(Index& index) {
    const auto reader = index.reader();
    if (!reader->renew()) return false;
    bool all = true;
    for (const bool batched : {false, true})
      for (const auto& [key, value] : rows) {
        if (batched) reader->fetch({&key, 1});
        const auto got = reader->get(Db::records, key);
        EXPECT_TRUE(got ? *got == value : got.error().code == base::Code::corrupt) << key;
        all = all && got;
      }
    Rows seen;
    const auto cursor = reader->cursor(Db::records).value();
    auto at = cursor->seek("");
    for (; at && *at; at = cursor->next()) seen.emplace((*at)->key, (*at)->value);
    EXPECT_TRUE(!at || seen == rows);
    return all && at;
  }
  std::string load(size_t size) const {
    std::string bytes(size, '\0');
    std::ifstream(dir + "/data.mdb").read(bytes.data(), static_cast<std::streamsize>(size));
    return bytes;
  }
  void save(const std::string& bytes) const { std::fstream(dir + "/data.mdb") << bytes; }

  std::string root, dir;
  Rows rows;
};

TEST_F(IndexFile, no_flipped_bit_gives_a_wrong_answer) {
  const auto good = load(build(60, 150)->space(false)->file_bytes);
  std::vector<size_t> targets;  // bytes near something other than padding and values
  for (size_t at = 2; at < good.size(); at++)
    if (good[at] != good[at - 1] || good[at] != good[at - 2]) targets.push_back(at);
  std::mt19937_64 random(static_cast<uint64_t>(GTEST_FLAG_GET(random_seed)));
  int rebuilt = 0, repaired = 0;
  for (int round = 0; round < 400 && !HasFailure(); round++) {
    auto bytes = good;
    const size_t at = targets[random() % targets.size()], bit = random() % 8;
    SCOPED_TRACE(std::to_string(at) + " bit " + std::to_string(bit));
    bytes[at] = static_cast<char>(bytes[at] ^ 1 << bit);
    save(bytes);
    std::filesystem::remove(dir + "/suspect");
    const auto index = LmdbIndexFactory(dir).open();
    if (index && read_all(**index)) continue;
    if (!index || !(*index)->health().condemned.empty()) {
      EXPECT_TRUE(index || index.error().code == base::Code::corrupt) << index.error().text;
      rebuilt++;
      continue;
    }
    const auto txn = (*index)->begin().value();
    for (const auto& keys : (*index)->health().damaged) {
      ASSERT_TRUE(txn->lift_quarantine(keys));
      for (const auto& [key, value] : rows) ASSERT_TRUE(!keys.contains(key) || txn->put(Db::records, key, value));
    }
    ASSERT_TRUE(txn->commit());
    EXPECT_TRUE(read_all(**index));
    repaired++;
  }
  EXPECT_GT(rebuilt, 10);
  EXPECT_GT(repaired, 10);
}

TEST_F(IndexFile, a_page_that_loses_a_row_while_open_is_detected) {
  const auto index = build(60, 150);
  auto bytes = load(index->space(false)->file_bytes);
  constexpr size_t kRowCountAt = 12;
  const auto page = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  std::string stored;
  checksum_row(Db::records, key_of(0), rows[key_of(0)], stored);
  bytes[bytes.rfind(stored) / page * page + kRowCountAt] -= 2;
  save(bytes);
  EXPECT_FALSE(read_all(*index));
  EXPECT_NE(index->health().condemned, "");
}

TEST_F(IndexFile, a_database_that_loses_its_name_while_open_does_not_look_empty) {
  const auto index = build(3, 10);
  auto bytes = load(index->space(false)->file_bytes);
  for (size_t at = 0; (at = bytes.find("records", at)) != std::string::npos;) bytes[at + 6] = 'r';
  save(bytes);
  EXPECT_FALSE(read_all(*index));
  EXPECT_NE(index->health().condemned, "");
}

TEST_F(IndexFile, only_a_crash_inside_lmdb_marks_the_index) {
  build(1, 1);
  const auto crash = [&](int signal, bool inside) {
    ::signal(signal, SIG_DFL);  // a sanitizer's handler would report the crash
    mark_suspect_on_crash(dir);
    const LmdbCall call(inside);
    ::raise(signal);
  };
  for (const int signal : {SIGSEGV, SIGABRT}) {
    EXPECT_EXIT(crash(signal, false), testing::KilledBySignal(signal), "");
    EXPECT_TRUE(LmdbIndexFactory(dir).open());
    EXPECT_EXIT(crash(signal, true), testing::KilledBySignal(signal), "");
    EXPECT_FALSE(LmdbIndexFactory(dir).open());
    EXPECT_TRUE(LmdbIndexFactory(dir).set_aside("test"));
  }
}

TEST_F(IndexFile, only_a_bus_error_in_the_data_file_marks_the_index) {
  build(1, 1);
  const auto read_past_end = [&](const std::string& name) {
    ::signal(SIGBUS, SIG_DFL);  // a sanitizer's handler would report the crash
    mark_suspect_on_crash(dir);
    const LmdbCall call(true);
    const int fd = ::open((dir + name).c_str(), O_RDONLY);
    const off_t past_end = off_t{1} << 30;
    return *static_cast<volatile char*>(::mmap(nullptr, 1, PROT_READ, MAP_SHARED, fd, past_end));
  };
  EXPECT_EXIT(read_past_end("/lock.mdb"), testing::KilledBySignal(SIGBUS), "");
  EXPECT_TRUE(LmdbIndexFactory(dir).open());
  EXPECT_EXIT(read_past_end("/data.mdb"), testing::KilledBySignal(SIGBUS), "");
  EXPECT_FALSE(LmdbIndexFactory(dir).open());
}

TEST_F(IndexFile, a_damaged_lock_file_is_no_damage_to_the_index) {
  build(1, 1);
  // As another process would, this keeps LMDB from initializing the file again.
  const int fd = ::open((dir + "/lock.mdb").c_str(), O_RDWR);
  struct flock shared {};
  shared.l_type = F_RDLCK;
  shared.l_len = 1;
  ASSERT_EQ(::fcntl(fd, F_OFD_SETLK, &shared), 0);
  ASSERT_EQ(::pwrite(fd, "junk", 4, 0), 4);
  const auto refused = LmdbIndexFactory(dir).open();
  ::close(fd);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, base::Code::io_error) << refused.error().text;
  EXPECT_TRUE(read_all(*LmdbIndexFactory(dir).open().value()));
}

// replpush can be the only process that reads a damaged row, and only partd can rebuild the index.
TEST_F(IndexFile, the_writer_learns_that_another_daemon_condemned_the_index) {
  build(1, 1);
  int start[2];
  ASSERT_EQ(::pipe(start), 0);
  const pid_t child = ::fork();  // before the index is open, because LMDB handles do not survive a fork
  if (char byte = 0; child == 0) {
    ::close(start[1]);
    mark_suspect_on_crash(dir);
    if (::read(start[0], &byte, 1) == 0) open_lmdb(dir, {.write = false}).value()->condemn("found by a reader");
    ::_exit(0);
  }
  const auto writer = LmdbIndexFactory(dir).open().value();
  EXPECT_EQ(writer->health().condemned, "");
  for (const int fd : start) ::close(fd);
  ASSERT_EQ(::waitpid(child, nullptr, 0), child);
  EXPECT_TRUE(writer->health().condemned.ends_with("found by a reader"));

  MemIndexFiles files;
  const auto simulated_writer = MemIndexFactory(files).open().value();
  MemIndexFactory(files).open().value()->condemn("found by a reader");
  EXPECT_EQ(simulated_writer->health().condemned, "found by a reader");
}

TEST_F(IndexFile, a_slow_reader_is_reported_and_left_running) {
  Store s;
  s.lanes = std::make_unique<InlineExecutor>();
  int start[2], ready[2];
  ASSERT_TRUE(::pipe(start) == 0 && ::pipe(ready) == 0);
  char byte = 0;
  const pid_t child = ::fork();  // before the index is open, because LMDB handles do not survive a fork
  if (child == 0) {
    ::close(start[1]);
    if (::read(start[0], &byte, 1) != 1) ::_exit(1);
    const auto reader = open_lmdb(dir, {}).value()->reader();
    ::_exit(reader->renew() && ::write(ready[1], &byte, 1) == 1 && ::read(start[0], &byte, 1) == 0 ? 0 : 1);
  }
  ::close(ready[1]);
  LmdbIndexFactory factory(dir);
  s.engine = Engine::open({s.disk, factory, s.gate, s.clock}, s.config, s.identity).value();
  EXPECT_TRUE(::write(start[1], &byte, 1) == 1 && ::read(ready[0], &byte, 1) == 1);
  EXPECT_TRUE(s.create(1, 1));
  s.settle();
  EXPECT_EQ(s.engine->status().stale_readers, std::vector<int>{child});
  for (const int fd : {start[0], start[1], ready[0]}) ::close(fd);
  int status = -1;
  ::waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
  s.kill();
}

TEST_F(IndexFile, random_writes_and_compactions_pass_the_audit) {
  const auto index = build(1, 1);
  std::mt19937_64 random(2);
  for (int round = 0; round < 40; round++) {
    const auto txn = index->begin().value();
    for (uint64_t n = random() % 600; n > 0; n--) {
      const uint64_t k = random() % 800;
      const auto key = key_of(k) + std::string(k % 300, 'x');
      rows.erase(key);
      if (round % 20 > 10)
        ASSERT_TRUE(txn->del(Db::records, key));
      else
        ASSERT_TRUE(txn->put(Db::records, key, rows[key] = std::string(random() % (n % 4 == 0 ? 20000 : 99), 'v')));
    }
    ASSERT_TRUE(txn->commit());
    for (Compaction progress; round % 7 == 0 && !index->compact(progress).value();) continue;
    const auto audited = audit_index(dir);
    ASSERT_TRUE(audited) << round << " " << audited.error().text;
  }
  EXPECT_TRUE(read_all(*index));
}

TEST_F(IndexFile, compaction_returns_space_but_spares_open_snapshots) {
  const auto index = build(500, 3000);
  const auto compact = [&] {
    for (Compaction progress; !index->compact(progress).value();) continue;
    return index->space(false)->allocated_bytes;
  };
  const auto reader = index->reader();
  ASSERT_TRUE(reader->renew());
  const auto txn = index->begin().value();
  for (const auto& [key, value] : rows) ASSERT_TRUE(txn->del(Db::records, key));
  ASSERT_TRUE(txn->commit());
  const auto held = compact();
  for (const auto& [key, value] : rows) ASSERT_EQ(reader->get(Db::records, key).value(), value);
  reader->reset();
  EXPECT_LT(compact(), held / 10);
}

}  // namespace
}  // namespace cantle::store::index_damage

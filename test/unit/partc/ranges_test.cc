#include <gtest/gtest.h>

#include <random>

#include "cmd/partc-backup/backup/directory.h"
#include "cmd/partc-backup/backup/logic/changed_keys.h"
#include "cmd/partc-backup/backup/ranges/range_check.h"
#include "cmd/partc-backup/backup/ranges/range_writer.h"

namespace cantle::backup {
namespace {

using Contents = std::map<std::string, std::string>;
constexpr uint64_t kTestRangeBytes = 1000;

// Counts what a remote would transfer and stage.
class CountingStorage final : public storage::Storage {
 public:
  CountingStorage() : Storage("memory", nullptr) {}

  base::Result<std::unique_ptr<storage::Upload>> put(const std::string& name) override {
    return std::make_unique<Pending>(objects, name);
  }
  base::Result<storage::Object> get(const std::string& name) override {
    if (!objects.contains(name)) return base::fail(base::Code::not_found, name + " is missing");
    const auto release = [this](const std::string* bytes) {
      staged -= bytes->size();
      delete bytes;
    };
    const std::shared_ptr<const std::string> bytes(new std::string(objects.at(name)), release);
    downloads++;
    staged += bytes->size();
    staged_max = std::max(staged_max, staged);
    return storage::Object{[bytes](uint64_t at, size_t size) { return bytes->substr(at, size); }, bytes->size()};
  }
  base::Result<storage::Names> list() override {
    storage::Names names;
    for (const auto& object : objects) names.push_back(object.first);
    return names;
  }
  base::Result<storage::Sizes> list_sizes() override {
    storage::Sizes sizes;
    for (const auto& [name, bytes] : objects) sizes[name] = bytes.size();
    return sizes;
  }
  base::Result<storage::Checksums> checksums(const storage::Names& names) override {
    storage::Checksums found;
    for (const auto& name : names)
      if (has_checksums && objects.contains(name)) found[name] = base::to_hex(base::hash128(objects.at(name)));
    return found;
  }
  base::Status remove(const storage::Names& names) override {
    for (const auto& name : names) objects.erase(name);
    return base::ok();
  }
  StoragePtr folder(const std::string&) override { return nullptr; }
  base::Result<Lock> lock() override { return Lock(); }
  bool remote() const override { return true; }

  Contents objects;
  size_t downloads = 0, staged = 0, staged_max = 0;
  bool has_checksums = false;

 private:
  class Pending final : public storage::Upload {
   public:
    Pending(Contents& all, std::string name) : all_(all), name_(std::move(name)) {}
    storage::WriteAt writer() override {
      return [this](uint64_t at, std::string_view bytes) {
        bytes_.replace(at, bytes.size(), bytes);
        return base::ok();
      };
    }
    base::Status commit(uint64_t size) override {
      all_[name_] = bytes_.substr(0, size);
      return base::ok();
    }

   private:
    Contents& all_;
    std::string name_, bytes_;
  };
};

class Ranges : public testing::Test {
 protected:
  Ranges() { start(0); }

  void start(unsigned seed) {
    random_.seed(seed);
    folder_ = std::make_shared<CountingStorage>();
    manifest_ = {};
    manifest_.number = manifest_.range_mib = 1;
    manifest_.table.name = "t";
    manifest_.ranges.emplace_back();
  }
  static std::string key(size_t n) { return std::to_string(1000 + n); }
  std::string value() {
    std::string bytes(40, '\0');
    for (auto& byte : bytes) byte = static_cast<char>(random_());
    return bytes;
  }
  Contents fill(size_t count) {
    Contents table;
    RangeWriter writer(*folder_, manifest_, kTestRangeBytes);
    for (size_t n = 0; n < count; n++) EXPECT_TRUE(writer.apply({key(n), table[key(n)] = value()}));
    EXPECT_TRUE(writer.finish());
    count_ranges(manifest_);
    return table;
  }
  // Through the manifest's text.
  base::Result<Contents> stored(ChainReader changes = {}) const {
    CountingStorage copy;
    copy.objects = folder_->objects;
    Contents table;
    const auto add = [&](const Record& record) {
      EXPECT_TRUE(table.empty() || table.rbegin()->first < record.key);
      table.emplace(record.key, record.value.value());
      return base::ok();
    };
    TRY_ASSIGN(const auto parsed, parse_manifest(manifest_text(manifest_)));
    TRY(read_ranges(copy, parsed, std::move(changes), add));
    return table;
  }
  void replace(RangeWriter& writer, const Contents& table, const model::Interval& keys) {
    ASSERT_TRUE(writer.begin_replace(keys.begin));
    for (const auto& [name, bytes] : table) ASSERT_TRUE(!keys.contains(name) || writer.replace({name, bytes}));
    ASSERT_TRUE(writer.end_replace(keys.end));
  }

  std::mt19937 random_;
  std::shared_ptr<CountingStorage> folder_;
  Manifest manifest_;
};

std::optional<std::string> value_in(const Contents& table, const std::string& key) {
  const auto found = table.find(key);
  return found == table.end() ? std::nullopt : std::optional(found->second);
}

TEST_F(Ranges, every_pass_and_every_saved_progress_restores_with_bounded_staging) {
  constexpr size_t kKeys = 200;
  for (unsigned seed = 0; seed < 12; seed++) {
    SCOPED_TRACE(seed);
    start(seed);
    Contents table;
    for (int round = 0; round < 25; round++, manifest_.number++) {
      const auto before = table;
      const size_t first = random_() % kKeys, last = first + random_() % (kKeys - first);
      const auto changed = random_() % 101, deleted = random_() % 4 == 0 ? 100 : random_() % 40;
      for (auto n = first; n <= last; n++) {
        if (random_() % 100 >= changed) continue;
        table[key(n)] = value();
        if (random_() % 100 < deleted) table.erase(key(n));
      }
      RangeWriter writer(*folder_, manifest_, kTestRangeBytes, [&](const std::string& done) {
        const auto found = stored().value();
        for (size_t n = 0; n < kKeys; n++) {
          const auto state = value_in(found, key(n));
          EXPECT_TRUE(state == value_in(table, key(n)) || (key(n) >= done && state == value_in(before, key(n)))) << n;
        }
        return base::ok();
      });
      if (random_() % 2 == 0) {
        replace(writer, table, {random_() % 4 == 0 ? "" : key(first), key(first + 1)});
        if (first < last) replace(writer, table, {key(first + 1), random_() % 4 == 0 ? "" : key(last + 1)});
      } else {
        for (auto n = first; n <= last; n++) ASSERT_TRUE(writer.apply({key(n), value_in(table, key(n))}));
      }
      ASSERT_TRUE(writer.finish());
      ASSERT_EQ(stored().value(), table);
    }
    EXPECT_GT(manifest_.ranges.size(), 5U);
    EXPECT_LT(folder_->staged_max, 3.2 * kTestRangeBytes);
    for (const auto& object : folder_->objects) EXPECT_LT(object.second.size(), 1.2 * kTestRangeBytes);
  }
}

TEST_F(Ranges, a_change_reads_one_range_and_stores_only_itself) {
  auto table = fill(500);
  const auto files = folder_->objects.size();
  ASSERT_GT(files, 20U);
  manifest_.number++;
  RangeWriter writer(*folder_, manifest_, kTestRangeBytes);
  ASSERT_TRUE(writer.apply({key(250), table[key(250)] = "new"}));
  ASSERT_TRUE(writer.finish());
  count_ranges(manifest_);
  EXPECT_EQ(folder_->downloads, 1U);
  EXPECT_LT(manifest_.data.bytes, 50U);
  EXPECT_TRUE(verify_new_ranges(*folder_, manifest_));
  EXPECT_EQ(folder_->downloads, 3U);
  replace(writer, table, {});
  ASSERT_TRUE(writer.finish());
  EXPECT_EQ(folder_->objects.size(), files + 1);
}

TEST_F(Ranges, a_range_with_too_many_files_is_rewritten) {
  auto table = fill(2);
  RangeWriter writer(*folder_, manifest_, 100 * kTestRangeBytes);
  for (size_t round = 0; round < kRangeFilesMax; round++) {
    ASSERT_TRUE(writer.apply({key(0), table[key(0)] = value()}));
    ASSERT_TRUE(writer.finish());
    ASSERT_EQ(stored().value(), table);
  }
  EXPECT_EQ(manifest_.ranges.at(0).files.size(), 1U);
}

TEST_F(Ranges, later_changes_apply_unless_the_stored_version_is_higher) {
  const auto version = [](char last) {
    return model::Version::from_bytes(std::string(model::Version{}.view().size(), last)).value();
  };
  RangeWriter writer(*folder_, manifest_, 1);
  for (const char* name : {"b", "d", "f"}) ASSERT_TRUE(writer.apply({name, "stored", 0, version(2)}));
  ASSERT_TRUE(writer.finish());
  const auto upload = folder_->put("changes").value();
  DataWriter out(upload->writer());
  for (const auto& change : {Record{"a", "new"}, Record{"b", std::nullopt, 0, version(3)}, Record{"c", std::nullopt},
                             Record{"d", "stale", 0, version(1)}, Record{"f", "new"}, Record{"g", "new"}})
    ASSERT_TRUE(out.add(change));
  ASSERT_TRUE(out.flush() && upload->commit(out.written().bytes));
  const DataReader changes("changes", folder_->get("changes")->read, out.written());
  EXPECT_EQ(stored(ChainReader::open({changes}, true).value()).value(),
            (Contents{{"a", "new"}, {"d", "stored"}, {"f", "new"}, {"g", "new"}}));
}

TEST_F(Ranges, a_missing_damaged_or_swapped_file_is_found) {
  fill(60);
  const auto intact = folder_->objects;
  const auto first = range_file_name(manifest_.ranges.at(0).files.at(0));
  const auto second = range_file_name(manifest_.ranges.at(1).files.at(0));
  for (int fault = 0; fault < 4; fault++) {
    folder_->objects = intact;
    if (fault == 0) folder_->objects.erase(second);
    if (fault == 1) folder_->objects[second][40] ^= 1;
    if (fault == 2) folder_->objects[second] = intact.at(first);
    if (fault == 3) manifest_.ranges[1].records++;
    const auto found = stored();
    ASSERT_FALSE(found) << fault;
    EXPECT_EQ(found.error().code, base::Code::corrupt);
  }
}

TEST_F(Ranges, a_file_of_the_wrong_size_is_found_without_reading_it) {
  fill(60);
  const auto& range = manifest_.ranges.at(1);
  auto& file = folder_->objects.at(range_file_name(range.files.at(0)));
  const auto intact = file;
  folder_->downloads = 0;
  for (const auto& bytes : {std::string(), intact.substr(1), intact + "x", intact}) {
    file = bytes;
    EXPECT_EQ(Directory::open_for_writing(folder_)->require_range(range).has_value(), bytes == intact);
  }
  EXPECT_EQ(folder_->downloads, 0U);
}

TEST_F(Ranges, exactly_the_damaged_ranges_are_read_from_the_table_again) {
  for (unsigned seed = 0; seed < 40; seed++) {
    SCOPED_TRACE(seed);
    start(seed);
    auto table = fill(200);
    manifest_.number++;
    RangeWriter writer(*folder_, manifest_, kTestRangeBytes);
    for (size_t n = 0; n < 200; n += 1 + random_() % 30) ASSERT_TRUE(writer.apply({key(n), table[key(n)] = value()}));
    ASSERT_TRUE(writer.finish());
    const auto victim =
        std::next(folder_->objects.begin(), static_cast<ptrdiff_t>(random_() % folder_->objects.size()));
    KeyIntervals expected;
    for (size_t index = 0; index < manifest_.ranges.size(); index++)
      for (const auto& file : manifest_.ranges[index].files)
        if (range_file_name(file) == victim->first)
          expected.push_back({manifest_.ranges[index].begin, range_end(manifest_, index)});
    const size_t at = random_() % victim->second.size();
    if (seed % 3 == 0) victim->second[at] ^= 1;
    if (seed % 3 == 1) victim->second.resize(at);
    if (seed % 3 == 2) folder_->objects.erase(victim);

    const auto directory = Directory::open_for_writing(folder_).value();
    ASSERT_EQ(drop_damaged_ranges(directory, manifest_, {2000, 1000, 7000}, false).value().size(), expected.size());
    ASSERT_EQ(manifest_.unread, unite(expected, {}));
    for (const auto& keys : manifest_.unread) replace(writer, table, keys);
    ASSERT_TRUE(writer.finish());
    EXPECT_EQ(stored().value(), table);
  }
}

TEST_F(Ranges, a_file_is_read_again_only_if_the_storage_reports_another_checksum_or_none) {
  fill(60);
  const size_t files = folder_->objects.size();
  // Returns the numbers of downloads and of damaged ranges.
  const auto check = [&] {
    manifest_ = parse_manifest(manifest_text(manifest_)).value();
    folder_->downloads = 0;
    const auto damage =
        drop_damaged_ranges(Directory::open_for_writing(folder_).value(), manifest_, {1}, false).value();
    return std::vector{folder_->downloads, damage.size()};
  };
  using Counts = std::vector<size_t>;
  for (int round = 0; round < 2; round++) EXPECT_EQ(check(), (Counts{files, 0}));
  folder_->has_checksums = true;
  EXPECT_EQ(check(), (Counts{files, 0}));
  EXPECT_EQ(check(), (Counts{0, 0}));
  forget_checksums(manifest_);
  EXPECT_EQ(check(), (Counts{files, 0}));
  folder_->objects.begin()->second[20] ^= 1;
  EXPECT_EQ(check(), (Counts{1, 1}));
}

TEST_F(Ranges, a_range_counts_as_read_only_when_all_its_files_were) {
  manifest_.started_ms = 1;
  auto table = fill(60);
  manifest_.number = manifest_.started_ms = 2;
  bool divided = false;
  RangeWriter writer(*folder_, manifest_, kTestRangeBytes, [&](const std::string&) {
    // The first range is divided before its old file has been read to the end.
    if (!std::exchange(divided, true)) {
      EXPECT_EQ(manifest_.ranges[0].read_ms, 1U);
    }
    return base::ok();
  });
  for (size_t n = 0; n < 30; n++) ASSERT_TRUE(writer.apply({key(0) + key(n), value()}));
  ASSERT_TRUE(writer.finish());
  ASSERT_TRUE(divided);
  const auto parsed = parse_manifest(manifest_text(manifest_)).value();
  EXPECT_EQ(parsed.ranges.at(1).read_ms, 2U);
  EXPECT_EQ(parsed.ranges.back().read_ms, 1U);
}

TEST_F(Ranges, pruning_keeps_the_files_of_a_chain_whose_first_manifest_is_lost) {
  const auto directory = [&] { return Directory::open_for_writing(folder_).value(); };
  const auto table = fill(60);
  ASSERT_TRUE(directory().commit(manifest_));
  for (manifest_.number = 2; manifest_.number <= 3; manifest_.number++) {
    manifest_.base = manifest_.number - 1;
    ASSERT_TRUE(directory().commit(manifest_));
  }
  folder_->objects.erase("000001.manifest");
  ASSERT_TRUE(directory().remove(directory().unused_below(3).value()));
  ASSERT_TRUE(stored());
  EXPECT_EQ(stored().value(), table);
}

TEST_F(Ranges, progress_is_no_backup_and_a_commit_removes_what_it_does_not_use) {
  const auto directory = [&] { return Directory::open_for_writing(folder_).value(); };
  fill(60);
  const auto files = folder_->objects.size();
  manifest_.unread = {{"a", "b"}, {"c", ""}};
  ASSERT_TRUE(directory().save_progress(manifest_));
  EXPECT_FALSE(Directory::open(folder_));
  EXPECT_EQ(directory().next_range_number(), 1U);
  EXPECT_TRUE(directory().progress().value() == manifest_);
  auto lost = folder_->objects.extract(folder_->objects.begin());
  EXPECT_FALSE(directory().progress().value());
  folder_->objects.insert(std::move(lost));
  folder_->objects[range_file_name({1, 7})] = "stored after the progress";
  manifest_.unread.clear();
  ASSERT_TRUE(directory().commit(manifest_));
  EXPECT_EQ(folder_->objects.size(), files + 1);
  EXPECT_TRUE(directory().require_files(1));
  ASSERT_TRUE(directory().remove(directory().unused_below(2).value()));
  EXPECT_TRUE(folder_->objects.empty());
}

TEST_F(Ranges, a_manifest_with_invalid_ranges_is_refused) {
  const auto text = std::string(without_checksum(manifest_text(manifest_)).value());
  EXPECT_TRUE(parse_manifest(with_checksum(text + "ranges: ,0 61,1,1-2-3-4\n")));
  for (const char* line : {"ranges:", "ranges: 61,0", "ranges: ,0 62,0 61,0", "ranges: ,1,2-2-3-4", "ranges: ,1,1-2-3",
                           "ranges: ,0 6x,0", "unread: 62,61", "unread: 61, 62,63", "range_mib: 0", "read_ms: x"})
    EXPECT_FALSE(parse_manifest(with_checksum(text + line + "\n"))) << line;
}

constexpr uint64_t kDayMs = uint64_t{24} * 3600 * 1000, kWeekMs = 7 * kDayMs;

TEST(Reread, daily_backups_read_a_seventh_each) {
  std::vector<StoredRange> ranges(700, {kRereadBytesMin, kDayMs});
  for (uint64_t now = 2 * kDayMs; now < 30 * kDayMs; now += kDayMs) {
    const auto chosen = ranges_to_reread(ranges, {now, now - kDayMs, kWeekMs});
    EXPECT_NEAR(static_cast<double>(chosen.size()), 100, 1);
    for (const auto index : chosen) ranges[index].read_ms = now;
  }
}

TEST(Reread, no_range_stays_unread_for_a_period) {
  std::mt19937_64 random(1);
  std::vector<StoredRange> ranges(200);
  uint64_t now = 100 * kWeekMs;
  for (int run = 0; run < 500; run++) {
    const auto previous = now;
    now = run % 50 == 49 ? now - kWeekMs : now + (random() % (run % 10 == 0 ? 2 * kWeekMs : kDayMs));
    for (auto& range : ranges)
      if (run == 0 || random() % 20 == 0) range.bytes = 1 + (random() % (8 * kRereadBytesMin));
    for (const auto index : ranges_to_reread(ranges, {now, previous, kWeekMs})) ranges[index].read_ms = now;
    for (const auto& range : ranges) ASSERT_TRUE(range.read_ms <= now && now - range.read_ms < kWeekMs) << run;
  }
}

TEST(Reread, a_small_table_and_a_period_of_zero_read_everything) {
  EXPECT_EQ(ranges_to_reread({{10, 5}, {0, 0}, {10, 4}}, {5, 5, kWeekMs}), (std::vector<size_t>{2, 0}));
  const std::vector<StoredRange> large(3, {kRereadBytesMin, 5});
  EXPECT_EQ(ranges_to_reread(large, {5, 5, kWeekMs}).size(), 1U);
  EXPECT_EQ(ranges_to_reread(large, {5, 5, 0}).size(), 3U);
}

TEST(ChangedKeys, a_partition_is_skipped_exactly_if_all_its_keys_had_its_position) {
  std::mt19937 random(1);
  const auto draw = [&] {
    proto::watch::Cursor cursor;
    std::string begin;
    for (const char* end : {"b", "c", "d", "e", ""}) {
      if (*end != '\0' && random() % 2 == 0) continue;
      auto& position = cursor.positions.emplace_back();
      position.keys = {std::exchange(begin, end), end};
      position.lsn = model::Lsn{random() % 8 / 7};
      position.epoch = model::Epoch{random() % 8 / 7};
      if (random() % 8 != 0) position.crc = random() % 8 / 7;
    }
    return cursor;
  };
  const auto at = [](const proto::watch::Cursor& cursor, const std::string& key) {
    return *std::find_if(cursor.positions.begin(), cursor.positions.end(),
                         [&](const auto& position) { return position.keys.contains(key); });
  };
  const std::vector<std::string> keys{"a", "b", "c", "d", "e"};
  for (int round = 0; round < 2000; round++) {
    const auto before = draw();
    auto now = draw();
    const auto changed = changed_keys(before, now);
    for (const auto& key : keys) {
      const auto position = at(now, key);
      const bool same = position.crc && std::all_of(keys.begin(), keys.end(), [&](const std::string& other) {
                          auto earlier = at(before, other);
                          earlier.keys = position.keys;
                          return !position.keys.contains(other) || earlier == position;
                        });
      ASSERT_EQ(overlaps(changed, {key, key + '\0'}), !same) << round << " " << key;
      ASSERT_EQ(whole_partitions({{key, key + '\0'}}, now), KeyIntervals{position.keys});
    }
    now.timeline.value++;
    ASSERT_EQ(changed_keys(before, now), KeyIntervals(1));
  }
}

TEST(ChangedKeys, intervals_are_united_and_trimmed) {
  const auto united = unite({{"", "b"}, {"d", "e"}, {"g", ""}}, {{"a", "a1"}, {"b", "c"}, {"f", "h"}, {"x", "y"}});
  EXPECT_EQ(united, (KeyIntervals{{"", "c"}, {"d", "e"}, {"f", ""}}));
  EXPECT_EQ(keys_from(united, "e"), (KeyIntervals{{"f", ""}}));
  EXPECT_EQ(keys_from(united, "d1"), (KeyIntervals{{"d1", "e"}, {"f", ""}}));
  EXPECT_EQ(subtract(united, {{"a", "b"}, {"b1", "d1"}, {"e", "f"}, {"x", ""}}),
            (KeyIntervals{{"", "a"}, {"b", "b1"}, {"d1", "e"}, {"f", "x"}}));
  EXPECT_EQ(subtract(united, united), KeyIntervals());
  EXPECT_EQ(subtract(KeyIntervals(1), united), (KeyIntervals{{"c", "d"}, {"e", "f"}}));
}

}  // namespace
}  // namespace cantle::backup

#include <gtest/gtest.h>

#include <deque>
#include <random>

#include "cmd/partc/backup/chain.h"

namespace cantle::backup {
namespace {

using Table = std::map<std::string, std::string>;
struct File {
  std::string bytes;
  Manifest manifest;
};
using Files = std::deque<File>;  // newest first

base::Result<ChainReader> open_chain(const Files& files) {
  std::vector<DataReader> readers;
  for (const auto& file : files)
    readers.emplace_back(
        "file", [&file](uint64_t at, size_t size) { return file.bytes.substr(at, size); }, file.manifest.data);
  return ChainReader::open(std::move(readers));
}

base::Result<Table> restored(const Files& files) {
  Table table;
  TRY_ASSIGN(auto chain, open_chain(files));
  TRY(chain.for_each([&](const Record& record) {
    EXPECT_TRUE(table.emplace(record.key, record.value.value()).second);
    return base::ok();
  }));
  return table;
}

// Before record number `retry_at`, writes a whole block and takes it back.
void back_up(const Table& table, Files& files, size_t retry_at = SIZE_MAX) {
  File file;
  ChainWriter writer(open_chain(files).value(), DataWriter([&](uint64_t at, std::string_view bytes) {
                       file.bytes.replace(at, bytes.size(), bytes);
                       return base::ok();
                     }));
  for (const auto& [key, value] : table) {
    if (writer.records() == retry_at) {
      const auto checkpoint = writer;
      ASSERT_TRUE(writer.add({"~", std::string(kBlockTarget, 'r')}));
      writer = checkpoint;
    }
    ASSERT_TRUE(writer.add({key, value}));
  }
  ASSERT_TRUE(writer.finish(file.manifest));
  file.bytes.resize(file.manifest.data.bytes);
  files.push_front(file);
}

Manifest sample_manifest() {
  Manifest m;
  m.number = 3;
  m.base = 2;
  m.id = "id";
  m.base_id = "base";
  m.table.name = "orders";
  m.table.keyspace = model::Keyspace::hash;
  m.table.options = {{"hash", "xxhash"}, {"move_copies", "7"}};
  m.boundaries = {std::string("\0 \n%", 4), "sha256: "};
  return m;
}

TEST(Backup, a_chain_stores_only_differences_and_restores_every_state_despite_retries) {
  for (unsigned seed = 0; seed < 20; seed++) {
    std::mt19937 random(seed);
    Table table;
    Files files;
    for (int round = 0; round < 8; round++) {
      const auto before = table;
      for (auto changes = random() % 40; changes > 0; changes--) {
        const auto key = std::to_string(random() % 30);
        table[key].assign(random() % 3 * 30000, 'v');
        if (random() % 3 == 0) table.erase(key);
      }
      back_up(table, files, random() % 20);
      ASSERT_TRUE(restored(files).value() == table) << "seed " << seed;
      uint64_t puts = 0, deletes = 0;
      for (const auto& [key, value] : table) puts += !before.contains(key) || before.at(key) != value;
      for (const auto& [key, value] : before) deletes += !table.contains(key);
      EXPECT_EQ(files.front().manifest.puts, puts);
      EXPECT_EQ(files.front().manifest.deletes, deletes);
    }
  }
}

TEST(Backup, every_bit_flip_and_truncation_is_detected) {
  const auto expect_detected = [](const std::string& good, const auto& accepts) {
    ASSERT_TRUE(accepts(good));
    for (size_t bit = 0; bit < good.size() * 8; bit++) {
      auto bad = good;
      bad[bit / 8] = static_cast<char>(bad[bit / 8] ^ (1 << bit % 8));
      EXPECT_FALSE(accepts(bad)) << bit;
      EXPECT_FALSE(accepts(good.substr(0, bit / 8))) << bit;
    }
  };
  Files files;
  back_up({{"a", std::string(kBlockTarget, 'v')}, {"b", ""}}, files);
  expect_detected(files[0].bytes, [&](const std::string& bytes) { return restored({{bytes, files[0].manifest}}); });
  expect_detected(manifest_text(sample_manifest()), parse_manifest);
}

TEST(Backup, optional_additions_are_skipped_and_required_ones_refused) {
  const auto text = manifest_text(sample_manifest());
  const auto with = [&](const std::string& line) {
    return parse_manifest(with_checksum(text.substr(0, text.rfind("sha256: ")) + line + "\n"));
  };
  EXPECT_TRUE(with("comment: x").value() == sample_manifest());
  for (const auto* line : {"cantle-backup: 3", "requires: x", "keyspace: x", "options: x=1"}) {
    ASSERT_FALSE(with(line));
    EXPECT_TRUE(with(line).error().text.ends_with("use a newer partc")) << line;
  }
  File file;
  file.bytes = pack_block("\x94\xc4\x01k\xc4\x01v\x07\xc3", file.manifest.data);
  EXPECT_EQ(restored({file}).value(), (Table{{"k", "v"}}));
}

}  // namespace
}  // namespace cantle::backup

#include <gtest/gtest.h>

#include <deque>
#include <random>

#include "cmd/partc-backup/backup/manifest.h"
#include "lib/control/changes/chain.h"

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

// Adds a data file with the differences between the chain and the table.
void back_up(const Table& table, Files& files) {
  const auto before = restored(files).value();
  std::map<std::string, std::optional<std::string>> changes;
  for (const auto& [key, value] : before)
    if (!table.contains(key)) changes[key] = std::nullopt;
  for (const auto& [key, value] : table)
    if (!before.contains(key) || before.at(key) != value) changes[key] = value;
  File file;
  DataWriter writer([&](uint64_t at, std::string_view bytes) {
    file.bytes.replace(at, bytes.size(), bytes);
    return base::ok();
  });
  for (const auto& [key, value] : changes) ASSERT_TRUE(writer.add({key, value}));
  ASSERT_TRUE(writer.flush());
  file.manifest.data = writer.written();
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

TEST(Backup, a_chain_of_differences_restores_every_state) {
  for (unsigned seed = 0; seed < 20; seed++) {
    std::mt19937 random(seed);
    Table table;
    Files files;
    for (int round = 0; round < 8; round++) {
      for (auto changes = random() % 40; changes > 0; changes--) {
        const auto key = std::to_string(random() % 30);
        table[key].assign(random() % 3 * 30000, 'v');
        if (random() % 3 == 0) table.erase(key);
      }
      back_up(table, files);
      ASSERT_TRUE(restored(files).value() == table) << "seed " << seed;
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

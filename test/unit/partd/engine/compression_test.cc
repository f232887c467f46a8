// Compressed values in the index.
#include "lib/common/model/map/compression.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "cmd/partd/engine/index/index_integrity.h"
#include "cmd/partd/engine/index/page_loader.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/common/base/random.h"
#include "lib/store/index/content.h"
#include "lib/store/index/direct_reader.h"
#include "lib/store/index/row_checksum.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store::compressed_values {
namespace {

// Compresses to about `noise` bytes.
std::string padded_noise(size_t size, size_t noise) {
  base::SeededRandom random(size);
  std::string value(size, ' ');
  for (size_t i = size - noise; i < size; i++) value[i] = static_cast<char>(random.below(256));
  return value;
}

class CompressingStore : public Store {
 public:
  explicit CompressingStore(bool runs = false, bool old_index = false) {
    if (old_index) {
      EXPECT_TRUE(make_old_index());
    }
    config.uncompressed_tables = {};
    config.segment_bytes = 256 << 10;
    if (runs) config.runs_from = 0;
    EXPECT_TRUE(open() && create(1, 1));
  }
  void store(const std::string& key, const std::string& value) {
    ASSERT_TRUE(write(1, key, value));
    hash(1);  // flushes
  }
  bool compressed(const std::string& key) const {
    const auto reader = engine->index().reader();
    EXPECT_TRUE(reader->renew());
    return decode_stored(reader->get(Db::records, RecordKey({1}).of(key)).value().value()).value().compressed;
  }
  bool compresses(const std::string& value = padded_noise(2000, 100)) {
    store("k", value);
    return compressed("k");
  }
  uint32_t index_format() const {
    const auto& versions = files.dbs[static_cast<size_t>(Db::meta)].at(std::string(kIndexHeaderKey));
    return decode_index_header(versions.back().value.value()).value().format;
  }
};

TEST(Compression, applies_to_medium_values_that_shrink_by_a_quarter) {
  CompressingStore s;
  EXPECT_FALSE(s.compresses(padded_noise(1023, 0)));
  EXPECT_TRUE(s.compresses(padded_noise(1024, 0)));
  EXPECT_TRUE(s.compresses(padded_noise(32768, 0)));
  EXPECT_FALSE(s.compresses(padded_noise(32769, 0)));
  EXPECT_TRUE(s.compresses(padded_noise(2000, 1400)));
  EXPECT_FALSE(s.compresses(padded_noise(2000, 1600)));
}

TEST(Compression, reads_hashes_and_snapshots_use_the_original_bytes) {
  for (const bool runs : {false, true}) {
    CompressingStore s(runs), plain;
    plain.engine->set_uncompressed({Store::kTable});
    base::SeededRandom random(1);
    for (int i = 0; i < 80; i++) {
      const size_t size = 1 + random.below(i % 2 == 0 ? 5000 : 35000);
      const auto key = std::to_string(random.below(8)), value = padded_noise(size, random.below(size));
      s.store(key, value);
      plain.store(key, value);
      s.files.cold = i % 3 == 0;
      std::string got;
      s.engine->loader().get_async(partition(1), key, [&](const auto& found) { got = found.value().value().value; });
      s.run();
      ASSERT_TRUE(got == value && s.get(1, key) == value) << i;
    }
    ASSERT_TRUE(s.open());
    EXPECT_TRUE(s.all(1) == plain.all(1));
    EXPECT_EQ(s.hash(1).hash, plain.hash(1).hash);
    EXPECT_EQ(s.engine->readers().size(partition(1)).bytes, plain.engine->readers().size(partition(1)).bytes);
    const auto snapshot = [](const Store& of) {
      DirectReader reader(of.engine->index());
      return SnapshotReader(reader, tenure(1, 1), {}, "").next(1 << 20).value().records;
    };
    EXPECT_TRUE(snapshot(s) == snapshot(plain));
  }
}

TEST(Compression, a_direct_get_keeps_the_previous_small_value_valid) {
  CompressingStore s;
  s.store("a", std::string(2000, 'a'));
  s.store("b", std::string(2000, 'b'));
  DirectReader reader(s.engine->index());
  ASSERT_TRUE(reader.refresh());
  const auto first = reader.get(tenure(1, 1), "a").value().value();
  EXPECT_EQ(reader.get(tenure(1, 1), "b").value().value().value, std::string(2000, 'b'));
  EXPECT_EQ(first.value, std::string(2000, 'a'));
}

TEST(Compression, the_first_compressed_value_raises_the_index_format) {
  CompressingStore s;
  EXPECT_FALSE(s.compresses(padded_noise(2000, 2000)));
  EXPECT_EQ(s.index_format(), 2U);
  EXPECT_TRUE(s.compresses());
  EXPECT_EQ(s.index_format(), 4U);
  ASSERT_TRUE(s.open());
  EXPECT_FALSE(s.engine->report().index_rebuilt);
}

TEST(Compression, waits_for_the_migration_to_checksums) {
  CompressingStore s(/*runs=*/false, /*old_index=*/true);
  ASSERT_FALSE(s.compresses());
  s.settle();
  EXPECT_TRUE(s.compresses());
}

TEST(Compression, flushes_snapshots_repairs_and_rebuilds_follow_the_table_option) {
  for (const bool on : {false, true}) {
    CompressingStore s;
    const auto exempt = id_of<model::TableUuid>(on ? 8 : 7);
    s.config.uncompressed_tables = {&exempt, 1};
    s.engine->set_uncompressed({exempt});
    EXPECT_EQ(s.compresses(), on);
    s.files.damaged = "lost";
    ASSERT_TRUE(s.open());
    s.settle();
    EXPECT_EQ(s.compressed("k"), on);
    const auto record = [](const char* key) { return payload_of({put(key, padded_noise(2000, 0), 1)}); };
    ASSERT_TRUE(s.wait([&](const auto& done) {
      return s.engine->tenures().ingest(tenure(1, 1), {1, record("a"), "a", true}, done);
    }));
    EXPECT_EQ(s.compressed("a"), on);
    ASSERT_TRUE(
        s.wait([&](const auto& done) { return s.engine->integrity().replace(partition(1), {}, record("b"), done); }));
    EXPECT_EQ(s.compressed("b"), on);
  }
}

// Pieces have no checksums, so only the decoder and the value's hash can notice.
TEST(Compression, a_damaged_frame_is_reported_and_repaired) {
  const auto value = padded_noise(20000, 9000);
  for (const size_t offset : {0, 5, 8, 11, 3000}) {
    SCOPED_TRACE(offset);
    CompressingStore s;
    ASSERT_TRUE(s.compresses(value));
    s.files.dbs[static_cast<size_t>(Db::pieces)].begin()->second.back().value.value()[offset] ^= 1;
    ASSERT_TRUE(s.get(1, "k") == "error " + record_damage().text);
    EXPECT_EQ(s.engine->integrity().damaged().size(), 1U);
    const auto record = payload_of({put("k", value, s.ms - 1)});
    ASSERT_TRUE(
        s.wait([&](const auto& done) { return s.engine->integrity().replace(partition(1), {}, record, done); }));
    EXPECT_TRUE(s.get(1, "k") == value);
    EXPECT_TRUE(s.engine->integrity().damaged().empty() && s.fatal.empty());
  }
}

}  // namespace
}  // namespace cantle::store::compressed_values

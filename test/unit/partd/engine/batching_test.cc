// Group commit and range digests.
#include <gtest/gtest.h>

#include "cmd/partd/engine/digest_ranges.h"
#include "cmd/partd/engine/index/txn_group.h"
#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/engine/tenures.h"
#include "test/unit/partd/engine/engine_fixture.h"

namespace cantle::store {
namespace {

TEST(TxnGroup, a_failed_task_leaves_no_trace_and_the_others_commit) {
  MemIndexFiles files;
  const auto index = MemIndexFactory(files).open().value();
  TxnGroup group;
  for (const std::string key : {"a", "bad", "c"})
    group.add(
        [key](WriteTxn& txn) -> base::Status {
          TRY(txn.put(Db::records, key, "v"));
          if (key == "bad") return base::fail(base::Code::invalid, key);
          return base::ok();
        },
        0);
  group.run(*index);
  EXPECT_FALSE(group.add(nullptr, 0));
  EXPECT_TRUE(group.result(0) && !group.result(1) && group.result(2));
  const auto reader = index->reader();
  ASSERT_TRUE(reader->renew());
  for (const std::string key : {"a", "bad", "c"}) EXPECT_EQ(reader->get(Db::records, key)->has_value(), key != "bad");
}

TEST(TxnGroup, dropping_many_replicas_writes_one_list_to_the_journal) {
  Store s;
  ASSERT_TRUE(s.open());
  for (uint8_t p = 1; p <= 20; p++) ASSERT_TRUE(s.create(p, p));
  const auto before = s.engine->status().appended_blocks;
  int dropped = 0;
  for (uint8_t p = 1; p <= 20; p++)
    ASSERT_TRUE(s.engine->tenures().drop(tenure(p, p), [&](const base::Status& ok) { dropped += ok ? 1 : 0; }));
  s.run();
  EXPECT_EQ(dropped, 20);
  EXPECT_EQ(s.engine->status().appended_blocks, before + 1);
  ASSERT_TRUE(s.open());
  EXPECT_TRUE(s.engine->replicas().all().empty());
}

TEST(DigestRanges, only_the_range_that_differs_is_unmatched) {
  for (uint32_t odd = 0; odd < 96; odd += 19) {
    Store s;
    ASSERT_TRUE(s.open());
    ASSERT_TRUE(s.create(1, 1));
    std::vector<model::DigestEntry> entries;
    std::vector<model::Record> records;
    for (uint32_t i = 0; i < 100; i++) {
      const auto key = std::to_string(1000 + i);
      entries.push_back({key, version(i == odd ? 6 : 5)});
      if (i != odd || odd % 2 == 0)
        records.push_back(i % 7 == 0 ? del(key, 5) : put(key, "v", 5));  // older, or missing
    }
    ASSERT_TRUE(s.append(1, records));
    s.run();
    const auto rest = unmatched(entries.size(), equal_ranges(s.engine->readers(), partition(1), summarize(entries)));
    ASSERT_EQ(rest.size(), kRangeEntries);
    EXPECT_EQ(rest.front(), odd - odd % kRangeEntries);
    EXPECT_EQ(unmatched(entries.size(), {}).size(), entries.size());  // a receiver that ignores ranges
  }
}

}  // namespace
}  // namespace cantle::store

// The owners and budget of uploads, and the order in which a large transaction locks its guards.
#include "cmd/partd/txn/uploads.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/txn/logic/coordinator.h"
#include "cmd/partd/txn/logic/slice_queue.h"

namespace cantle::partd::txn {
namespace {

using model::TxnOpKind;
using model::access::Principal;

model::TxnOp uploaded_put(std::string key, size_t bytes = 0) {
  return {.op = TxnOpKind::put,
          .table = "t",
          .key = std::move(key),
          .value = std::string(bytes, 'v'),
          .table_uuid = model::TableUuid{}};
}
model::TxnOp uploaded_check(std::string key) {
  return {.op = TxnOpKind::check,
          .table = "t",
          .key = std::move(key),
          .expect = model::Expect{{}, "v"},
          .table_uuid = model::TableUuid{}};
}

class UploadsTest : public testing::Test {
 protected:
  // Sends one of two pieces. `percent` is of the server's budget.
  base::Result<Uploads::Added> add(const Principal& sender, uint8_t id, uint32_t index, size_t percent = 0) {
    return uploads.add(std::make_shared<Principal>(sender), {{{id}}, index, 2},
                       {uploaded_put(std::to_string(index), percent * 10000)}, {});
  }

  Uploads uploads{1000000};
};

TEST_F(UploadsTest, a_rejected_upload_is_freed_and_fails_for_good) {
  ASSERT_TRUE(add({"a"}, 1, 0, 50));
  uploads.reject_unfinished();
  EXPECT_EQ(uploads.count(), 0U);
  uploads.discard_all_but_largest();
  EXPECT_EQ(add({"a"}, 1, 1).error().code, base::Code::too_large);
}

TEST_F(UploadsTest, the_largest_upload_goes_on_and_the_others_start_again) {
  ASSERT_TRUE(add({"a"}, 1, 0, 10));
  ASSERT_TRUE(add({"a"}, 2, 0, 20));
  ASSERT_TRUE(add({"a"}, 3, 0, 20));
  uploads.discard_all_but_largest();
  EXPECT_EQ(uploads.count(), 1U);
  EXPECT_EQ(add({"a"}, 1, 1).value().next, 0U);
  EXPECT_EQ(add({"a"}, 2, 1).value().next, 2U);
}

TEST_F(UploadsTest, principals_have_separate_ids) {
  ASSERT_TRUE(add({"a"}, 1, 0));
  EXPECT_EQ(add({"b"}, 1, 1).value().next, 0U);
  ASSERT_TRUE(add({"b"}, 1, 0, 1));
  EXPECT_EQ(add({"a"}, 1, 1).value().upload->home.at(0).value, "");
}

TEST_F(UploadsTest, a_principal_that_has_lost_a_role_starts_again) {
  Principal writer{"a"};
  ASSERT_TRUE(writer.writes.add("secret"));
  for (const auto& before : {writer, Principal{.name = "a", .permissive = true}}) {
    ASSERT_TRUE(add(before, 1, 0));
    EXPECT_EQ(add({"a"}, 1, 1).value().next, 0U);
  }
}

TEST_F(UploadsTest, the_principal_that_uses_the_most_gives_way) {
  ASSERT_TRUE(add({"a"}, 1, 0, 70));
  ASSERT_TRUE(add({"b"}, 1, 0, 20));
  ASSERT_TRUE(add({"c"}, 1, 0, 60));
  EXPECT_EQ(add({"a"}, 1, 1).value().next, 0U);
  EXPECT_FALSE(add({"a"}, 1, 0, 70));
  EXPECT_EQ(add({"b"}, 1, 1).value().next, 2U);
}

TEST_F(UploadsTest, an_upload_that_can_never_fit_is_too_large) {
  EXPECT_EQ(add({"a"}, 1, 0, 80).error().code, base::Code::too_large);
  ASSERT_TRUE(add({"a"}, 1, 0, 70));
  EXPECT_EQ(add({"a"}, 2, 0, 10).error().code, base::Code::overloaded);
}

TEST_F(UploadsTest, running_transactions_count_against_a_share) {
  ASSERT_TRUE(add({"a"}, 1, 0, 70));
  auto running = add({"a"}, 1, 1).value().upload;
  EXPECT_FALSE(add({"a"}, 2, 0, 10));
  EXPECT_FALSE(add({"b"}, 1, 0, 40));
  EXPECT_TRUE(add({"b"}, 1, 0, 20));
  running.reset();
  EXPECT_TRUE(add({"a"}, 2, 0, 10));
}

TEST_F(UploadsTest, a_few_keys_that_are_only_checked_become_guards) {
  std::vector ops{uploaded_check("b"), uploaded_put("b")};
  for (int key = 10; key < 50; key++) ops.push_back(uploaded_check("c" + std::to_string(key)));
  ASSERT_TRUE(uploads.add(nullptr, {{}, 0, 2}, {uploaded_put("a")}, {}));
  const auto chunks = uploads.add(nullptr, {{}, 1, 2}, ops, {}).value().upload->keys;
  ASSERT_EQ(chunks.size(), kGuardsPerTable + 2);
  EXPECT_FALSE(chunks.front().guard || chunks.back().guard);
  EXPECT_TRUE(std::ranges::all_of(chunks.begin() + 1, chunks.end() - 1, &Chunk::guard));
}

TEST(TxnGuards, are_locked_last_and_unlocked_first) {
  proto::txn::SliceQueue queue;
  queue.add_chunk(1, true);
  queue.add_chunk(5);
  for (const uint32_t offset : {1U, 0U}) {
    EXPECT_FALSE(queue.done());
    const auto slice = queue.next().value();
    EXPECT_EQ(slice.offset, offset);
    queue.sent(1);
    queue.resume();
    EXPECT_FALSE(queue.next());
    queue.replied(slice, model::TxnPartReply{{true}, {{.key = std::to_string(offset)}}}, {});
  }
  ASSERT_TRUE(queue.done());
  EXPECT_EQ(queue.take_locks().at(0).key, "0");
}

TEST(TxnGuards, the_home_key_is_locked_before_ranges_are_checked) {
  using proto::txn::Step;
  proto::txn::Coordinator c({TxnOpKind::check, TxnOpKind::put, TxnOpKind::unchanged}, 1, 1, {.home_is_guard = true});
  const model::TxnPartReply passed{{true}};
  ASSERT_EQ(c.start().sends.at(0).step, Step::prepare);
  const auto home = c.replied(1, passed).sends.at(0);
  ASSERT_EQ(home.step, Step::prepare_home);
  EXPECT_TRUE(home.holds_locks);
  ASSERT_EQ(c.replied(0, passed).sends.at(0).step, Step::check_ranges);
  EXPECT_EQ(c.replied(2, passed).sends.at(0).step, Step::commit);
}

}  // namespace
}  // namespace cantle::partd::txn

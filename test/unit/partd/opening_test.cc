// The start of a stream between push replicas that may have missed a tombstone collection.
#include "cmd/partd/tombstones/logic/opening.h"

#include <gtest/gtest.h>

namespace cantle::proto::tombstones::opening_test {
namespace {

model::TombstoneState collected(uint64_t ms, bool unverified = false) {
  model::TombstoneState state;
  if (ms != 0) state.raise({{{{}, model::Version::make(ms, 0, {}, {})}}, {}}, {});
  state.unverified = unverified;
  return state;
}

// Replica 1 sends to replica 0.
class StreamOpening : public testing::Test {
 protected:
  StreamOpening() {
    for (uint8_t i = 1; i <= 3; i++) {
      auto& a = partition.assignments.emplace_back();
      a.id.bytes[0] = i;
      a.state = model::AssignmentState::available;
    }
  }
  Opening open(const model::TombstoneState& receiver, Content content, const std::optional<model::Horizon>& sent) {
    model::BulkBegin message;
    message.envelope.to_assignment = partition.assignments[0].id;
    message.envelope.from_assignment = partition.assignments[1].id;
    message.horizon = sent;
    return decide_opening(receiver, content, {}, partition, heard, message);
  }
  void lose_third() {
    auto& move = partition.moves.emplace_back();
    move.from = partition.assignments[2].id;
    move.from_dead = true;
  }

  model::Partition partition;
  Announcements heard;
  std::optional<model::Horizon> intact = announced_horizon(collected(5), Content::complete);
  std::optional<model::Horizon> damaged = announced_horizon(collected(5), Content::partial);
  std::optional<model::Horizon> unverified = announced_horizon(collected(5, true), Content::partial);
};

TEST_F(StreamOpening, only_an_intact_sender_verifies) {
  EXPECT_EQ(open(collected(5, true), Content::partial, unverified), Opening::refuse);
  EXPECT_EQ(open(collected(5, true), Content::partial, damaged), Opening::refuse);
  EXPECT_EQ(open(collected(5, true), Content::partial, intact), Opening::discard);
  EXPECT_EQ(open(collected(5, true), Content::complete, intact), Opening::adopt);
}

TEST_F(StreamOpening, records_are_kept_when_no_replica_is_intact) {
  heard[partition.assignments[2].id] = {};
  EXPECT_EQ(open(collected(5, true), Content::partial, unverified), Opening::adopt);
  heard.clear();
  lose_third();
  EXPECT_EQ(open(collected(5, true), Content::partial, damaged), Opening::adopt);
}

TEST_F(StreamOpening, an_unverified_sender_waits_unless_it_is_the_last_replica) {
  EXPECT_EQ(open(collected(5), Content::partial, damaged), Opening::adopt);
  EXPECT_EQ(open(collected(5), Content::partial, unverified), Opening::refuse);
  partition.assignments[0].state = model::AssignmentState::initializing;
  lose_third();
  EXPECT_EQ(open(collected(5), Content::partial, unverified), Opening::adopt);
}

TEST_F(StreamOpening, nothing_waits_before_the_first_collection) {
  EXPECT_EQ(open(collected(0, true), Content::partial, announced_horizon({}, Content::partial)), Opening::adopt);
  EXPECT_EQ(open({}, Content::partial, std::nullopt), Opening::adopt);  // an older release
}

TEST_F(StreamOpening, a_restored_replica_discards_only_for_a_newer_copy) {
  EXPECT_EQ(open(collected(4), Content::restored, intact), Opening::discard);
  EXPECT_EQ(open(collected(5), Content::restored, intact), Opening::adopt);
  EXPECT_EQ(open(collected(6), Content::restored, intact), Opening::adopt);
  // After a crash during the discard.
  EXPECT_EQ(open(collected(5, true), Content::restored, intact), Opening::discard);
  EXPECT_EQ(open(collected(6, true), Content::restored, intact), Opening::refuse);
}

}  // namespace
}  // namespace cantle::proto::tombstones::opening_test

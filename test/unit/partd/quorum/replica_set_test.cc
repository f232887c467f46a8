#include "cmd/partd/quorum/replica_set.h"

#include <gtest/gtest.h>

#include "lib/common/base/random.h"

namespace cantle::partd::quorum {
namespace {

class ReplicaSetTest : public testing::Test {
 protected:
  Replica& add_replica() {
    auto r = std::make_unique<Replica>();
    proto::quorum::ReplicaSelf self;
    self.who.partition = r->partition = model::PartitionId::draw(random_);
    self.who.assignment = r->assignment = model::AssignmentId::draw(random_);
    r->machine = std::make_unique<proto::QuorumReplica>(self, beacons_);
    set_.add(std::move(r));
    return *set_.find(self.who.partition);
  }
  // Runs a step whose effects carry these numbers.
  void emit(ReplicaHandle handle, const std::vector<uint64_t>& numbers) {
    set_.run(handle, [&](Replica&, Out& out) {
      for (const auto number : numbers) out.emplace_back(proto::quorum::Release{number});
    });
  }
  void record(Replica&, proto::quorum::ReplicaEffect& effect) {
    const auto* numbered = std::get_if<proto::quorum::Release>(&effect);
    if (numbered == nullptr) return;
    performed_.push_back(numbered->call);
    on_effect_(numbered->call);
  }

  base::Instant now_{std::chrono::seconds(100)};
  base::SeededRandom random_{1};
  proto::Beacons beacons_{model::ServerId{"p1"}, model::Incarnation{1}, now_};
  std::vector<uint64_t> performed_;
  std::function<void(uint64_t)> on_effect_;
  ReplicaSet set_{std::bind_front(&ReplicaSetTest::record, this), [](const model::PartitionId&) {}};
};

TEST_F(ReplicaSetTest, effects_of_nested_steps_follow_those_already_queued) {
  const auto a = add_replica().handle, b = add_replica().handle;
  on_effect_ = [&](uint64_t number) {
    if (number <= 3) emit(number == 1 ? b : a, {2 * number + 1, 2 * number + 2});
  };
  emit(a, {1, 2});
  EXPECT_EQ(performed_, (std::vector<uint64_t>{1, 2, 3, 4, 5, 6, 7, 8}));
}

TEST_F(ReplicaSetTest, a_new_replica_in_the_same_slot_gets_its_own_timer_and_no_old_effects) {
  const auto old = add_replica().handle;
  const auto partition = set_.find(old)->partition;
  ReplicaHandle successor = 0;
  on_effect_ = [&](uint64_t) {
    emit(old, {3});
    set_.remove(partition);
    successor = add_replica().handle;
  };
  emit(old, {1, 2});
  emit(old, {4});
  EXPECT_EQ(performed_, std::vector<uint64_t>{1});
  ASSERT_EQ(proto::quorum::slot_index(successor), proto::quorum::slot_index(old));

  std::vector<ReplicaHandle> ticked;
  set_.tick_due(now_, [&](Replica& r, Out& out) {
    ticked.push_back(r.handle);
    r.machine->tick(now_, out);
  });
  EXPECT_EQ(ticked, std::vector<ReplicaHandle>{successor});
  EXPECT_EQ(set_.next_due(), set_.find(successor)->machine->next_tick());
}

}  // namespace
}  // namespace cantle::partd::quorum

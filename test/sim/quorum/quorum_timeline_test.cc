// Quorum tables that start new timelines while they serve.
#include "lib/common/model/timeline.h"
#include "test/sim/quorum/quorum_scenario.h"

namespace cantle::sim {
namespace {

using QuorumTimeline = QuorumScenario;

TEST_F(QuorumTimeline, a_leader_acknowledges_writes_only_on_the_timeline_of_its_map) {
  const auto timeline = model::next_timeline({}, 0, 7);
  world.on_swap = [this](const QuorumHost& by, const model::Government&) { world.coord.cut(by.id.name); };
  ASSERT_TRUE(world.commit(0, model::start_timeline(timeline)));
  auto request = put("k9", "v");
  request.txnseq = world.map(0)->txnseq;
  EXPECT_FALSE(sent(*leader, request));
  world.on_swap = nullptr;
  world.coord.heal();
  auto* renewed = any_leader();
  ASSERT_NE(renewed, nullptr);
  const auto written = sent(*renewed, request);
  ASSERT_TRUE(written);
  EXPECT_TRUE(is_on(written->outcome.epoch, timeline));
}

Verdict run_quorum_timelines(uint64_t seed) {
  base::SeededRandom random((seed * 59) + 19);
  QuorumWorld world(seed, QuorumChaos::draw_everything(random));
  for (int i = 0; i < 4; i++)
    world.scheduler.after(world.scheduler.between(1s, 6s), [&] {
      const auto next = next_timeline(timeline_of(*world.map(0)), 0, random.u64());
      EXPECT_TRUE(world.commit(0, model::start_timeline(next)));
    });
  return world.run();
}
const Simulation quorum_timelines("quorum_timelines", run_quorum_timelines);

TEST(SimQuorum, nothing_is_lost_when_timelines_start) { run_seeds("quorum_timelines", 100, run_quorum_timelines); }

}  // namespace
}  // namespace cantle::sim

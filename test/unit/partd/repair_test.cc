#include <gtest/gtest.h>

#include <deque>

#include "cmd/partd/repair/logic/comparison.h"
#include "cmd/partd/repair/logic/gap_repair.h"
#include "cmd/partd/repair/logic/scrub_schedule.h"
#include "lib/common/base/random.h"

namespace cantle::proto::repair {
namespace {

using namespace std::chrono_literals;
using Verdict = GapRepair::Verdict;
constexpr bool kQuorum = true, kPush = false;

model::Version version(uint64_t n) { return model::quorum_version({1}, {n}); }
model::RepairRow row(const std::string& key, uint64_t n, const std::string& value = "v") {
  return {key, value, version(n), false, 0};
}
model::RepairRow tombstone(const std::string& key, uint64_t n) { return {key, "", version(n), true, 0}; }

Replica local(bool quorum) {
  Replica r;
  r.quorum = quorum;
  r.slots = 3;
  r.peers = {{model::ServerId{"p2"}, 1, true}, {model::ServerId{"p3"}, 2, true}};
  return r;
}

struct Copy {
  Rows rows{};
  uint64_t lsn = 100;
  bool down = false, damaged = false;
  size_t page_rows = SIZE_MAX;

  Page read(const model::Interval& range) const {
    Page page{range, {}, std::nullopt, {lsn}};
    if (damaged) page.gap = range;
    for (const auto& r : rows) {
      if (!page.range.contains(r.key)) continue;
      if (page.rows.size() == page_rows)
        page.range.end = r.key;
      else
        page.rows.push_back(r);
    }
    return page;
  }
  base::Result<model::RepairReadReply> serve(const model::RepairRead& request) const {
    if (down) return base::fail(base::Code::unavailable, "down");
    if (lsn < request.lsn.value) return base::fail(base::Code::catching_up, "lagging");
    return answer(request, read(request.range));
  }
};

// One tick and all the replies that it leads to. Returns the number of rows sent.
size_t run(Exchange& exchange, const std::vector<Copy>& peers, const Now& now = {{}, {100}}) {
  size_t sent = 0;
  for (std::deque<Input> inputs{Tick{}}; !inputs.empty(); inputs.pop_front())
    for (const auto& ask : exchange.step(now, inputs.front())) {
      const auto reply = peers[ask.peer].serve(ask.request);
      if (reply) sent += reply->rows.size();
      inputs.emplace_back(Answered{ask.peer, reply});
    }
  return sent;
}

Verdict verdict(bool quorum, const std::vector<Copy>& peers, bool accept_loss = false) {
  GapRepair m(local(quorum), {}, {100}, accept_loss, {});
  run(m, peers);
  EXPECT_TRUE(m.done());
  return m.verdict();
}

Comparison::Differences compare(const Replica& replica, const Copy& own, const std::vector<Copy>& peers) {
  Comparison m(replica, own.read({}), {});
  run(m, peers);
  EXPECT_TRUE(m.done());
  return m.differences();
}
size_t count(const Comparison::Differences& d) { return d.newer.size() + d.outvoted.size() + d.conflicts.size(); }

TEST(GapRepair, needs_one_quorum_peer_but_a_read_quorum_of_push_peers) {
  const Copy good{{row("k", 1)}}, down{.down = true}, damaged{.damaged = true};
  EXPECT_EQ(verdict(kQuorum, {down, good}), Verdict::repair);
  EXPECT_EQ(verdict(kPush, {down, good}), Verdict::retry);
  for (const bool quorum : {kPush, kQuorum}) {
    EXPECT_EQ(verdict(quorum, {damaged, good}), Verdict::repair);
    EXPECT_EQ(verdict(quorum, {damaged, down}), Verdict::retry);
    EXPECT_EQ(verdict(quorum, {damaged, damaged}), Verdict::no_good_copy);
    EXPECT_EQ(verdict(quorum, {damaged, damaged}, true), Verdict::discard);
    EXPECT_EQ(verdict(quorum, {good, good}, true), Verdict::repair);
  }
}

TEST(GapRepair, takes_the_newest_rows_of_all_peers_across_pages) {
  GapRepair m(local(kPush), {"a", "d"}, {}, false, {});
  run(m, {{.rows = {row("a", 1), row("b", 5), row("c", 1), row("d", 1)}, .page_rows = 1},
          {{tombstone("a", 2), row("b", 4)}}});
  EXPECT_EQ(m.take_rows(), (Rows{tombstone("a", 2), row("b", 5), row("c", 1)}));
}

TEST(GapRepair, uses_no_quorum_rows_that_are_behind_or_ahead_of_the_local_log) {
  const Copy behind{{row("k", 1)}, 99}, ahead{{row("k", 105)}, 105};
  GapRepair m(local(kQuorum), {}, {100}, false, {});
  run(m, {behind, behind});
  run(m, {behind, ahead});
  EXPECT_FALSE(m.done());
  run(m, {behind, ahead}, {{}, {105}});
  EXPECT_EQ(m.verdict(), Verdict::repair);
  EXPECT_EQ(m.take_rows(), ahead.rows);
  for (const auto& peer : {behind, ahead}) {
    GapRepair late(local(kQuorum), {}, {100}, false, {});
    run(late, {peer, peer}, {{kLagWait}, {100}});
    EXPECT_TRUE(late.done());
    EXPECT_EQ(late.verdict(), Verdict::retry);
  }
}

TEST(Comparison, ignores_later_quorum_writes_and_collected_tombstones) {
  const Copy peer{{row("a", 101), tombstone("b", 2), row("d", 102)}, 102};
  EXPECT_EQ(count(compare(local(kQuorum), {{row("a", 1), tombstone("c", 3)}}, {peer, peer})), 0u);
}

TEST(Comparison, a_minority_cannot_resurrect_a_key_below_the_horizon) {
  auto replica = local(kPush);
  replica.horizon = version(10);
  const Copy has{{row("k", 5)}};
  const auto minority = compare(replica, {}, {has, {}});
  EXPECT_EQ(minority.conflicts, std::vector<std::string>{"k"});
  EXPECT_EQ(count(minority), 1u);
  EXPECT_EQ(compare(replica, {}, {has, has}).outvoted, has.rows);
}

TEST(Repair, old_rows_of_an_incomplete_peer_are_not_copied) {
  auto replica = local(kPush);
  replica.horizon = version(10);
  const Copy incomplete{.rows = {row("deleted", 5), row("new", 11)}, .damaged = true};
  EXPECT_EQ(count(compare(replica, {}, {incomplete, incomplete})), 0u);
  GapRepair m(replica, {}, {}, false, {});
  run(m, {incomplete, {}});
  EXPECT_EQ(m.take_rows(), Rows{row("new", 11)});
}

TEST(Comparison, the_majority_decides_between_values_of_one_version) {
  const Copy a{{row("k", 1, "a")}}, b{{row("k", 1, "b")}}, c{{row("k", 1, "c")}};
  EXPECT_EQ(compare(local(kQuorum), a, {b, b}).outvoted, b.rows);
  EXPECT_EQ(count(compare(local(kQuorum), b, {a, b})), 0u);
  EXPECT_EQ(compare(local(kQuorum), a, {b, c}).conflicts.size(), 1u);
}

TEST(Comparison, sends_only_the_bucket_that_differs) {
  Copy own;
  for (int i = 1000; i < 5000; i++) own.rows.push_back(row(std::to_string(i), 1));
  auto peer = own;
  peer.rows[77].version = version(2);
  Comparison m(local(kPush), own.read({}), {});
  EXPECT_LT(run(m, {own, peer}), 2 * own.rows.size() / model::kRepairBuckets);
  EXPECT_EQ(m.differences().newer, Rows{peer.rows[77]});
}

TEST(Comparison, finds_exactly_the_newer_rows_whatever_the_page_sizes) {
  for (uint64_t seed = 1; seed <= 100; seed++) {
    base::SeededRandom random(seed);
    std::vector<Copy> copies(3);
    Rows expected, found;
    for (int i = 10; i < 60; i++) {
      std::vector<uint64_t> versions;
      for (auto& copy : copies)
        if (versions.emplace_back(random.below(4)) != 0) copy.rows.push_back(row(std::to_string(i), versions.back()));
      if (const auto best = std::max(versions[1], versions[2]); best > versions[0])
        expected.push_back(row(std::to_string(i), best));
    }
    for (auto& copy : copies) copy.page_rows = 1 + random.below(20);
    std::string from;
    do {
      Comparison m(local(kPush), copies[0].read({from, ""}), {});
      run(m, {copies[1], copies[2]});
      const auto newer = m.differences().newer;
      found.insert(found.end(), newer.begin(), newer.end());
      from = m.page().range.end;
    } while (!from.empty());
    ASSERT_EQ(found, expected) << "seed " << seed;
  }
}

TEST(ScrubSchedule, yields_to_load_as_far_as_a_pass_fits_in_a_week) {
  ScrubSchedule schedule({}, {});
  schedule.begin_pass({model::PartitionId{}});
  schedule.note_load(base::Instant{} + 1s, 1000);
  EXPECT_EQ(schedule.paced(1s, false), 1s);
  EXPECT_EQ(schedule.paced(1s, true), 8s);
  schedule.note_load(base::Instant{} + 2s, 10000);
  EXPECT_EQ(schedule.paced(1s, false), 8s);
  for (uint64_t gib = 50; gib < 2000; gib += 50) {
    schedule.set_size(gib << 30, 1);
    EXPECT_LE(schedule.paced(schedule.checked("k", gib << 30), false), 169h) << gib;
  }
  schedule.set_size(0, 0);
  schedule.note_load(base::Instant{} + 3s, 10000);
  EXPECT_EQ(schedule.paced(1s, false), 1s);
}

TEST(ScrubSchedule, keeps_to_its_rate_and_resumes_at_the_saved_position) {
  base::SeededRandom random(1);
  std::set<model::PartitionId> all;
  while (all.size() < 4096) all.insert(model::PartitionId::draw(random));
  ScrubSchedule first({1024, 60}, {});
  first.begin_pass(all);
  EXPECT_EQ(first.checked("", 0), kPagePause);
  EXPECT_EQ(first.checked("m", 2 << 20), 2s);

  ScrubSchedule second({1024, 60}, first.position());
  second.begin_pass(all);
  second.failed({base::Code::unavailable, "busy"});
  EXPECT_EQ(second.position(), (ScrubPosition{*std::next(all.begin()), "m"}));
  for (size_t i = 2; i < all.size(); i++) ASSERT_EQ(second.checked("", 0), kPagePause);
  EXPECT_EQ(second.checked("", 0), 60s);
  EXPECT_EQ(second.passes(), 1u);
  second.begin_pass(all);
  EXPECT_EQ(second.position(), (ScrubPosition{*all.begin(), ""}));
}

}  // namespace
}  // namespace cantle::proto::repair

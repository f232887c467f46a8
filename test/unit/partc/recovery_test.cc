// The parts of archives and mirrors that need no cluster, and the rules of marks.
#include <gtest/gtest.h>

#include <random>

#include "cmd/partc-backup/archive/archive.h"
#include "cmd/partc-backup/backup/segment.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/mirror/state.h"
#include "cmd/partd/marks/logic/hold.h"
#include "cmd/partd/marks/logic/taker.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/messages/mark_lapse.h"
#include "lib/common/model/restore_marker.h"
#include "lib/control/changes/change_set.h"

namespace cantle::backup {
namespace {

using model::MarkStep;
using Changes = std::map<std::string, std::optional<std::string>>;

RecordSink collect_into(Changes& changes) {
  return [&changes](const Record& record) {
    EXPECT_TRUE(changes.empty() || changes.rbegin()->first < record.key);
    changes.emplace(record.key, record.value);
    return base::ok();
  };
}

TEST(ArchiveTime, times_increase_unless_the_previous_one_is_far_in_the_future) {
  const uint64_t now = base::SystemClock().wall_ms();
  EXPECT_EQ(backup::time_after(now - 1, now), now);
  EXPECT_EQ(backup::time_after(now, now), now + 1);
  EXPECT_EQ(backup::time_after(now + 300, now), now + 301);
  EXPECT_EQ(backup::time_after(now, 1000), now + 1);
  EXPECT_EQ(backup::time_after(now + 3600000, now), now);
}

TEST(ArchiveTime, times_increase_although_the_clock_of_this_host_is_slow) {
  const uint64_t cluster = base::SystemClock().wall_ms() + 3600000;
  EXPECT_EQ(backup::time_after(cluster + 300, cluster), cluster + 301);
}

TEST(ChangeSet, keeps_the_last_change_or_the_highest_version_across_spills_and_merges) {
  for (const bool versioned : {false, true}) {
    std::mt19937 random(1);
    ChangeSet set(testing::TempDir());
    Changes expected, found;
    std::map<std::string, model::Version> newest;
    for (uint64_t i = 1; i <= 1500; i++) {
      const auto key = "k" + std::to_string(random() % 200);
      const auto value = random() % 4 == 0 ? std::nullopt : std::optional(std::to_string(i));
      const auto version = versioned ? model::Version::make(1 + (random() % 1000), 0, {}, {i}) : model::Version{};
      ASSERT_TRUE(set.add({key, value, 0, version}));
      if (version >= newest[key]) expected[key] = value;
      newest[key] = std::max(newest[key], version);
      ASSERT_TRUE(i % 19 != 0 || set.spill());
    }
    EXPECT_LT(set.files().value().size(), 16U);
    ASSERT_TRUE(set.for_each(collect_into(found)));
    EXPECT_EQ(found, expected);
  }
}

base::Result<Changes> read_segment(const std::string& bytes) {
  const auto read = [&](uint64_t at, size_t size) { return bytes.substr(at, size); };
  TRY_ASSIGN(const auto reader, SegmentReader::open("7.segment", read, bytes.size()));
  Changes changes;
  for (const auto& table : reader.segment().tables) TRY(reader.for_each_change(table, collect_into(changes)));
  return changes;
}

TEST(Segment, every_damaged_byte_and_every_truncation_is_refused_by_name) {
  std::string bytes;
  Segment segment{.number = 7};
  for (const std::string name : {"a", "b"}) {
    DataWriter out([&](uint64_t, std::string_view block) {
      bytes += block;
      return base::ok();
    });
    ASSERT_TRUE(out.add({name, name == "a" ? std::optional("value") : std::nullopt}) && out.flush());
    segment.tables.push_back({.name = name, .bytes = out.written().bytes, .crc = out.written().crc});
  }
  bytes += segment_trailer(segment);
  EXPECT_EQ(read_segment(bytes).value(), (Changes{{"a", "value"}, {"b", std::nullopt}}));
  for (size_t i = 0; i < bytes.size(); i++) {
    auto flipped = bytes;
    flipped[i] = static_cast<char>(flipped[i] ^ 4);
    for (const auto& damaged : {flipped, bytes.substr(0, i), bytes.substr(i + 1)}) {
      const auto result = read_segment(damaged);
      ASSERT_FALSE(result) << i;
      EXPECT_TRUE(result.error().text.starts_with("7.segment")) << result.error().text;
    }
  }
}

TEST(TimeText, accepts_common_forms_and_never_guesses_a_zone_or_unit) {
  constexpr uint64_t kTime = 1772373900000;
  EXPECT_EQ(instant_text(kTime + 250), "2026-03-01T14:05:00.250Z");
  for (const char* text :
       {"2026-03-01T14:05:00Z", "2026-03-01 14:05Z", "2026-03-01 14:05:00 UTC", "2026-03-01T15:05:00,000400+01:00",
        "2026-03-01 09:05:00 -0500", "@1772373900", " 1h5m ago "})
    EXPECT_EQ(parse_time(text, kTime + 3900000).value_or(0), kTime) << text;
  for (uint64_t ms = kTime + 100; ms < kTime + 1000; ms++) {
    EXPECT_EQ(parse_time(instant_text(ms), 0).value_or(0), ms);
    EXPECT_EQ(parse_time("@1772373900." + std::to_string(ms % 1000), 0).value_or(0), ms);
  }
  for (const char* text : {"", "2026-03-01 14:05", "2026-02-30T14:05:00Z", "01/03/2026 14:05Z", "5 ago", " ago", "5m",
                           "@", "1772373900", "99999d ago", "infinite-future", "infinite-past"})
    EXPECT_FALSE(parse_time(text, kTime)) << text;
}

TEST(RestoreMarker, is_read_back_and_nothing_else_is_accepted) {
  EXPECT_EQ(to_string(model::parse_restore_marker("17-0-42").value()), "17-0-42");
  for (const char* text : {"", "yes", "1-2", "1-2-3-", "1-2-x", "1.2.3"})
    EXPECT_FALSE(model::parse_restore_marker(text)) << text;
}

TEST(MirrorState, is_read_back_and_an_edit_is_refused) {
  mirror::State state{{mirror::Site{"file:///a b\n", "east", "/t"}, mirror::Site{"zk://w:2181", "west"}},
                      {3, proto::mirror::Phase::promoting},
                      {},
                      {"a", "b"}};
  state.sites[0].uuid.bytes[0] = state.sites[1].uuid.bytes[1] = 1;
  auto text = state_text(state);
  EXPECT_EQ(mirror::parse_state(text).value(), state);
  EXPECT_FALSE(mirror::parse_state(text.replace(text.find("generation: 3"), 13, "generation: 2")));
}

// Every sequence of commands, each of which may crash after any step or before it has stored the step's result.
TEST(MirrorPlan, no_crash_lets_a_switchover_lose_writes_or_a_failback_overwrite_them) {
  using namespace proto::mirror;
  struct World {
    uint64_t primary = 0;
    Phase phase = Phase::following;
    std::array<bool, 2> open{true, false};
    bool unexported = false;  // the standby has writes that a failover lost
    auto key() const { return std::tuple(primary, phase, open, unexported); }
  };
  std::vector<World> pending{{}};
  std::set<decltype(World{}.key())> seen;
  while (!pending.empty()) {
    const auto start = pending.back();
    pending.pop_back();
    if (!seen.insert(start.key()).second) continue;
    for (const auto command :
         {Command::run, Command::switchover, Command::failover, Command::failback, Command::rejoin}) {
      auto world = start;
      const auto steps = plan(command, world.phase);
      for (const auto step : steps.value_or(std::vector<Step>())) {
        const auto standby = 1 - world.primary;
        const bool writes_standby =
            step == Step::follow || step == Step::catch_up || step == Step::hand_over || step == Step::drain;
        EXPECT_FALSE(writes_standby && (world.unexported || world.open[standby]));
        EXPECT_FALSE(step == Step::open && world.open[standby] && !world.unexported);
        if (step == Step::hand_over || step == Step::open) world.open[world.primary] = step == Step::open;
        if (step == Step::drain) pending.push_back({world.primary, Phase::switching, {}, world.unexported});
        if (step == Step::rejoin) world.open[standby] = world.unexported = false;
        pending.push_back(world);
        const auto roles = after({world.primary, world.phase}, step);
        world = {roles.generation % 2, roles.phase, world.open, world.unexported || step == Step::promote};
        pending.push_back(world);
      }
      EXPECT_TRUE(!steps || world.open[world.primary]);
    }
  }
  EXPECT_GE(seen.size(), 16U);
}

TEST(Fence, admits_only_its_writer_and_grows) {
  const auto closed = model::next_fence(0, true, UINT64_MAX), open = model::next_fence(closed, false, 1);
  EXPECT_TRUE(model::admits(0, 0) && model::admits(closed, closed) && model::admits(open, 0) && open > closed);
  EXPECT_FALSE(model::admits(closed, 0) || model::admits(open, closed) || model::admits(closed + 2, closed));
}

TEST(Fence, only_a_mirror_hides_a_table_and_a_promotion_outranks_it) {
  std::mt19937_64 random(1);
  for (int round = 0; round < 1000; round++) {
    const auto bits = round == 0 ? UINT64_MAX : random();
    auto fence = model::next_fence(random() >> 20, true, bits);
    ASSERT_TRUE(model::may_be_partial(fence) && !model::is_mirror_fence(fence));
    const auto promotion = model::next_fence(fence, false, bits);
    ASSERT_FALSE(model::is_mirror_fence(model::effective_fence(promotion, true)));
    for (int instant = 0; instant < 50; instant++) {
      const auto hidden = model::fence_between_instants(fence, random()), shown = model::fence_at_instant(hidden);
      ASSERT_TRUE(fence < hidden && hidden < shown && shown < promotion);
      ASSERT_TRUE(model::is_closed(hidden) && model::is_between_instants(hidden) && model::may_be_partial(hidden));
      ASSERT_TRUE(model::is_closed(shown) && !model::is_between_instants(shown) && !model::may_be_partial(shown));
      fence = shown;
    }
  }
}

TEST(MarkHold, keeps_no_snapshot_between_instants_and_does_not_wait_to_hide_an_open_partition) {
  using proto::marks::Hold;
  using proto::marks::LeaderState;
  const auto hidden = model::fence_between_instants(0, 0), shown = model::fence_at_instant(hidden);
  EXPECT_FALSE(Hold({{}}, {.snapshots = true}, {}).check({LeaderState{.end = {}, .fence = hidden}}, {}));
  EXPECT_TRUE(Hold({{}}, {.snapshots = true}, {}).check({LeaderState{.end = {}, .fence = shown}}, {}).value());
  EXPECT_TRUE(Hold({{}}, {}, {}).check({LeaderState{.end = {}, .fence = hidden}}, {}).value());
  EXPECT_FALSE(Hold({{}}, {.fence = hidden}, {}).check({LeaderState{.end = {}, .fence = 1}}, {}).value());
  EXPECT_TRUE(Hold({{}}, {.fence = hidden}, {}).check({LeaderState{.end = {}, .fence = 2}}, {}).value());
}

TEST(MarkTaker, holds_only_when_every_key_has_a_leader_and_releases_only_after_all_holds) {
  const model::ServerId p1{"p1"}, p2{"p2"}, p3{"p3"};
  const model::Mark low{5, {{.keys = {"", "m"}}}}, high{7, {{.keys = {"m", ""}}}};
  const auto down = base::fail(base::Code::unavailable, "down");
  proto::marks::Taker taker({{"t", {}}}, {p1, p2, p3});
  EXPECT_EQ(taker.start().size(), 3U);
  EXPECT_TRUE(taker.on_reply({p1, MarkStep::quiet}, low).empty());
  EXPECT_TRUE(taker.on_reply({p3, MarkStep::quiet}, down).empty());

  auto uncovered = taker;
  for (const auto& send : uncovered.on_reply({p2, MarkStep::quiet}, model::Mark{}))
    EXPECT_EQ(send.step, MarkStep::cancel);
  EXPECT_FALSE(uncovered.result().value());

  EXPECT_EQ(taker.on_reply({p2, MarkStep::quiet}, high).size(), 2U);
  EXPECT_TRUE(taker.on_reply({p2, MarkStep::hold}, high).empty());
  const auto release = taker.on_reply({p1, MarkStep::hold}, low).at(0);
  EXPECT_EQ(release.step, MarkStep::release);
  EXPECT_EQ(release.expired_by, high.time_ms);
  EXPECT_TRUE(taker.on_reply({p1, MarkStep::release}, low).empty());

  auto unconfirmed = taker;
  unconfirmed.on_reply({p2, MarkStep::release}, down);
  EXPECT_FALSE(unconfirmed.result().value());

  taker.on_reply({p2, MarkStep::release}, high);
  EXPECT_EQ(taker.result().value().value().ranges.at(1).server, p2);
}

TEST(MarkHold, waits_for_locks_and_commits_and_confirms_only_an_unchanged_log) {
  using proto::marks::LeaderState;
  const base::Instant now{};
  const model::LogPoint end{{1}, {10}}, later{{1}, {11}};
  const LeaderState idle{end, 0, true, false}, locked{end, 0, true, true}, busy{end, 0, false, false};
  proto::marks::Hold hold({{}}, {}, now);
  EXPECT_FALSE(hold.check({locked}, now).value());
  EXPECT_FALSE(hold.begin(MarkStep::hold, now));
  EXPECT_TRUE(hold.check({busy}, now).value());
  ASSERT_TRUE(hold.begin(MarkStep::hold, now));
  EXPECT_FALSE(hold.check({locked}, now));
  EXPECT_FALSE(hold.check({busy}, now).value());
  EXPECT_TRUE(hold.check({idle}, now).value());
  EXPECT_FALSE(hold.check({}, hold.lapses_at()));
  ASSERT_TRUE(hold.begin(MarkStep::release, now));
  EXPECT_FALSE(hold.check({std::nullopt}, now));
  EXPECT_FALSE(hold.check({LeaderState{later, 0, true, false}}, now));
  EXPECT_TRUE(hold.check({idle}, now).value());
}

TEST(MarkHold, no_request_pauses_transactions_for_over_20_s_or_writes_for_over_10_s_in_a_round) {
  using namespace std::chrono_literals;
  proto::marks::Hold hold({}, {.lapse_ms = UINT32_MAX}, {});
  EXPECT_EQ(hold.lapses_at(), base::Instant{20s});
  ASSERT_TRUE(hold.check({}, {}).value());
  ASSERT_TRUE(hold.begin(MarkStep::hold, {}));
  EXPECT_EQ(hold.lapses_at(), base::Instant{10s});
}

TEST(MarkHold, a_failed_attempt_names_the_lapse_of_the_slowest_leader) {
  const model::ServerId slow{"p1"}, fast{"p2"};
  const base::Error late(base::Code::unavailable, "timed out");
  proto::marks::Taker taker({{"t", {}}}, {slow, fast});
  taker.start();
  taker.on_reply({slow, MarkStep::quiet}, base::fail(model::with_needed_lapse(late, 9000)));
  taker.on_reply({fast, MarkStep::quiet}, base::fail(late));
  EXPECT_EQ(model::needed_lapse_ms(taker.result().value().error()), 9000U);
}

TEST(MarkHold, a_resting_leader_cancels_the_attempt_at_once) {
  const model::ServerId resting{"p1"}, unreachable{"p2"}, busy{"p3"};
  base::Error refusal(base::Code::overloaded, "refused");
  proto::marks::Taker taker({{"t", {}}}, {resting, unreachable, busy});
  taker.start();
  EXPECT_TRUE(taker.on_reply({unreachable, MarkStep::quiet}, base::fail(refusal)).empty());
  refusal.retry_after_ms = 10;
  const auto sends = taker.on_reply({resting, MarkStep::quiet}, base::fail(refusal));
  ASSERT_EQ(sends.size(), 3U);
  EXPECT_EQ(sends.back().step, MarkStep::cancel);
}

TEST(MarkHold, back_to_back_marks_get_a_quarter_of_the_time) {
  using namespace std::chrono_literals;
  proto::marks::PauseBudget budget;
  base::Duration paused{};
  for (base::Instant now{}; now.since_boot < 100s; now = now + 100ms) {
    if (!budget.admit(now, {})) continue;
    budget.spend(now, now + 100ms);
    paused += 100ms;
  }
  EXPECT_GE(paused, 25s);
  EXPECT_LE(paused, 26s);
}

TEST(MarkHold, callers_take_turns_however_often_they_retry) {
  using namespace std::chrono_literals;
  struct Caller {
    base::Duration retry_every;
    base::Instant waiting_since{}, next{};
  };
  for (const base::Duration length : {10ms, 150ms, 700ms}) {
    proto::marks::PauseBudget budget;
    std::vector<Caller> callers{{10ms}, {100ms}, {800ms}};
    for (base::Instant now{}; now.since_boot < 100s; now = now + 10ms)
      for (auto& caller : callers) {
        if (now < caller.next) continue;
        ASSERT_LT(now - caller.waiting_since, 3 * (4 * length + 800ms)) << length.count();
        if (budget.admit(now, now - caller.waiting_since)) {
          budget.spend(now, now + length);
          caller.waiting_since = now = now + length;
        }
        caller.next = now + caller.retry_every;
      }
  }
}

TEST(MarkHold, a_caller_loses_its_turn_if_it_stops_retrying_or_exaggerates) {
  using namespace std::chrono_literals;
  const base::Instant start{};
  proto::marks::PauseBudget budget;
  budget.spend(start, start + 1s);
  ASSERT_FALSE(budget.admit(start + 500ms, 1000h));
  EXPECT_FALSE(budget.admit(start + 2s, 59s));
  EXPECT_TRUE(proto::marks::PauseBudget(budget).admit(start + 2s, 60s));
  EXPECT_TRUE(budget.admit(start + 2500ms, 0s));
}

}  // namespace
}  // namespace cantle::backup

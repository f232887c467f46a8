// The rules for the state that gateways share, and for tracked keys.
#include <gtest/gtest.h>

#include "cmd/respgate/changes/keyspace_events.h"
#include "cmd/respgate/changes/logic/event_order.h"
#include "cmd/respgate/changes/logic/tracked_keys.h"
#include "cmd/respgate/shared/logic/directory.h"
#include "cmd/respgate/shared/logic/lease_history.h"
#include "cmd/respgate/shared/logic/script_index.h"
#include "cmd/respgate/shared/logic/sentinel_view.h"
#include "lib/common/base/random.h"

namespace cantle::respgate {
namespace {

Gateway numbered_gateway(uint64_t number) { return {number, "host" + std::to_string(number), 6379, 7379, true}; }

TEST(LeaseHistory, a_gateway_is_gone_only_after_it_had_time_to_renew) {
  using enum LeaseHistory::Verdict;
  LeaseHistory history;
  const auto at = [&](int second, bool has_lease) {
    return history.observe(7, has_lease, base::Instant() + std::chrono::seconds(second));
  };
  EXPECT_EQ(at(0, true), live);
  EXPECT_EQ(at(10, false), undecided);  // after an outage
  EXPECT_EQ(at(20, false), undecided);  // and another
  EXPECT_EQ(at(21, true), live);
  EXPECT_EQ(at(22, false), gone);
  EXPECT_EQ(at(60, false), gone);
  EXPECT_EQ(at(61, true), live);
  EXPECT_EQ(at(70, false), undecided);
}

TEST(RespDirectory, a_gateway_that_becomes_a_candidate_does_not_displace_the_primary) {
  Directory directory;
  directory.add({1, "host1", 6379});
  directory.add(numbered_gateway(2));
  directory.add(numbered_gateway(1));
  directory.add({3, "host2", 6379, 7379, true});  // the next process at that address
  EXPECT_EQ(sentinel_gateways(directory.gateways), (Gateways{numbered_gateway(2), numbered_gateway(1)}));
  for (uint64_t id = 4; id <= kGatewaysMax; ++id) EXPECT_TRUE(directory.add(numbered_gateway(id)));
  EXPECT_FALSE(directory.add(numbered_gateway(1000)));
}

Member numbered_member(uint64_t number) {
  return {"host" + std::to_string(number), 6379, 7379, 26379, 8379, 0, number};
}

TEST(RespRoster, keeps_a_gateway_that_is_down_until_its_address_is_reused) {
  Roster roster;
  roster.update(numbered_member(1), {numbered_gateway(1), numbered_gateway(2), {3, "only-subscribers", 6379}});
  roster.update(numbered_member(2), {numbered_gateway(2)});
  EXPECT_EQ(roster.members, (std::vector{numbered_member(1), numbered_member(2)}));
  const Member successor{"host1", 6379, 0, 26380, 0, 0, 4};
  roster.update(successor, {numbered_gateway(2), {4, "host1", 6379, 0, true}});
  EXPECT_EQ(roster.members, (std::vector{numbered_member(2), successor}));
}

TEST(RespRoster, is_bounded_and_drops_only_gateways_that_are_down) {
  Roster roster;
  for (uint64_t id = 2; id < 2 * kGatewaysMax; ++id)
    roster.update(numbered_member(1), {numbered_gateway(1), numbered_gateway(id)});
  EXPECT_EQ(roster.members.size(), kGatewaysMax);
  EXPECT_EQ(roster.members.front(), numbered_member(1));
}

TEST(RespRoster, a_new_name_replaces_an_unused_one_or_else_the_newest) {
  Roster roster;
  roster.add_name("used");
  roster.add_name("unused");
  roster.age({}, std::chrono::hours(24));
  roster.use_name("used");
  for (size_t i = 0; i < 3 * Roster::kNamesMax; ++i) roster.add_name(std::to_string(i));
  roster.add_name("latest");
  EXPECT_EQ(roster.names.size(), Roster::kNamesMax);
  EXPECT_EQ(roster.names.front(), "used");
  EXPECT_EQ(roster.names.back(), "latest");
  EXPECT_EQ(std::ranges::count(roster.names, "unused"), 0);
  EXPECT_FALSE(is_service_name("two words"));
  EXPECT_FALSE(is_service_name(std::string(129, 'a')));
}

TEST(RespRoster, forgets_what_has_been_down_or_unused_for_the_whole_limit) {
  constexpr std::chrono::hours kLimit{24};
  Roster roster{.members = {numbered_member(1), numbered_member(2), numbered_member(3)}, .names = {"used", "unused"}};
  const Gateways live{numbered_gateway(1)};
  for (auto age = std::chrono::seconds(0); age < kLimit; age += aging_step(kLimit)) roster.age(live, kLimit);
  EXPECT_EQ(roster.members.size(), 3U);
  EXPECT_EQ(roster.names.size(), 2U);
  roster.update(numbered_member(1), {numbered_gateway(1), numbered_gateway(2)});
  roster.use_name("used");
  roster.age(live, kLimit);
  ASSERT_EQ(roster.members.size(), 2U);
  EXPECT_EQ(roster.members.back().host, "host2");
  EXPECT_EQ(roster.names, std::vector<std::string>{"used"});
}

TEST(RespRoster, does_not_change_while_there_is_nothing_to_forget) {
  const Roster before{.members = {numbered_member(1)}};
  auto roster = before;
  roster.age({numbered_gateway(1)}, std::chrono::hours(24));
  EXPECT_EQ(roster, before);
}

TEST(RespSentinelView, events_follow_a_failover_and_a_return) {
  Roster roster{.members = {numbered_member(1), numbered_member(2), numbered_member(3)}};
  const auto events = [&](const Gateways& before, const Gateways& after) {
    std::string text;
    for (const auto& event :
         sentinel_events({before, roster, numbered_member(3)}, {after, roster, numbered_member(3)}, "m"))
      text += event.channel + ' ' + event.payload + '\n';
    return text;
  };
  const auto a = numbered_gateway(1), b = numbered_gateway(2), c = numbered_gateway(3);
  const auto replica = std::string("slave host1:8379 host1 8379 @ m host2 6379\n");
  const auto sentinel = "sentinel " + SentinelView::Instance{"host1", 26379}.id() + " host1 26379 @ m host2 6379\n";
  EXPECT_EQ(events({a, b, c}, {a, b, c}), "");
  EXPECT_EQ(events({a, b, c}, {b, c}),
            "+sdown master m host1 6379\n+odown master m host1 6379\n+switch-master m host1 6379 host2 6379\n+slave " +
                replica + "+sdown " + replica + "+slave slave host3:8379 host3 8379 @ m host2 6379\n+sdown " +
                sentinel);
  EXPECT_EQ(events({b, c}, {b, c, a}), "-sdown " + replica + "-sdown " + sentinel);
}

TEST(RespScriptIndex, drops_scripts_of_eval_first_and_from_the_largest_principal) {
  ScriptIndex index;
  index.add({"loaded", "busy", 10, true});
  index.add({"evaluated", "quiet", 10, false});
  size_t dropped = 0;
  for (size_t i = 0; i < ScriptIndex::kEvalEntriesMax; ++i)
    dropped += index.add({std::to_string(i), "busy", 10}).size();
  EXPECT_EQ(dropped, 1U);
  EXPECT_TRUE(index.has("loaded") && index.has("evaluated") && !index.has("0"));

  index.add({"evaluated", "quiet", 10, true});
  for (size_t i = 0; i < 40; ++i) index.add({"large" + std::to_string(i), "busy", 1 << 20, true});
  EXPECT_TRUE(index.has("evaluated") && index.has("large9") && !index.has("large8"));
  EXPECT_EQ(index.entries.size(), 32U);
}

TEST(RespScriptIndex, a_flush_keeps_what_other_principals_have_sent) {
  ScriptIndex index{{{"own", "a"}, {"both", "a"}, {"both", "b"}}};
  EXPECT_EQ(index.flush("a"), ScriptIndex::Digests{"own"});
  EXPECT_EQ(index.flush(std::nullopt), ScriptIndex::Digests{"both"});
}

TEST(RespTrackedKeys, every_cached_key_is_reported_when_it_changes_or_is_evicted) {
  base::SeededRandom random(1);
  TrackedKeys keys(2000);
  std::set<std::pair<uint64_t, std::string>> cached;
  const auto tell = [&](const TrackedKeys::Readers& readers) {
    for (const auto client : readers.clients) cached.erase({client, readers.name});
  };
  const auto change = [&](const std::string& key) {
    tell(keys.changed(key));
    EXPECT_TRUE(std::ranges::none_of(cached, [&](const auto& entry) { return entry.second == key; }));
  };
  for (int step = 0; step < 5000; ++step) {
    const auto key = std::to_string(random.below(40)), other = std::to_string(random.below(40));
    const auto client = random.below(3), read_at = keys.position();
    const bool races = random.chance(0.3);
    if (races) change(other);
    const bool remembered = keys.remember(client, key, key, read_at);
    EXPECT_EQ(remembered, !races || key != other);
    if (remembered) cached.emplace(client, key);
    while (const auto evicted = keys.evict()) tell(*evicted);
    ASSERT_LE(keys.size(), 12U);
  }
  EXPECT_FALSE(cached.empty());
}

TEST(RespTrackedKeys, a_reader_is_told_only_of_changes_that_it_has_not_seen) {
  TrackedKeys keys(2000);
  const auto told = [&](const KeyState& change) {
    const auto clients = keys.changed("k", change).clients;
    return std::vector(clients.begin(), clients.end());
  };
  using Clients = std::vector<uint64_t>;
  keys.remember(1, "k", "k", 0, {.lsn = 5});
  keys.remember(2, "k", "k", 0, {.lsn = 7});
  keys.remember(2, "k", "k", 0, {.lsn = 9});  // it may still hold the first reply
  keys.remember(3, "k", "k", 0, {.absent = true});
  keys.remember(4, "k", "k", 0, {});
  EXPECT_EQ(told({5, true}), Clients{4});
  EXPECT_EQ(told({7, false}), (Clients{1, 3}));
  const auto read_at = keys.position();
  EXPECT_EQ(told({9, false}), Clients{2});
  EXPECT_EQ(keys.size(), 0U);
  told({7, false});  // from the slower watch of another token
  EXPECT_TRUE(keys.missed_change("k", read_at, {.lsn = 7}));
  EXPECT_FALSE(keys.missed_change("k", read_at, {.lsn = 9}));
}

// Each key has a log of writes and expiries. The logs and the records arrive at random speeds.
class EventOrderRun {
 public:
  EventOrderRun(uint64_t seed, double silent_writes) : random_(seed) {
    for (int step = 0; step < 300; ++step) {
      const auto key = std::to_string(random_.below(3));
      auto& log = logs_[key];
      const bool expires = !log.empty() && !log.back().expires && random_.chance(0.4);
      log.push_back({step, expires});
      if (!expires && !random_.chance(silent_writes)) records_.emplace_back(key, step);
      steps_[step] = {key, expires};
    }
  }

  // The steps in the order of their delivery.
  std::vector<int> run() {
    std::vector<int> delivered;
    while (!records_.empty() || !order_.empty() || now_ < 330) {
      now_ += static_cast<int>(random_.below(12));
      arrive_randomly();
      const auto round = order_.begin_round();
      EventOrder<int>::Cuts cuts;
      for (const auto& key : round.uncertain) cuts[key] = {static_cast<uint64_t>(now_), static_cast<uint64_t>(now_)};
      now_ += static_cast<int>(random_.below(12));
      for (const auto& key : round.keys) add_changes(key, now_);
      if (round.has_expiries) add_records(now_);
      now_ += static_cast<int>(random_.below(12));
      arrive_randomly();
      std::ranges::copy(order_.end_round(cuts), std::back_inserter(delivered));
    }
    return delivered;
  }
  const std::pair<std::string, bool>& step(int number) const { return steps_.at(number); }

 private:
  struct Change {
    int step = 0;
    bool expires = false;
  };

  void arrive_randomly() {
    const auto lagging = [this] { return now_ - static_cast<int>(random_.below(20)); };
    for (const auto& entry : logs_) add_changes(entry.first, lagging());
    add_records(lagging());
  }
  void add_changes(const std::string& key, int until) {
    for (auto& log = logs_[key]; !log.empty() && log.front().step <= until; log.pop_front())
      log.front().expires ? order_.add_expiry(key, log.front().step) : order_.add_write(key, log.front().step);
  }
  void add_records(int until) {
    for (; !records_.empty() && records_.front().second <= until; records_.pop_front())
      order_.add_record({records_.front().second,
                         {records_.front().first},
                         {records_.front().first},
                         static_cast<uint64_t>(records_.front().second)});
  }

  base::SeededRandom random_;
  EventOrder<int> order_;
  std::map<std::string, std::deque<Change>> logs_;
  std::deque<std::pair<std::string, int>> records_;
  std::map<int, std::pair<std::string, bool>> steps_;  // the key, and whether it expires
  int now_ = 0;
};

TEST(RespEventOrder, an_expiry_precedes_the_later_events_of_its_key) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    EventOrderRun run(seed, seed % 2 == 0 ? 0 : 0.3);
    std::map<std::string, int> newest;
    int last_write = -1;
    for (const int number : run.run()) {
      const auto& [key, expires] = run.step(number);
      ASSERT_GT(number, expires ? newest[key] : last_write) << "seed " << seed;
      if (!expires) last_write = number;
      newest[key] = std::max(newest[key], number);
    }
  }
}

TEST(RespEventOrder, the_events_of_a_key_keep_their_order_if_every_write_has_one) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    EventOrderRun run(seed, 0);
    const auto delivered = run.run();
    ASSERT_EQ(delivered.size(), 300U) << "seed " << seed;
    std::map<std::string, int> next;
    for (const int number : delivered)
      ASSERT_GE(number, std::exchange(next[run.step(number).first], number + 1)) << "seed " << seed;
  }
}

TEST(RespKeyspaceEvents, the_setting_needs_a_class_and_a_channel) {
  EXPECT_EQ(canonical_event_classes("Eg$lshzxetdK").value_or("?"), "AKE");
  EXPECT_FALSE(canonical_event_classes("Kq") || canonical_event_classes("Km"));
  EXPECT_EQ(enabled_event_classes("A") + enabled_event_classes("KE"), "");
  EXPECT_EQ(enabled_event_classes("xE"), "xE");
  for (const char* pattern : {"*", "__key*", "__keyspace@0__:a*", "_?keyevent@*"})
    EXPECT_TRUE(may_receive_events(pattern, true)) << pattern;
  EXPECT_FALSE(may_receive_events("*", false) || may_receive_events("news*", true));
}

}  // namespace
}  // namespace cantle::respgate

// The pure parts of blocking, publish/subscribe and INFO.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>

#include "cmd/respgate/blocking/logic/key_watch.h"
#include "cmd/respgate/blocking/logic/wait_queue.h"
#include "cmd/respgate/blocking/wait.h"
#include "cmd/respgate/pubsub/subscriptions.h"
#include "cmd/respgate/stats/logic/key_sample.h"
#include "lib/common/base/random.h"

namespace cantle::respgate {
namespace {

using Tickets = std::set<WaitQueue::Ticket>;

TEST(WaitQueue, runs_waiters_in_order_until_one_finds_nothing) {
  WaitQueue queue;
  const WaitQueue::Versions absent{{"q", std::nullopt}};
  std::array<WaitQueue::Ticket, 5> t{};
  for (auto& ticket : t) ticket = queue.add(absent, "list");
  queue.polled("q", std::nullopt);
  queue.changed("other");
  EXPECT_EQ(queue.start_runs(), Tickets{});
  queue.changed("q");
  EXPECT_EQ(queue.start_runs(), Tickets{t[0]});
  queue.remove(t[0]);
  EXPECT_EQ(queue.start_runs(), (Tickets{t[1], t[2]}));
  queue.found_nothing(t[2], absent);
  queue.remove(t[1]);
  EXPECT_EQ(queue.start_runs(), Tickets{});
  queue.changed("q");
  EXPECT_EQ(queue.start_runs(), Tickets{t[2]});
  queue.changed("q");  // during the run
  queue.found_nothing(t[2], absent);
  EXPECT_EQ(queue.start_runs(), Tickets{t[2]});
}

TEST(WaitQueue, a_pop_yields_to_waiters_that_found_the_key_empty) {
  WaitQueue queue;
  const WaitQueue::Versions absent{{"q", std::nullopt}};
  const auto first = queue.add(absent, "list");
  const auto early = queue.turn(0);
  EXPECT_TRUE(queue.must_yield(early, "q", "list"));
  EXPECT_FALSE(queue.must_yield(early, "q", "zset"));
  const auto second = queue.add_yielded(absent, "list", "q", false);
  EXPECT_EQ(queue.start_runs(), Tickets{first});
  EXPECT_TRUE(queue.must_yield(early, "q", "list"));
  EXPECT_FALSE(queue.must_yield(queue.turn(first), "q", "list"));
  EXPECT_FALSE(queue.must_yield(queue.turn(0), "q", "list"));  // there may be a backlog
  queue.remove(first);
  EXPECT_EQ(queue.start_runs(), Tickets{second});
  queue.found_nothing(second, absent);
  EXPECT_TRUE(queue.must_yield(queue.turn(0), "q", "list"));
}

TEST(WaitQueue, a_command_that_yielded_does_not_end_without_a_run) {
  WaitQueue queue;
  const WaitQueue::Versions absent{{"q", std::nullopt}};
  const auto first = queue.add(absent, "list");
  const auto timed = queue.add_yielded(absent, "list", "q", false);
  const auto once = queue.add_yielded(absent, "list", "q", true);
  EXPECT_FALSE(queue.claim_run(first));
  EXPECT_EQ(queue.start_runs(), Tickets{first});
  EXPECT_TRUE(queue.claim_run(timed));
  EXPECT_EQ(queue.start_runs(), Tickets{timed});
  EXPECT_EQ(queue.turn(timed).queue, nullptr);
  queue.found_nothing(timed, absent);
  EXPECT_FALSE(queue.claim_run(timed));
  EXPECT_EQ(queue.start_runs(), Tickets{once});
}

model::WatchResult caught_up_result(size_t puts = 0) {
  model::WatchResult result;
  result.caught_up.emplace();
  for (size_t i = 0; i < puts; ++i) result.changes.emplace_back().value = "v";
  return result;
}

TEST(KeyWatch, ignores_reads_that_began_before_its_position_or_last_change) {
  const auto now = base::Instant() + std::chrono::hours(1);
  KeyWatch watch;
  ASSERT_TRUE(watch.start_request(now));
  const auto early = watch.generation();
  watch.answered(caught_up_result(), now);
  watch.was_read(early, std::nullopt);
  EXPECT_EQ(watch.version(), nullptr);
  const auto positioned = watch.generation();
  watch.was_read(positioned, std::nullopt);
  ASSERT_NE(watch.version(), nullptr);
  EXPECT_FALSE(watch.version()->has_value());

  ASSERT_TRUE(watch.start_request(now));
  watch.answered(caught_up_result(1), now);
  watch.was_read(positioned, std::nullopt);
  EXPECT_TRUE(watch.version()->has_value());
}

TEST(KeyWatch, paces_a_busy_key_and_takes_a_new_position_after_a_pause_or_failure) {
  auto now = base::Instant() + std::chrono::hours(1);
  KeyWatch watch;
  int requests = 0;
  for (int i = 0; i < 1500; ++i, now = now + std::chrono::milliseconds(1))
    for (; watch.start_request(now); ++requests) watch.answered(caught_up_result(1), now);
  EXPECT_EQ(requests, 103);

  now = now + std::chrono::seconds(1);
  ASSERT_TRUE(watch.start_request(now));
  EXPECT_FALSE(watch.position());
  watch.answered(caught_up_result(1), now);
  ASSERT_TRUE(watch.start_request(now));
  EXPECT_TRUE(watch.position());
  watch.failed(now);
  EXPECT_EQ(watch.version(), nullptr);
  EXPECT_EQ(watch.replica(), 1U);
  EXPECT_FALSE(watch.start_request(now));
}

// Lists and their waiters. Runs and polls read at one time, and report at a later one.
struct WaitingLists {
  struct Stored {
    size_t elements = 0;
    WaitQueue::KeyVersion version{};
  };

  void resize(const std::string& key, size_t elements) {
    model::Version version;
    for (auto& byte : version.bytes) byte = static_cast<uint8_t>(random.u64());
    lists[key] = {elements, elements > 0 ? std::optional(version) : std::nullopt};
  }
  bool pop(const WaitQueue::Versions& keys) {
    const auto found = std::ranges::find_if(keys, [this](const auto& key) { return lists[key.first].elements > 0; });
    if (found != keys.end()) resize(found->first, lists[found->first].elements - 1);
    return found != keys.end();
  }
  void arrive(const WaitQueue::Versions& keys) {
    if (!pop(keys)) events.emplace_back([this, keys] { waiters[queue.add(keys, "list")] = keys; });
  }
  void poll(const std::string& key) {
    events.emplace_back([this, key, version = lists[key].version] { queue.polled(key, version); });
  }
  void leave(WaitQueue::Ticket ticket) {
    queue.remove(ticket);
    waiters.erase(ticket);
  }
  void run(WaitQueue::Ticket ticket) {
    events.emplace_back([this, ticket, served = pop(waiters[ticket])] {
      served ? leave(ticket) : queue.found_nothing(ticket, waiters[ticket]);
    });
  }
  bool step() {
    for (const auto ticket : queue.start_runs()) events.emplace_back([this, ticket] { run(ticket); });
    if (events.empty()) return false;
    std::swap(events[random.below(events.size())], events.back());
    const auto event = events.back();
    events.pop_back();
    event();
    return true;
  }

  base::SeededRandom random;
  WaitQueue queue{};
  std::map<std::string, Stored> lists{};
  std::map<WaitQueue::Ticket, WaitQueue::Versions> waiters{};
  std::vector<std::function<void()>> events{};
};

TEST(WaitQueue, one_poll_leaves_no_waiter_beside_an_element) {
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    WaitingLists world{base::SeededRandom(seed)};
    const auto any_key = [&] { return std::to_string(world.random.below(3)); };
    for (int i = 0; i < 60; ++i) {
      const auto key = any_key();
      if (world.random.chance(0.4)) world.arrive({{key, std::nullopt}, {any_key(), std::nullopt}});
      if (world.random.chance(0.15)) world.resize(key, world.random.below(5));
      if (world.random.chance(0.1)) world.queue.changed(key);
      if (world.random.chance(0.3)) world.poll(key);
      if (world.random.chance(0.1) && !world.waiters.empty() && !world.queue.running(world.waiters.begin()->first))
        world.leave(world.waiters.begin()->first);
      world.step();
    }
    while (world.step()) continue;
    for (const auto& entry : world.queue.keys()) world.poll(entry.first);
    while (world.step()) continue;
    for (const auto& waiter : world.waiters) ASSERT_FALSE(world.pop(waiter.second)) << "seed " << seed;
  }
}

TEST(Wait, a_short_timeout_does_not_become_endless) {
  EXPECT_EQ(timeout_seconds_arg("0.00001").value(), 1);
  EXPECT_EQ(timeout_seconds_arg("0").value(), 0);
  for (const auto* bad : {"-1", "inf", "1e17", "nan", ""}) EXPECT_FALSE(timeout_seconds_arg(bad)) << bad;
}

TEST(PublishedMessages, a_truncated_record_is_an_error) {
  const std::vector<Message> messages{{"", "", true}, {"news", std::string("a\0b", 3), false}};
  const auto first = encode_message(messages[0]), record = first + encode_message(messages[1]);
  EXPECT_EQ(decode_messages(record).value(), messages);
  for (size_t size = 1; size < record.size(); ++size)
    EXPECT_EQ(decode_messages(record.substr(0, size)).has_value(), size == first.size());
}

TEST(Subscriptions, shard_channels_are_separate_and_a_client_leaves_nothing) {
  Subscriptions all;
  all.add(1, Subscriptions::channel, "news");
  all.add(1, Subscriptions::channel, "news");
  all.add(1, Subscriptions::pattern, "n*");
  all.add(2, Subscriptions::shard, "news");
  EXPECT_EQ(all.matches({"news"}).size(), 2U);
  EXPECT_EQ(all.matches({"news", "", true}).size(), 1U);
  all.remove_all(1);
  EXPECT_FALSE(all.has(1));
  EXPECT_TRUE(all.matches({"news"}).empty());
}

TEST(KeySample, is_exact_after_a_lap_and_close_above_its_limit) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    base::SeededRandom random(seed);
    std::multiset<uint32_t> hashes;
    while (hashes.size() < 4000) hashes.insert(static_cast<uint32_t>(random.u64()));
    KeySample whole(4000), part(1000);
    while (whole.position() < 3 * KeySample::kLap) {
      const auto from = static_cast<uint32_t>(whole.position());
      const auto next = std::min(from + 1 + random.below(KeySample::kLap / 4), KeySample::kLap);
      for (auto* sample : {&whole, &part}) {
        for (auto at = hashes.lower_bound(from); at != hashes.end() && *at < next; ++at) sample->add(*at, 7, 1500);
        sample->advance(next);
      }
      if (whole.position() < KeySample::kLap) continue;
      ASSERT_EQ(whole.counts(1000)[7].keys, 4000U);
      ASSERT_NEAR(static_cast<double>(part.counts(1000)[7].expires), 4000, 500);
      ASSERT_EQ(part.counts(1000)[7].mean_ttl_ms, 500U);
    }
  }
}

}  // namespace
}  // namespace cantle::respgate

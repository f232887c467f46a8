// Lockers against a model of one table, with simulated time. SEED=n runs one schedule.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <functional>
#include <map>

#include "lib/client/lock/logic/locker.h"
#include "lib/common/model/record.h"

namespace cantle::proto::lock {
namespace {

using namespace std::chrono_literals;
using base::Duration;
using base::Instant;

class LockWorld {
 public:
  static constexpr Duration kWrite = 1ms, kHop = 100us;

  struct Process {
    Process(uint64_t id, const Options& options) : machine(id, options) {}
    Locker machine;
    std::function<void()> on_acquired, on_released;
    std::optional<base::Result<model::Version>> token;
    std::optional<base::Status> released;
    Instant acquired_at{}, paused_until{};
    uint64_t timer = 0, watch = 0;
    bool dead = false, watch_open = false, watch_running = false, releasing = false;
  };

  explicit LockWorld(uint64_t seed = 1) : random(seed) {}

  void after(Duration delay, std::function<void()> event) { events_.emplace(now + delay, std::move(event)); }
  void run(Duration time) {
    const auto end = now + time;
    while (!events_.empty() && events_.begin()->first <= end) {
      auto event = events_.extract(events_.begin());
      now = event.key();
      event.mapped()();
    }
    now = end;
  }

  Process& start(Options options = {}) {
    if (options.owner.empty()) options.owner = "p";
    auto& process = processes.emplace_back(random.u64(), options);
    process.machine.acquire(now);
    perform(process);
    return process;
  }
  Process& start_and_run(const Options& options = {}) {
    auto& process = start(options);
    run(20ms);
    return process;
  }
  void release(Process& process) {
    if (!std::exchange(process.releasing, true)) input(process, [this, &process] { process.machine.release(now); });
  }
  bool holds(const Process& process) const { return now < process.machine.held_until(); }

  const std::optional<Record>& record(Target target) { return records_[target]; }
  void store(Target target, std::optional<std::string> value, Duration ttl) {
    const uint64_t write = ++writes;
    std::string bytes(20, '\0');
    for (size_t i = 0; i < 8; ++i) bytes[19 - i] = static_cast<char>(write >> (8 * i));
    expires_[target] = now + ttl;
    auto& stored = records_[target];
    stored = value ? std::optional(Record{*value, model::Version::from_bytes(bytes).value()}) : std::nullopt;
    if (value)
      after(ttl, [this, target, version = stored->version] {
        if (record(target) && record(target)->version == version) store(target, std::nullopt, {});
      });
    if (target == Target::lock)
      for (auto& process : processes)
        if (process.watch_running)
          to_watch(process, [this, &process, stored] { process.machine.on_change(stored, now); });
  }

  base::SeededRandom random;
  Instant now{1000s};
  std::deque<Process> processes;
  std::vector<const Process*> holders;
  uint64_t writes = 0, messages = 0;  // the latter are requests and watch events
  Duration write_time = kWrite;
  double fault_rate = 0;
  bool watches_work = true, queue_works = true;
  Instant foreign_until{};  // a client without the queue holds the lock

 private:
  Duration hop() { return kHop + (random.chance(fault_rate) ? Duration(random.below(700'000'000)) : Duration()); }

  void input(Process& process, const std::function<void()>& call) {
    if (process.dead) return;
    if (now < process.paused_until)
      return after(process.paused_until - now, [=, this, &process] { input(process, call); });
    call();
    perform(process);
  }
  void to_watch(Process& process, const std::function<void()>& call) {
    ++messages;
    after(hop() + kHop, [=, this, &process, watch = process.watch] {
      if (process.watch == watch) input(process, call);
    });
  }

  void perform(Process& process) {
    const auto effects = process.machine.take_effects();
    for (const auto& request : effects.requests) after(hop(), [=, this, &process] { serve(process, request); });
    const uint64_t timer = ++process.timer;
    if (effects.wake_at)
      after(std::max<Duration>(*effects.wake_at - now, 1ms), [=, this, &process] {
        if (process.timer == timer) input(process, [this, &process] { process.machine.on_timer(now); });
      });
    if (std::exchange(process.watch_open, effects.watch) != effects.watch) {
      ++process.watch;
      process.watch_running = false;
      if (effects.watch && watches_work)
        to_watch(process, [this, &process] { process.machine.on_watch(process.watch_running = true, now); });
    }
    if (effects.acquired) process.token = effects.acquired;
    if (effects.acquired && *effects.acquired) on_acquired(process);
    if (effects.released) process.released = effects.released;
    if (effects.released && process.on_released) process.on_released();
  }

  void on_acquired(Process& process) {
    EXPECT_GE(now, foreign_until);
    EXPECT_EQ(std::ranges::count_if(processes, [this](const Process& other) { return holds(other); }), 1);
    EXPECT_TRUE(holders.empty() || **holders.back()->token < **process.token);
    if (const auto leader = parse_leader(record(Target::lock).value_or(Record{}).value)) {
      EXPECT_EQ(leader->token, to_string(**process.token));
    }
    holders.push_back(&process);
    process.acquired_at = now;
    if (process.on_acquired) process.on_acquired();
  }

  void serve(Process& process, const Request& request) {
    ++messages;
    const bool fails = random.chance(fault_rate) || (request.target == Target::queue && !queue_works);
    const bool writes_record = request.expect || request.value;
    const bool unknown = writes_record && random.chance(fault_rate);
    after(writes_record ? write_time : Duration(), [=, this, &process] {
      Reply reply = fails ? Reply(base::fail(base::Code::unavailable, "down")) : apply(request);
      if (unknown) reply = base::fail(base::Code::outcome_unknown, "no reply");
      after(hop(), [=, this, &process] {
        input(process, [=, this, &process] { process.machine.on_reply(request.number, reply, now); });
      });
    });
  }

  Reply apply(const Request& request) {
    const auto& stored = record(request.target);
    if (!request.expect && !request.value) return stored;
    if (!request.expect) {
      store(request.target, stored.value_or(Record{}).value + *request.value,
            stored ? expires_[request.target] - now : request.ttl);
      return std::nullopt;
    }
    const auto& expect = *request.expect;
    if (stored ? expect.version != stored->version && expect.value != stored->value : !expect.absent)
      return base::fail(base::Code::condition_failed, "changed");
    store(request.target, request.value, request.ttl);
    return stored;
  }

  std::multimap<Instant, std::function<void()>> events_;
  std::map<Target, std::optional<Record>> records_;
  std::map<Target, Instant> expires_;
};

TEST(Locker, an_uncontended_lock_takes_two_writes_and_rarely_a_read) {
  LockWorld world;
  const auto round_trip = LockWorld::kWrite + 2 * LockWorld::kHop;
  int slower = 0;
  for (int i = 0; i < 100; ++i) {
    auto& holder = world.start();
    world.run(round_trip);
    EXPECT_TRUE(world.holds(holder));
    world.release(holder);
    world.run(round_trip);
    slower += holder.released ? 0 : 1;
    world.run(2 * LockWorld::kHop);
    EXPECT_TRUE(holder.released && *holder.released);
  }
  EXPECT_EQ(world.writes, 200U);
  EXPECT_LT(slower, 15);
}

TEST(Locker, waiters_are_served_in_order_within_three_writes_and_nobody_overtakes) {
  for (const bool election : {false, true}) {
    LockWorld world;
    for (int i = 0; i < 6; ++i) world.start_and_run({.election = election});
    world.run(1min);
    for (size_t i = 0; i < 11; ++i) {
      world.release(world.processes[i]);
      if (i < 6) world.after(LockWorld::kWrite, [&] { world.start({.election = election}); });
      world.run(3 * LockWorld::kWrite);
      ASSERT_TRUE(world.holds(world.processes[i + 1])) << i;
      world.run(20ms);
    }
    world.release(world.processes.back());
    world.run(20ms);
    EXPECT_FALSE(world.record(Target::lock) || world.record(Target::queue));
  }
}

TEST(Locker, waiters_that_arrive_during_each_others_writes_keep_their_order) {
  LockWorld world;
  auto& holder = world.start_and_run();
  for (int i = 0; i < 20; ++i) {
    auto& waiter = world.start();
    waiter.on_acquired = [&world, self = &waiter] { world.release(*self); };
    world.run(LockWorld::kWrite / 4);
  }
  world.run(20ms);
  world.release(holder);
  world.run(1s);
  ASSERT_EQ(world.holders.size(), 21U);
  for (size_t i = 0; i < 21; ++i) EXPECT_EQ(world.holders[i], &world.processes[i]) << i;
}

TEST(Locker, a_loop_of_short_holds_does_not_starve_a_waiter) {
  LockWorld world;
  std::function<void()> work = [&] {
    auto& worker = world.start();
    worker.on_acquired = [&world, self = &worker] { world.release(*self); };
    worker.on_released = work;
  };
  work();
  world.run(50ms + 1500us);
  auto& waiter = world.start();
  world.run(200ms);
  EXPECT_TRUE(world.holds(waiter));
}

TEST(Locker, a_cancelled_or_timed_out_waiter_delays_nobody) {
  LockWorld world;
  auto& holder = world.start_and_run();
  auto& cancelled = world.start_and_run();
  auto& impatient = world.start_and_run({.wait = 100ms});
  auto& last = world.start_and_run();
  world.run(100ms);
  ASSERT_TRUE(impatient.token);
  EXPECT_EQ(impatient.token->error().code, base::Code::condition_failed);
  world.release(cancelled);
  world.release(impatient);
  world.run(20ms);
  world.release(holder);
  world.run(3 * LockWorld::kWrite);
  EXPECT_TRUE(world.holds(last));
}

TEST(Locker, dead_waiters_delay_the_next_by_a_second_each_and_by_their_ttl_in_all) {
  const std::vector<std::tuple<int, Duration, Duration>> cases{
      {1, 24h, 1100ms}, {2, 15s, 2100ms}, {20, 2s, 2s}, {20, 24h, 15s}};
  for (const auto& [dead, ttl, limit] : cases) {
    LockWorld world;
    auto& holder = world.start_and_run();
    for (int i = 0; i < dead; ++i) world.start_and_run({.ttl = ttl});
    auto& last = world.start_and_run();
    world.run(3s);
    for (int i = 1; i <= dead; ++i) world.processes[i].dead = true;
    world.release(holder);
    world.run(limit);
    EXPECT_TRUE(world.holds(last)) << dead;
  }
}

TEST(Locker, the_first_waiter_follows_a_dead_holder_or_one_that_ignores_the_queue) {
  LockWorld world;
  world.store(Target::lock, "other 1", 1h);
  auto& first = world.start_and_run({.ttl = 3s});
  auto& second = world.start_and_run();
  world.start_and_run();
  world.run(1min);
  EXPECT_TRUE(world.holders.empty());
  world.store(Target::lock, std::nullopt, {});
  world.run(2 * LockWorld::kWrite);
  EXPECT_TRUE(world.holds(first));
  first.dead = true;
  world.run(3100ms);
  EXPECT_TRUE(world.holds(second));
}

TEST(Locker, a_lock_works_without_its_watch_or_its_queue) {
  for (int broken = 0; broken < 3; ++broken) {
    LockWorld world;
    world.watches_work = broken != 0;
    world.queue_works = broken != 1;
    if (broken == 2) world.store(Target::queue, "a user's record", 1h);
    auto& holder = world.start_and_run();
    auto& waiter = world.start_and_run();
    world.run(1min);
    world.release(holder);
    world.run(600ms);
    EXPECT_TRUE(world.holds(waiter)) << broken;
    EXPECT_TRUE(broken != 2 || world.record(Target::queue)->value == "a user's record");
  }
}

TEST(Locker, waiters_beyond_the_limit_are_served_too) {
  LockWorld world;
  for (size_t i = 0; i < kWaitersMax + 20; ++i) {
    world.run(2ms);
    auto& process = world.start();
    process.on_acquired = [&world, self = &process, hold = i == 0 ? Duration(1s) : Duration(1ms)] {
      world.after(hold, [&world, self] { world.release(*self); });
    };
  }
  world.run(30s);
  EXPECT_EQ(world.holders.size(), kWaitersMax + 20);
}

// Queues the waiters, each of which holds the lock for its `hold`. Returns the time until the last one has it.
Duration serve_crowd(LockWorld& world, size_t waiters, const std::function<Duration(size_t)>& hold) {
  const auto begun = world.now;
  for (size_t i = 0; i < waiters; ++i) {
    auto& process = world.start();
    process.on_acquired = [&world, self = &process, time = hold(i)] {
      world.after(time, [&world, self] { world.release(*self); });
    };
    world.run(LockWorld::kWrite / 4);
  }
  world.run(1min);
  EXPECT_TRUE(std::ranges::equal(world.holders, world.processes, {}, {}, [](const auto& each) { return &each; }));
  return world.holders.back()->acquired_at - begun;
}

TEST(Locker, a_handover_costs_about_the_same_in_a_queue_of_ten_times_the_length) {
  LockWorld few, many;
  const auto hold = [](size_t i) { return i == 0 ? 100ms : 1ms; };
  serve_crowd(few, 25, hold);
  EXPECT_LT(serve_crowd(many, 250, hold), 100ms + 250 * (1ms + 3 * LockWorld::kWrite));
  EXPECT_LT(many.messages / 250, 3 * few.messages / 25);
}

TEST(Locker, a_handover_costs_about_the_same_if_ten_times_as_many_waiters_arrive_at_once) {
  const auto messages_per_handover = [](size_t waiters) {
    LockWorld world;
    for (size_t i = 0; i < waiters; ++i) {
      auto& process = world.start();
      process.on_acquired = [&world, self = &process] { world.after(1ms, [&world, self] { world.release(*self); }); };
    }
    world.run(20s);
    EXPECT_EQ(world.holders.size(), waiters);
    return static_cast<double>(world.messages) / static_cast<double>(waiters);
  };
  EXPECT_LT(messages_per_handover(2000), 2 * messages_per_handover(200));
}

TEST(Locker, waiters_far_back_are_in_time_when_the_queue_speeds_up) {
  LockWorld world;
  const auto time = serve_crowd(world, 120, [](size_t i) { return i < 40 ? 50ms : 0ms; });
  EXPECT_LT(time, 40 * 50ms + 120 * 4 * LockWorld::kWrite);
}

TEST(Locker, waiters_far_back_keep_their_places_while_the_disk_is_slow) {
  LockWorld world;
  world.after(200ms, [&] { world.write_time = 300ms; });
  world.after(5s, [&] { world.write_time = LockWorld::kWrite; });
  EXPECT_LT(serve_crowd(world, 120, [](size_t i) { return i == 0 ? 150ms : 5ms; }), 7s);
}

// The waiters' heartbeats change one record, so they take turns.
TEST(Locker, waiters_keep_their_order_on_a_disk_that_is_always_slow) {
  for (const auto& [waiters, write_time] : {std::pair{10, 300ms}, {100, 30ms}, {250, 10ms}}) {
    SCOPED_TRACE(waiters);
    LockWorld world;
    world.after(200ms, [&] { world.write_time = write_time; });
    serve_crowd(world, waiters, [](size_t i) { return i == 0 ? 20s : 5ms; });
  }
}

// A client that knows only the lock's record.
void take_lock_without_queue(LockWorld& world) {
  if (world.record(Target::lock)) return;
  EXPECT_TRUE(std::ranges::none_of(world.processes, [&](const auto& process) { return world.holds(process); }));
  world.store(Target::lock, "other 1", 100ms);
  world.foreign_until = world.now + 100ms;
}

void start_random_locker(LockWorld& world) {
  auto& random = world.random;
  Options options{.ttl = std::chrono::seconds(1 + random.below(4)), .election = random.chance(0.5)};
  if (random.chance(0.2)) options.wait = std::chrono::milliseconds(random.below(2) * random.below(2000));
  auto& process = world.start(options);
  process.on_acquired = [&world, &process,
                         hold = Duration(random.below(random.chance(0.8) ? 20'000'000 : 2'000'000'000))] {
    world.after(hold, [&world, &process] { world.release(process); });
  };
}

TEST(Locker, holders_never_overlap_and_every_live_waiter_is_served_whatever_fails) {
  const char* only = std::getenv("SEED");
  const uint64_t first = only != nullptr ? std::stoull(only) : 1, last = only != nullptr ? first : 45;
  for (uint64_t seed = first; seed <= last && !HasFailure(); ++seed) {
    SCOPED_TRACE("SEED=" + std::to_string(seed));
    LockWorld world(seed);
    auto& random = world.random;
    world.fault_rate = 0.05 * static_cast<double>(seed % 3);
    for (int step = 0; step < 40; ++step) {
      start_random_locker(world);
      auto& victim = world.processes[world.processes.size() - 1 - random.below(std::min(step + 1, 5))];
      switch (random.below(10)) {
        case 0: victim.dead = true; break;
        case 1: world.release(victim); break;
        case 2: take_lock_without_queue(world); break;
        case 3: victim.paused_until = world.now + std::chrono::milliseconds(random.below(6000)); break;
        default: break;
      }
      world.run(Duration(random.below(random.chance(0.5) ? 3'000'000 : 500'000'000)));
    }
    world.fault_rate = 0;
    world.run(2min);
    for (const auto& process : world.processes) {
      EXPECT_TRUE(process.dead || process.token);
      EXPECT_TRUE(process.dead || process.releasing == process.released.has_value());
    }
    EXPECT_FALSE(world.record(Target::lock) || world.record(Target::queue));
    EXPECT_GE(world.holders.size(), 10U);
  }
}

TEST(LockRecords, an_owner_cannot_imitate_a_reservation_or_a_leader) {
  const model::Version token = model::Version::from_bytes(std::string(20, '\x11')).value();
  for (const auto& owner : {std::string("a b"), reservation_value(7), leader_value("a", 1, token)}) {
    EXPECT_FALSE(is_reservation(holder_value(owner, 7)));
    EXPECT_FALSE(parse_leader(holder_value(owner, 7)));
    EXPECT_EQ(parse_leader(leader_value(owner, 7, token))->value, owner);
    for (const auto& value : {holder_value(owner, 8), leader_value(owner, 8, token), reservation_value(8)})
      EXPECT_EQ(id_in_value(value), 8U) << value;
  }
  EXPECT_TRUE(is_reservation(reservation_value(7)));
  EXPECT_FALSE(parse_leader(reservation_value(7)));
}

TEST(LockRecords, a_waiter_appends_only_to_a_record_that_waiters_wrote) {
  const auto is_queue = [](const std::string& text) {
    Record record;
    record.value = text;
    WaitQueue queue(9);
    queue.update(record, {}, {});
    return queue.entry_to_append({.id = 9, .lifetime = 2s}).has_value();
  };
  EXPECT_TRUE(is_queue("7 2000 0\n8 2000 10\n"));
  for (const auto* text : {"07 2000 0\n", "7 02000 0\n", "7 2000 00\n", "+7 2000 0\n", "7 2000 0", "7 2000\n", ""})
    EXPECT_FALSE(is_queue(text)) << text;
}

TEST(LockRecords, the_longest_keys_have_distinct_queues) {
  const std::string stem(model::kKeyMax - 1, 'k');
  EXPECT_EQ(queue_key(0, "report"), "\377\376cantle/waiters/report");
  EXPECT_EQ(queue_key(0, stem + "a").size(), model::kKeyMax);
  EXPECT_NE(queue_key(0, stem + "a"), queue_key(0, stem + "b"));
}

}  // namespace
}  // namespace cantle::proto::lock

// Marks and fences under every fault of QuorumWorld.
//
// Clients transfer amounts among accounts in two tables, and one increments "a" before "z". An archiver takes marks and
// cuts the tables' change feeds at them. At every mark the accounts must add up to 0, and "z" must not exceed "a".
// In half of the runs the tables are fenced midway: nothing may change after that, and every later mark has the fence.
#include <gtest/gtest.h>

#include <deque>

#include "lib/client/watch/logic/watcher.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/rpc/peer.h"
#include "lib/control/changes/logic/positions.h"
#include "test/sim/marks/bank.h"
#include "test/sim/rpc.h"

namespace cantle::sim {
namespace {

class MarkWorld {
 public:
  explicit MarkWorld(uint64_t seed)
      : fences_(seed % 2 == 1), random_((seed * 71) + 5), world_(seed, draw_bank_chaos(random_)) {}

  Verdict run() {
    world_.ledger.accept_any_records();
    world_.set_up();
    take_marks();
    if (!world_.wait([&] { return !feeds_.empty(); }, 30s)) world_.violation("no first mark");
    for (uint64_t client = 1; client <= 3; client++) transfer(client);
    increment_in_order(true);
    if (fences_) process_.after(world_.scheduler.between(1s, 4s), [this] { wanted_fence_ = kFence; });
    world_.run_faults();
    writing_ = false;
    world_.scheduler.run_for(2s);
    world_.finish();
    const auto goal = taken + 2;
    if (!world_.wait([&] { return taken >= goal && (lost_ || checked >= goal); }, 60s))
      world_.violation("no mark is taken and reached after the faults: " + last_error_);
    return world_.verdict();
  }

  uint64_t taken = 0, checked = 0, transfers = 0, refused = 0;

 private:
  static constexpr uint64_t kFence = model::next_fence(0, true, 0);
  struct Feed {
    std::optional<proto::watch::Watcher> watcher;
    std::vector<model::WatchEvent> changes;
    EventId timer{};
  };

  void call(Rpc rpc, Duration timeout, Network::Reply done) {
    const auto& server = world_.hosts[random_.below(world_.hosts.size())]->id.name;
    world_.network.call(process_, server + "/partd", std::move(rpc), timeout, std::move(done));
  }
  void soon(Duration most, std::function<void()> action) {
    process_.after(world_.scheduler.between(1ms, most), std::move(action));
  }

  // The outcome does not matter, because a transfer keeps the total either way.
  void transfer(uint64_t client) {
    if (!writing_) return;
    const auto request = draw_transfer(random_, client, ++series_[client]);
    send_transfer(world_, process_, random_, request, [this, client](const Network::Answer& answer) {
      transfers += answer ? 1 : 0;
      refused += !answer && answer.error().detail == model::kStandbyDetail ? 1 : 0;
      soon(30ms, [this, client] { transfer(client); });
    });
  }

  void increment_in_order(bool first) {
    if (!writing_) return;
    model::IncrRequest request;
    request.table = "q0";
    request.key = first ? "a" : "z";
    request.deadline_ms = 300;
    request.client = 9;
    request.series = ++series_[9];
    call({"incr", wire::encode(request)}, 400ms, [this, first](const Network::Answer& answer) {
      soon(3ms, [this, next = !first || !answer] { increment_in_order(next); });
    });
  }

  void take_marks() {
    model::MarkRequest request{.fence = fenced_ ? 0 : wanted_fence_};
    for (size_t i = 0; i < 2; i++) request.tables.push_back({QuorumWorld::table_name(i), world_.map(i)->table});
    call({request.fence != 0 ? "fence" : "mark", wire::encode(request)}, 1s,
         [this, fence = request.fence](const Network::Answer& answer) {
           if (const auto mark = decode_answer<model::Mark>(answer))
             on_mark(*mark, fence != 0);
           else
             last_error_ = to_string(mark.error());
           soon(200ms, [this] { take_marks(); });
         });
  }

  void on_mark(const model::Mark& mark, bool fencing) {
    taken++;
    if (fencing) fenced_ = mark;
    for (const auto& range : mark.ranges)
      if (fenced_ && range.fence != kFence) world_.violation("the fence of " + to_string(range.keys) + " is lost");
    pending_.push_back(mark);
    while (feeds_.size() < 2) {
      const auto table = feeds_.size();
      const auto from = proto::watch::format_cursor(cursor(mark, table));
      feeds_.emplace_back().watcher.emplace(table + 1, QuorumWorld::table_name(table),
                                            model::WatchOptions{.from = from, .timeout = 10min});
    }
    for (size_t table = 0; table < 2; table++) {
      feeds_[table].watcher->resync();
      consume(table);
    }
  }

  proto::watch::Cursor cursor(const model::Mark& mark, size_t table) {
    return proto::marks::cursor_at(mark, world_.map(table)->table);
  }
  bool includes(const proto::watch::Cursor& mark, size_t table, const model::WatchEvent& change) {
    return proto::marks::includes(mark, model::key_mapping(*world_.map(table)).routing_key(change.key), change.version);
  }

  void step(size_t table) {
    auto& feed = feeds_[table];
    const auto effects = feed.watcher->step(process_.now());
    process_.cancel(feed.timer);
    if (effects.wake_at) feed.timer = process_.after(*effects.wake_at - process_.now(), [this, table] { step(table); });
    if (effects.fetch_map)
      soon(50ms, [this, table, map = world_.map(table)] {
        std::vector<model::ServerId> servers;
        for (const auto& host : world_.hosts) servers.push_back(host->id);
        feeds_[table].watcher->on_map(map, servers, process_.now());
        consume(table);
      });
    const auto poll = [&](const proto::watch::Send& send, Network::Reply done) {
      world_.network.call(process_, send.to.name + "/partd", Rpc{"watch", wire::encode(send.request)},
                          proto::watch::kPollTimeout, std::move(done));
    };
    for (const auto& send : effects.interrupts) poll(send, [](const Network::Answer&) {});
    for (const auto& send : effects.polls)
      poll(send, [this, table, from = send.to](const Network::Answer& answer) {
        feeds_[table].watcher->on_reply(from, decode_answer<model::WatchReply>(answer), process_.now());
        consume(table);
      });
  }

  void consume(size_t table) {
    auto& feed = feeds_[table];
    while (!lost_) {
      const auto next = feed.watcher->next();
      if (!next) return feed_ended(next.error());
      if (!*next) break;
      if (!(*next)->is_change()) continue;
      feed.changes.push_back(**next);
      if (fenced_ && !includes(cursor(*fenced_, table), table, **next))
        world_.violation("key " + (*next)->key + " changed after the fence");
    }
    if (lost_) return;
    step(table);
    for (; !pending_.empty() && reached(pending_.front()); pending_.pop_front()) check(pending_.front());
  }

  void feed_ended(const base::Error& error) {
    lost_ = true;
    const auto& chaos = world_.chaos();
    if (error.code != base::Code::feed_lost || !(chaos.forgets || chaos.losses || chaos.flip))
      world_.violation("the feed from a mark failed: " + to_string(error));
  }

  bool reached(const model::Mark& mark) {
    for (size_t table = 0; table < 2; table++)
      if (!proto::marks::has_reached(proto::watch::parse_cursor(feeds_[table].watcher->cursor()).value(),
                                     cursor(mark, table)))
        return false;
    return true;
  }

  void check(const model::Mark& mark) {
    checked++;
    int64_t total = 0, lead = 0;
    for (size_t table = 0; table < 2; table++) {
      const auto end = cursor(mark, table);
      std::map<std::string, int64_t> state;
      for (const auto& change : feeds_[table].changes)
        if (includes(end, table, change)) state[change.key] = std::stoll(change.value);
      for (const auto& [key, value] : state) (key[0] == 'k' ? total : lead) += key == "z" ? -value : value;
    }
    if (total != 0) world_.violation("the accounts add up to " + std::to_string(total) + " at a mark");
    if (lead < 0) world_.violation("a mark has a write, but not an earlier one");
  }

  const bool fences_;
  base::SeededRandom random_;
  QuorumWorld world_;
  Process process_{world_.scheduler, "a1", "client"};
  std::map<uint64_t, uint64_t> series_;
  std::deque<Feed> feeds_;
  std::deque<model::Mark> pending_;  // the feeds have not reached them yet
  std::optional<model::Mark> fenced_;
  uint64_t wanted_fence_ = 0;
  bool writing_ = true, lost_ = false;
  std::string last_error_;
};

Verdict run_marks(uint64_t seed) { return MarkWorld(seed).run(); }
const Simulation marks_simulation("marks", run_marks);

TEST(SimMarks, every_mark_is_one_instant_and_fences_last) { run_seeds("marks", 100, run_marks); }

TEST(SimMarks, the_workload_has_transfers_marks_and_refusals) {
  uint64_t checked = 0, transfers = 0, refused = 0;
  for (uint64_t seed = 1; seed <= 6; seed++) {
    MarkWorld world(seed);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    checked += world.checked;
    transfers += world.transfers;
    refused += world.refused;
  }
  EXPECT_GT(checked, 40U);
  EXPECT_GT(transfers, 100U);
  EXPECT_GT(refused, 0U);
}

}  // namespace
}  // namespace cantle::sim

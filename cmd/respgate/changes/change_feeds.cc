#include "cmd/respgate/changes/change_feeds.h"

#include "lib/client/watch/watch.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/read_stamp.h"

namespace cantle::respgate {

namespace {

constexpr size_t kChangesPerTurn = 1000;
constexpr size_t kBarrierReadKeys = 1000;
constexpr std::chrono::milliseconds kBarrierPoll{10};

// Finds out when a watch has returned every change of some keys that was committed before the barrier began. It reads
// the keys at their leaders, which waits for any transaction that is writing them, and then compares those log
// positions with the watch's.
struct WatchBarrier {
  // Call it when the watch has advanced and its events have been handled.
  void check() {
    if (const auto open = watch.lock())
      std::erase_if(targets, [&](const auto& target) { return open->has_passed(target.first, target.second); });
    if (reads == 0 && targets.empty()) finish(base::ok());
  }
  void finish(const base::Status& status) {
    if (done) std::exchange(done, nullptr)(status);
  }
  bool finished() const { return !done; }

  const Table table;
  std::weak_ptr<client::Watch> watch;  // it may end at any time
  client::Done<base::Nothing> done;
  std::map<std::string, model::Lsn> targets{};
  size_t reads = 0;  // in progress
};

void read_barrier_targets(const std::shared_ptr<WatchBarrier>& barrier, std::vector<std::string> keys) {
  ++barrier->reads;
  const auto add_targets = [barrier](const base::Result<Snapshot>& read) {
    if (!read) return barrier->finish(base::fail(read.error()));
    for (const auto& [key, state] : *read) {
      const auto lsn = lsn_of_read(state);
      if (!lsn) return barrier->finish(base::fail(lsn.error()));
      barrier->targets[key] = *lsn;
    }
    --barrier->reads;
    barrier->check();
  };
  barrier->table.read_stamps(std::move(keys), {.timeout = barrier->table.timeout()}, add_targets);
}

io::Task<> run_barrier(std::shared_ptr<WatchBarrier> barrier, std::set<std::string> keys) {
  const auto& table = barrier->table;
  const auto map = table.client().map_in_hand(table.name());
  // A read of one partition needs no validation, so busy keys cannot make it fail or take locks.
  std::map<model::PartitionId, std::vector<std::string>> by_partition;
  for (const auto& key : keys) {
    const auto* partition = map ? model::find_by_key(*map, key) : nullptr;
    auto& part = by_partition[partition != nullptr ? partition->id : model::PartitionId()];
    part.push_back(key);
    if (part.size() == kBarrierReadKeys) read_barrier_targets(barrier, std::exchange(part, {}));
  }
  for (auto& [partition, part] : by_partition)
    if (!part.empty()) read_barrier_targets(barrier, std::move(part));
  // The log of an absent key may end with records that are not changes, and those do not end a watch's long poll.
  for (const auto deadline = table.client().loop().now() + table.timeout();;) {
    co_await io::sleep(table.client(), kBarrierPoll);
    barrier->check();
    if (barrier->finished()) co_return base::ok();
    const auto watch = barrier->watch.lock();
    if (!watch || table.client().loop().now() >= deadline)
      co_return base::fail(base::Code::unavailable, "cannot follow the changes of a partition");
    if (barrier->reads == 0) watch->resync();
  }
}

}  // namespace

base::Result<model::Lsn> lsn_of_read(const model::TxnValue& state) {
  if (state.found) return model::quorum_lsn(state.version);
  TRY_ASSIGN(const auto stamp, model::decode_stamp(state.stamp.value_or("")));
  return stamp.lsn;
}

struct ChangeFeeds::Feed {
  explicit Feed(Table served) : table(std::move(served)) {}

  const Table table;
  std::shared_ptr<client::Watch> watch;
  std::vector<std::shared_ptr<WatchBarrier>> barriers;
  std::unique_ptr<io::Timer> deadline;  // null once the watch has caught up
  Clients clients;
  std::vector<client::Done<base::Nothing>> joining;
  bool yielded = false;
};

void ChangeFeeds::join(uint64_t id, const Table& table, const client::Done<base::Nothing>& done) {
  auto& feed = feeds_[&table.client()];
  if (!feed) {
    feed = std::make_shared<Feed>(table);
    const std::weak_ptr<Feed> weak = feed;
    const model::WatchOptions options{.timeout = table.timeout()};
    feed->watch = std::make_shared<client::Watch>(table.client(), table.name(), options, [this, weak] {
      if (const auto alive = weak.lock(); alive && !alive->yielded) pump(alive);
    });
    feed->deadline = std::make_unique<io::Timer>(table.client().loop(), [this, weak] {
      if (const auto alive = weak.lock())
        fail(alive, {base::Code::unavailable, "cannot follow changes while a partition of the table is unavailable"});
    });
    feed->deadline->start(table.timeout());
  }
  joined_[id] = feed;
  feed->clients.insert(id);
  feed->deadline ? feed->joining.push_back(done) : done(base::ok());
}

void ChangeFeeds::leave(uint64_t id) {
  const auto entry = joined_.extract(id);
  if (!entry) return;
  const auto& feed = entry.mapped();
  feed->clients.erase(id);
  // Otherwise it ends when it has answered them.
  if (feed->clients.empty() && feed->joining.empty()) feeds_.erase(&feed->table.client());
}

bool ChangeFeeds::covers(uint64_t id) const {
  const auto found = joined_.find(id);
  return found != joined_.end() && !found->second->deadline;
}

std::vector<uint64_t> ChangeFeeds::clients() const {
  std::vector<uint64_t> ids;
  ids.reserve(joined_.size());
  for (const auto& entry : joined_) ids.push_back(entry.first);
  return ids;
}

void ChangeFeeds::catch_up(const Table& table, const std::set<std::string>& keys, client::Done<base::Nothing> done) {
  const auto feed = feeds_.find(&table.client());
  const auto barrier =
      std::make_shared<WatchBarrier>(table, feed != feeds_.end() ? feed->second->watch : nullptr, std::move(done));
  io::spawn(run_barrier(barrier, keys), [barrier](const base::Status& status) { barrier->finish(status); });
  if (feed == feeds_.end()) return;
  std::erase_if(feed->second->barriers, [](const auto& each) { return each->finished(); });
  feed->second->barriers.push_back(barrier);
}

void ChangeFeeds::pump(const FeedPtr& feed) {
  read_changes(feed);
  if (on_batch_) on_batch_();
  for (const auto& barrier : std::vector(feed->barriers)) barrier->check();
  std::erase_if(feed->barriers, [](const auto& each) { return each->finished(); });
}

void ChangeFeeds::read_changes(const FeedPtr& feed) {
  feed->yielded = false;
  for (size_t i = 0; i < kChangesPerTurn; ++i) {
    if (feed->clients.empty() && feed->joining.empty()) return;
    const auto event = feed->watch->next();
    if (!event) return fail(feed, event.error());
    if (!*event) return;
    if ((*event)->is_change() && !feed->deadline) on_change_(**event, feed->clients);
    if ((*event)->type != model::WatchEvent::Type::synced) continue;
    feed->deadline.reset();
    if (feed->clients.empty()) feeds_.erase(&feed->table.client());
    for (const auto& done : std::exchange(feed->joining, {})) done(base::ok());
  }
  feed->yielded = true;
  feed->table.client().loop().next_turn([this, weak = std::weak_ptr(feed)] {
    if (const auto alive = weak.lock()) pump(alive);
  });
}

void ChangeFeeds::fail(const FeedPtr& feed, const base::Error& error) {
  feeds_.erase(&feed->table.client());
  const auto clients = std::exchange(feed->clients, {});
  for (const auto id : clients) joined_.erase(id);
  for (const auto& done : std::exchange(feed->joining, {})) done(base::fail(resp_error(error, false)));
  if (feed->deadline) return;
  base::log(base::Level::warn, "change_listeners_closed", {{"count", clients.size()}, {"error", error.text}});
  for (const auto id : clients) on_loss_(id);
}

}  // namespace cantle::respgate

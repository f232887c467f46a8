#include "cmd/respgate/changes/change_feeds.h"

#include "cmd/respgate/changes/watch_barrier.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"

namespace cantle::respgate {

namespace {
constexpr size_t kChangesPerTurn = 1000;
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
  barrier->start(keys);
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

#include "cmd/respgate/pubsub/broker.h"

#include <algorithm>
#include <deque>
#include <ranges>
#include <utility>

#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/server/access.h"
#include "lib/client/watch/watch.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"

namespace cantle::respgate {

namespace {

constexpr size_t kDeliveredPerTurn = size_t{1} << 20;
constexpr size_t kEarlyMessageBytesMax = size_t{32} << 20;
constexpr std::chrono::seconds kSubscriberStandbyCheck{1};

// Invalidations and Sentinel events come from the gateway itself.
bool needs_published_messages(const Subscriptions::Subscriber& subscriber) {
  return std::ranges::any_of(subscriber.names | std::views::join, [](const std::string& name) {
    return name != kInvalidationChannel && !is_sentinel_event(name);
  });
}

}  // namespace

Reply message_push(const Message& message, const Subscriptions::Match& match) {
  const bool by_pattern = match.kind == Subscriptions::pattern;
  const auto* type = message.shard ? "smessage" : "message";
  auto push = Reply::array({Reply::bulk(by_pattern ? "pmessage" : type)}, Reply::Kind::push);
  if (by_pattern) push.add(Reply::bulk(match.name));
  push.add(Reply::bulk(message.channel));
  push.add(Reply::bulk(message.payload));
  return push;
}

struct Broker::Feed {
  explicit Feed(Table served) : table(std::move(served)) {}

  const Table table;
  std::unique_ptr<client::Watch> watch;
  std::unique_ptr<io::Timer> deadline;  // null once the watch has caught up
  std::unique_ptr<io::Timer> standby_timer;
  std::map<uint64_t, ClientLink*> links;
  std::vector<client::Done<base::Nothing>> joining;
  std::deque<Message> messages;  // of one record, or all that arrive before the watch has caught up
  size_t early_bytes = 0;
  bool yielded = false;
  // While the first message's payload is being read: its unread parts, and the bytes so far.
  std::deque<std::string> unread_parts;
  std::string payload;
};

void Broker::join(uint64_t id, ClientLink& link, const Table& table, const client::Done<base::Nothing>& done) {
  auto& feed = joined_[id];
  if (!feed) feed = open(table);
  feed->links[id] = &link;
  feed->deadline ? feed->joining.push_back(done) : done(base::ok());
}

void Broker::leave(uint64_t id) {
  subscriptions.remove_all(id);
  const auto found = joined_.find(id);
  if (found == joined_.end()) return;
  auto& feed = *found->second;
  feed.links.erase(id);
  if (feed.links.empty()) feeds_.erase(&feed.table.client());
  joined_.erase(found);
}

void Broker::enqueue(const Table& table, std::vector<Message> messages) {
  const auto feed = feeds_.find(&table.client());
  if (feed == feeds_.end()) return;
  std::ranges::move(messages, std::back_inserter(feed->second->messages));
  pump_later(feed->second);
}

bool Broker::has_read(const Table& table, model::Lsn lsn) const {
  const auto feed = feeds_.find(&table.client());
  return feed == feeds_.end() || feed->second->watch->has_passed(message_key(0), lsn);
}

Broker::FeedPtr Broker::open(const Table& table) {
  auto& feed = feeds_[&table.client()];
  if (feed) return feed;
  feed = std::make_shared<Feed>(table);
  const std::weak_ptr<Feed> weak = feed;
  model::WatchOptions options{.prefix = message_prefix()};
  options.timeout = std::max(options.timeout, table.timeout());
  feed->watch = std::make_unique<client::Watch>(table.client(), table.name(), options, [this, weak] {
    if (const auto alive = weak.lock(); alive && !alive->yielded) pump(alive);
  });
  feed->deadline = std::make_unique<io::Timer>(table.client().loop(), [this, weak] {
    if (const auto alive = weak.lock())
      fail(alive, {base::Code::unavailable, "cannot subscribe while a partition of the table is unavailable"});
  });
  feed->deadline->start(table.timeout());
  feed->standby_timer = std::make_unique<io::Timer>(table.client().loop(), [this, weak] {
    if (const auto alive = weak.lock()) check_standby(alive);
  });
  feed->standby_timer->start(kSubscriberStandbyCheck);
  return feed;
}

// A feed without links has already been removed.
void Broker::pump(const FeedPtr& feed) {
  feed->yielded = false;
  for (turn_bytes_ = 0; turn_bytes_ < kDeliveredPerTurn;) {
    if (feed->links.empty()) return;
    const auto more = advance(feed);
    if (!more) return fail(feed, more.error());
    if (!*more) return;
  }
  pump_later(feed);
}

void Broker::pump_later(const FeedPtr& feed) {
  if (std::exchange(feed->yielded, true)) return;
  feed->table.client().loop().next_turn([this, weak = std::weak_ptr(feed)] {
    if (const auto alive = weak.lock()) pump(alive);
  });
}

// Handles one message or event. False: there is none, or the next message is still being read.
base::Result<bool> Broker::advance(const FeedPtr& owner) {
  auto& feed = *owner;
  if (!feed.unread_parts.empty()) return false;
  if (!feed.deadline && !feed.messages.empty()) {
    const auto& message = feed.messages.front();
    if (message.in_parts && !subscriptions.matches(message).empty()) {
      feed.unread_parts.assign_range(part_keys(message));
      if (feed.unread_parts.empty()) return base::fail(base::Code::malformed, "a published message has no parts");
      read_part(owner);
      return false;
    }
    deliver(feed, message);
    feed.messages.pop_front();
    return true;
  }
  TRY_ASSIGN(const auto event, feed.watch->next());
  if (!event) return false;
  if (event->type == model::WatchEvent::Type::synced) {
    feed.deadline.reset();
    for (const auto& done : std::exchange(feed.joining, {})) done(base::ok());
  } else if (event->type == model::WatchEvent::Type::put) {
    TRY_ASSIGN(auto messages, decode_messages(event->value));
    if (feed.deadline) feed.early_bytes += event->value.size() + messages.size() * sizeof(Message);
    if (feed.early_bytes > kEarlyMessageBytesMax)
      return base::fail(base::Code::overloaded, "32 MiB of messages arrived before all partitions had answered");
    const auto lsn = event->key == message_key(0) ? model::quorum_lsn(event->version) : model::Lsn();
    if (!intercept || !intercept(feed.table, messages, lsn))
      std::ranges::move(messages, std::back_inserter(feed.messages));
  }
  return true;
}

void Broker::read_part(const FeedPtr& feed) {
  const auto take = [this, weak = std::weak_ptr(feed)](const base::Result<Snapshot>& read) {
    const auto alive = weak.lock();
    if (!alive || alive->links.empty()) return;
    if (!read) return fail(alive, read.error());
    const auto& part = read->at(alive->unread_parts.front());
    if (!part.found) return fail(alive, {base::Code::unavailable, "a large message expired before it was read"});
    alive->payload += part.value;
    alive->unread_parts.pop_front();
    if (!alive->unread_parts.empty()) return read_part(alive);
    alive->messages.front().payload = std::exchange(alive->payload, {});
    alive->messages.front().in_parts = false;
    pump_later(alive);
  };
  feed->table.read({feed->unread_parts.front()}, {.timeout = feed->table.timeout()}, take);
}

void Broker::deliver(const Feed& feed, const Message& message) {
  turn_bytes_ += (1 + subscriptions.index(Subscriptions::pattern).size()) * (1 + message.channel.size());
  for (const auto& match : subscriptions.matches(message)) {
    const auto push = message_push(message, match);
    for (const auto id : match.clients) {
      const auto link = feed.links.find(id);
      if (link == feed.links.end() || (accepts && !accepts(id, message))) continue;
      turn_bytes_ += push.bytes();
      ++counts.delivered;
      link->second->push(push);
    }
  }
}

void Broker::check_standby(const FeedPtr& feed) {
  read_access(feed->table, [this, weak = std::weak_ptr(feed)](const base::Result<model::TableAccess>& access) {
    const auto alive = weak.lock();
    if (!alive) return;
    alive->standby_timer->start(kSubscriberStandbyCheck);
    if (access && access->closed.value_or(false)) close_subscribers_of_standby(*alive);
  });
}

void Broker::close_subscribers_of_standby(const Feed& feed) {
  size_t dropped = 0;
  for (const auto& [id, link] : std::map(feed.links)) {  // closing a link removes it
    if (!needs_published_messages(subscriptions.of(id))) continue;
    ++dropped;
    link->close();
  }
  report_dropped(dropped, "the table is a standby or is being restored; subscribe at a gateway of the primary");
}

void Broker::report_dropped(size_t count, const std::string& reason) {
  counts.dropped_subscribers += count;
  if (count > 0) base::log(base::Level::warn, "subscribers_closed", {{"count", count}, {"error", reason}});
}

void Broker::fail(const FeedPtr& feed, const base::Error& error) {
  feeds_.erase(&feed->table.client());
  size_t dropped = 0;
  for (const auto& [id, link] : std::exchange(feed->links, {})) {
    joined_.erase(id);
    if (!subscriptions.has(id)) continue;
    ++dropped;
    link->close();
  }
  report_dropped(dropped, error.text);
  for (const auto& done : std::exchange(feed->joining, {})) done(base::fail(error));
}

}  // namespace cantle::respgate

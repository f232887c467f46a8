// Broker: delivers published messages to this gateway's subscribers, from one watch of the message records per token.
//
// Invariants
//   * Once join() has succeeded, the client gets every later message that it subscribes to, or is disconnected.
//   * A standby gets no messages, so its subscribers are disconnected until they find the primary.
//   * A watch lasts until its last client leaves, even without subscriptions. A later SUBSCRIBE then takes effect at
//     once, which matters to clients such as Celery that do not wait for the confirmation.
#pragma once

#include "cmd/respgate/pubsub/subscriptions.h"
#include "cmd/respgate/server/link.h"
#include "cmd/respgate/server/table.h"

namespace cantle::respgate {

Reply message_push(const Message& message, const Subscriptions::Match& match);

class Broker {
 public:
  struct Counts {
    uint64_t delivered = 0, dropped_subscribers = 0;
  };

  // Calls `done`, possibly from inside the call, when the token's watch has caught up. The link must live until
  // leave(), which may not be called before `done`.
  void join(uint64_t id, ClientLink& link, const Table& table, const client::Done<base::Nothing>& done);
  void leave(uint64_t id);
  bool has_joined(uint64_t id) const { return joined_.contains(id); }
  // Delivers messages to the token's subscribers, after the earlier ones, and not from inside the call.
  void enqueue(const Table& table, std::vector<Message> messages);
  // Whether the token's watch has passed this LSN of the ordered message record.
  bool has_read(const Table& table, model::Lsn lsn) const;

  Subscriptions subscriptions;
  Counts counts;
  std::function<bool(uint64_t id, const Message&)> accepts;  // if set, it selects among the subscribers
  // If set, it gets each record's messages, and its LSN if it is the ordered record. True: it has taken them, and will
  // enqueue() them.
  std::function<bool(const Table&, std::vector<Message>&, model::Lsn)> intercept;

 private:
  struct Feed;
  using FeedPtr = std::shared_ptr<Feed>;

  FeedPtr open(const Table& table);
  void pump(const FeedPtr& feed);
  void pump_later(const FeedPtr& feed);
  base::Result<bool> advance(const FeedPtr& owner);
  void read_part(const FeedPtr& feed);
  void deliver(const Feed& feed, const Message& message);
  void check_standby(const FeedPtr& feed);
  void close_subscribers_of_standby(const Feed& feed);
  void report_dropped(size_t count, const std::string& reason);
  void fail(const FeedPtr& feed, const base::Error& error);

  std::map<const client::Client*, FeedPtr> feeds_;
  std::map<uint64_t, FeedPtr> joined_;
  size_t turn_bytes_ = 0;  // read and delivered by the current pump()
};

}  // namespace cantle::respgate

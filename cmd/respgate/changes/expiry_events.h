// ExpiryEvents: gives this gateway's subscribers the keyspace notification `expired`.
//
// No command causes it, so it comes from a watch of the whole table. That runs only while the class x is enabled and a
// client has a subscription that could match. Meanwhile, all messages for that client's token pass an EventStream.
#pragma once

#include "cmd/respgate/changes/event_stream.h"
#include "lib/common/io/timer.h"

namespace cantle::respgate {

struct Caller;
struct GatewayState;

class ExpiryEvents {
 public:
  ExpiryEvents(io::Loop& loop, GatewayState& gateway) : gateway_(gateway), timer_(loop, [this] { review(); }) {}

  // Call it before such a subscription. `done` may be called from inside the call, and its error is a reply.
  void add(const Caller& caller, const client::Done<base::Nothing>& done);
  void remove(uint64_t id);
  const std::set<uint64_t>& subscribers() const { return subscribers_; }
  void review();                                                                       // follows the setting
  bool intercept(const Table& table, std::vector<Message>& messages, model::Lsn lsn);  // see Broker

 private:
  using TokenKey = const client::Client*;
  struct Audience {
    std::shared_ptr<EventStream> stream{};
    std::set<uint64_t> clients{};
  };

  bool enabled() const;
  void leave(uint64_t id);
  void on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered);
  void on_failure(TokenKey token, const base::Error& error);
  void close(uint64_t id);

  GatewayState& gateway_;
  std::set<uint64_t> subscribers_;
  std::map<uint64_t, TokenKey> joined_;
  io::Timer timer_;
  ChangeFeeds feeds_{std::bind_front(&ExpiryEvents::on_change, this), std::bind_front(&ExpiryEvents::close, this)};
  std::map<TokenKey, Audience> audiences_;
};

}  // namespace cantle::respgate

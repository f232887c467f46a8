// ExpiryEvents: gives this gateway's subscribers the keyspace notification `expired`.
//
// No command causes it, so it comes from a watch of the whole table. That runs only while the class x is enabled and a
// client has a subscription that could match.
#pragma once

#include "cmd/respgate/changes/change_feeds.h"
#include "lib/io/timer.h"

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
  void review();  // follows the setting

 private:
  bool enabled() const;
  void on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered);
  void close(uint64_t id);

  GatewayState& gateway_;
  std::set<uint64_t> subscribers_, joined_;
  io::Timer timer_;
  ChangeFeeds feeds_{std::bind_front(&ExpiryEvents::on_change, this), std::bind_front(&ExpiryEvents::close, this)};
};

}  // namespace cantle::respgate

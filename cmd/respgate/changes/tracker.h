// Tracker: tells clients with CLIENT TRACKING when the keys that they may have cached change.
//
// Invariants
//   * A tracked read starts only when a watch of the table covers its client. The client is then told of the key's next
//     change after the read, or is disconnected.
//   * An invalidation that could have overtaken a reply is sent again after it.
//   * A client is told of its own writes before any later reply.
#pragma once

#include "cmd/respgate/changes/change_feeds.h"
#include "cmd/respgate/changes/logic/tracked_keys.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {

// The options of CLIENT TRACKING ON.
struct Tracking {
  bool optin = false, optout = false, broadcast = false, noloop = false;
  uint64_t redirect = 0;
  std::set<std::string> prefixes{};  // none is a prefix of another
  bool caching = false;              // CLIENT CACHING applies to the next command
  // NOLOOP: invalidations wait while a write of the client is in progress, because they may be for that write.
  std::optional<std::set<std::string>> deferred{};

  bool tracks_reads() const { return !broadcast && (optin ? caching : !(optout && caching)); }
  bool broadcasts(const std::string& key) const;
};

class Tracker {
 public:
  explicit Tracker(const std::map<uint64_t, Caller*>& clients) : clients_(clients) {}

  void join(const Caller& caller, const client::Done<base::Nothing>& done);  // see ChangeFeeds
  void leave(uint64_t id);
  bool covers(uint64_t id) const { return feeds_.covers(id); }

  // Call these for a client with tracking: before a unit runs, after its reply, and when no unit is running.
  void starting(Caller& caller, Unit& unit) const;
  void answered(Caller& caller, const Unit& unit);
  void idle(Caller& caller);

  size_t keys() const { return keys_.size(); }

 private:
  static constexpr size_t kBytesMax = size_t{128} << 20;

  void on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered);
  void on_loss(uint64_t id);
  // `key` is null for all keys. `current` is the client whose replies are being sent, and which must not be closed.
  void invalidate(uint64_t id, const std::string* key, uint64_t current = 0);
  Caller* find(uint64_t id) const;

  const std::map<uint64_t, Caller*>& clients_;
  TrackedKeys keys_{kBytesMax};
  std::set<uint64_t> broadcast_;
  ChangeFeeds feeds_{std::bind_front(&Tracker::on_change, this), std::bind_front(&Tracker::on_loss, this)};
};

}  // namespace cantle::respgate

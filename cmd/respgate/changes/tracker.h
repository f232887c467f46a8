// Tracker: tells clients with CLIENT TRACKING when the keys that they may have cached change.
//
// Invariants
//   * A tracked read starts only when a watch of the table covers its client. The client is then told of the key's next
//     change after the read, or is disconnected.
//   * An invalidation that could have overtaken a reply is sent again after it.
//   * A client is told of its own writes before any later reply.
//
// A watch does not show who wrote a key. So with BCAST or NOLOOP, a write is answered only when the watch has passed
// it. If the watch has reported one change of a key by then, that is the client's own.
#pragma once

#include "cmd/respgate/changes/change_feeds.h"
#include "cmd/respgate/changes/logic/tracked_keys.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {

constexpr const char* kInvalidationChannel = "__redis__:invalidate";

// The options of CLIENT TRACKING ON.
struct Tracking {
  bool optin = false, optout = false, broadcast = false, noloop = false;
  uint64_t redirect = 0;
  std::set<std::string> prefixes{};  // none is a prefix of another
  bool caching = false;              // CLIENT CACHING applies to the next command

  bool tracks_reads() const { return !broadcast && (optin ? caching : !(optout && caching)); }
  const std::string* prefix_of(const std::string& key) const;  // null unless BCAST covers the key
};

class Tracker {
 public:
  explicit Tracker(const std::map<uint64_t, Caller*>& clients) : clients_(clients) {}

  void join(const Caller& caller, const client::Done<base::Nothing>& done);  // see ChangeFeeds
  void leave(uint64_t id);
  bool covers(uint64_t id) const { return feeds_.covers(id); }

  // Call these before a unit runs and after its reply. Readers then hear of this gateway's writes without delay.
  void starting(Caller& caller, Unit& unit);
  void answered(Caller& caller, const Unit& unit);
  // Call these for a client with tracking: when its units have run, and when none is running. `done` may be called from
  // inside the call.
  void ran(const Caller& caller, const std::vector<Unit*>& units, const std::function<void()>& done);
  void idle(Caller& caller);

  size_t keys() const { return keys_.size(); }

 private:
  static constexpr size_t kBytesMax = size_t{128} << 20;

  // The invalidations that wait while a client with BCAST or NOLOOP is writing.
  struct Writer {
    struct Key {
      std::string name{};
      size_t changes = 0;
    };
    std::map<std::string, Key> held{};  // by stored key. Without NOLOOP, only the keys that it has declared
    bool counted = true;                // `held` includes its own writes
  };

  void on_change(const model::WatchEvent& event, const ChangeFeeds::Clients& covered);
  void on_loss(uint64_t id);
  void wrote(Caller& caller, const KeyAccess& key);
  void invalidate_all(uint64_t current);
  // `current` is the client whose replies are being sent, and which must not be closed.
  void invalidate(uint64_t id, const std::string& stored, const std::string& name, uint64_t current = 0);
  void send_broadcasts(uint64_t id, uint64_t current);
  void send_all_broadcasts();
  void send(uint64_t id, const Reply& keys, uint64_t current);  // a null reply stands for all keys
  Caller* find(uint64_t id) const;

  const std::map<uint64_t, Caller*>& clients_;
  TrackedKeys keys_{kBytesMax};
  std::set<uint64_t> broadcast_;
  std::map<uint64_t, Writer> writers_;
  std::map<uint64_t, std::set<std::string>> unsent_;  // BCAST: names, until the end of a batch of changes
  ChangeFeeds feeds_{std::bind_front(&Tracker::on_change, this), std::bind_front(&Tracker::on_loss, this),
                     std::bind_front(&Tracker::send_all_broadcasts, this)};
};

}  // namespace cantle::respgate

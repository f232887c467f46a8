#include "lib/client/watch/watch.h"

#include <utility>

#include "lib/client/client.h"
#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/client/watch/logic/watcher.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

// Performs the effects of the state machine.
class Watch::Driver : public std::enable_shared_from_this<Driver> {
  // Does nothing once the watch is gone, and keeps the driver alive during the call. It precedes its callers because
  // its return type is deduced.
  template <class Function>
  auto guarded(Function function) {
    return [weak = weak_from_this(), function = std::move(function)](const auto&... args) {
      if (const auto alive = weak.lock()) function(args...);
    };
  }

 public:
  Driver(Client& client, std::string table, const model::WatchOptions& options, std::function<void()> on_ready)
      : client_(client),
        table_(std::move(table)),
        machine_(client.loop().random().u64() | 1, table_, options),
        on_ready_(std::move(on_ready)) {}

  proto::watch::Watcher& machine() { return machine_; }
  bool guards_values() const { return redis_table_ && !client_.connections().allows_stored_reads(); }
  void notify_soon() {
    client_.loop().defer(guarded([this] { notify(); }));
  }
  void step_soon() {
    if (!std::exchange(step_due_, true)) client_.loop().defer(guarded([this] { step(); }));
  }

 private:
  void notify() {
    step_soon();
    on_ready_();
  }

  void step() {
    step_due_ = false;
    // The consumer may have blocked the loop.
    const auto now = client_.loop().refresh_now();
    const auto effects = machine_.step(now);
    if (effects.wake_at) timer_.start(*effects.wake_at - now);
    if (effects.fetch_map) client_.servers().refresh(guarded([this] { fetch_map(); }));
    for (const auto& send : effects.interrupts) call(send, [](const auto&) {});
    for (const auto& send : effects.polls)
      call(send, guarded([this, server = send.to](const base::Result<std::string_view>& bytes) {
             machine_.on_reply(server, bytes ? wire::decode<model::WatchReply>(*bytes) : base::fail(bytes.error()),
                               client_.loop().now());
             notify_soon();
           }));
  }

  void call(const proto::watch::Send& send, Done<std::string_view> done) {
    client_.connections().call(send.to,
                               {kRpc.watch,
                                wire::encode(send.request),
                                {.timeout = kLargeReplyTimeout, .stall = proto::watch::kPollTimeout},
                                Channel::bulk},
                               std::move(done));
  }

  // Bypasses the client's cached map, which may belong to a dropped table.
  void fetch_map() {
    client_.maps().fetch(table_, nullptr, {}, kMapTimeout, guarded([this](const base::Result<MapPtr>& map) {
                           std::vector<model::ServerId> live;
                           for (const auto& server : client_.servers().all())
                             if (server.live && server.active.role == coord::Role::partd) live.push_back(server.id);
                           if (map) redis_table_ = model::is_redis_table(**map);
                           machine_.on_map(map, std::move(live), client_.loop().now());
                           notify_soon();
                         }));
  }

  Client& client_;
  const std::string table_;
  proto::watch::Watcher machine_;
  std::function<void()> on_ready_;
  io::Timer timer_{client_.loop(), [this] { step_soon(); }};
  bool step_due_ = false, redis_table_ = false;
};

Watch::Watch(Client& client, std::string table, const model::WatchOptions& options, std::function<void()> on_ready)
    : driver_(std::make_shared<Driver>(client, std::move(table), options, std::move(on_ready))) {
  driver_->notify_soon();
}

Watch::~Watch() = default;

base::Result<std::optional<model::WatchEvent>> Watch::next() {
  driver_->step_soon();
  return driver_->machine().next();
}

void Watch::resync() {
  driver_->machine().resync();
  driver_->step_soon();
}

bool Watch::has_passed(std::string_view key, model::Lsn lsn) const { return driver_->machine().has_passed(key, lsn); }

bool Watch::is_encoded(const model::WatchEvent& event) const {
  return driver_->guards_values() && model::is_redis_encoded_string(event.value);
}

std::string Watch::cursor() const { return driver_->machine().cursor(); }

}  // namespace cantle::client

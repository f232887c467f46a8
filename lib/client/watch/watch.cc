#include "lib/client/watch/watch.h"

#include <utility>

#include "lib/client/client.h"
#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/client/watch/logic/watcher.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/reserved_keys.h"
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
        on_ready_(std::move(on_ready)) {
    if (const auto added = group_.add(); added)
      counted_ = true;
    else
      machine_.fail(added.error());
  }

  ~Driver() {
    if (!group_alive_) return;
    if (counted_) group_.remove();
    // Deferred, because releasing a write can run its callback.
    client_.loop().defer(
        group_.lifetime().guard([&client = client_, start = start_, sends = machine_.interrupt_polls()] {
          for (const auto& send : sends) call(client, send, [](const auto&) {});
          if (start != 0) client.connections().watches().starts().update(start, {});
        }));
  }
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  void start_before_writes() {
    if (!machine_.unstarted().empty()) start_ = group_.starts().add(table_);
  }
  base::Result<std::optional<model::WatchEvent>> next() {
    step_soon();
    if (first_event_) return std::exchange(first_event_, std::nullopt);
    return next_visible();
  }

  proto::watch::Watcher& machine() { return machine_; }
  bool guards_values() const { return redis_table_ && !client_.connections().allows_stored_reads(); }
  void notify_soon() {
    client_.loop().defer(guarded([this] { notify(); }));
  }
  void step_soon() {
    if (!std::exchange(step_due_, true)) client_.loop().defer(guarded([this] { step(); }));
  }

 private:
  base::Result<std::optional<model::WatchEvent>> next_visible() {
    auto event = machine_.next();
    while (hides_reserved_ && event && *event && model::is_reserved_name((*event)->point, (*event)->key))
      event = machine_.next();
    return event;
  }

  void notify() {
    // The machine reads replies only in next(). Its first event tells that the watch has started.
    if (start_ != 0 && !machine_.unstarted().empty()) first_event_ = next_visible().value_or(std::nullopt);
    step_soon();
    on_ready_();
    if (start_ == 0 || !group_alive_) return;
    auto keys = machine_.unstarted();
    const auto start = keys.empty() ? std::exchange(start_, 0) : start_;
    group_.starts().update(start, std::move(keys));
  }

  void step() {
    step_due_ = false;
    // The consumer may have blocked the loop.
    const auto now = client_.loop().refresh_now();
    const auto effects = machine_.step(now);
    if (effects.wake_at) timer_.start(*effects.wake_at - now);
    if (effects.fetch_map) fetch_map();
    for (const auto& send : effects.interrupts) call(client_, send, [](const auto&) {});
    for (const auto& send : effects.polls)
      call(client_, send, guarded([this, server = send.to](const base::Result<std::string_view>& bytes) {
             machine_.on_reply(server, bytes ? wire::decode<model::WatchReply>(*bytes) : base::fail(bytes.error()),
                               client_.loop().now());
             notify_soon();
           }));
  }

  static void call(Client& client, const proto::watch::Send& send, Done<std::string_view> done) {
    client.connections().call(send.to,
                              {kRpc.watch,
                               wire::encode(send.request),
                               {.timeout = kLargeReplyTimeout, .stall = proto::watch::kPollTimeout},
                               Channel::watch},
                              std::move(done));
  }

  void fetch_map() {
    group_.fetch_map(client_, table_, guarded([this](const base::Result<MapPtr>& map) {
                       std::vector<model::ServerId> live;
                       for (const auto& server : client_.servers().all())
                         if (server.live && server.active.role == coord::Role::partd) live.push_back(server.id);
                       if (map) redis_table_ = model::is_redis_table(**map);
                       machine_.on_map(map, std::move(live), client_.loop().now());
                       notify_soon();
                     }));
  }

  Client& client_;
  WatchGroup& group_ = client_.connections().watches();
  const base::Lifetime::Token group_alive_ = group_.lifetime().token();
  const std::string table_;
  const bool hides_reserved_ = !client_.connections().allows_reserved();
  proto::watch::Watcher machine_;
  std::function<void()> on_ready_;
  io::Timer timer_{client_.loop(), [this] { step_soon(); }};
  uint64_t start_ = 0;                            // in the StartGate, while writes wait for it
  std::optional<model::WatchEvent> first_event_;  // taken from the machine, and not yet returned
  bool step_due_ = false, redis_table_ = false, counted_ = false;
};

Watch::Watch(Client& client, std::string table, const model::WatchOptions& options, std::function<void()> on_ready)
    : driver_(std::make_shared<Driver>(client, std::move(table), options, std::move(on_ready))) {
  driver_->notify_soon();
}

Watch::~Watch() = default;

base::Result<std::optional<model::WatchEvent>> Watch::next() { return driver_->next(); }

void Watch::start_before_writes() { driver_->start_before_writes(); }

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

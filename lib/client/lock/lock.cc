#include "lib/client/lock/lock.h"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "lib/client/refusals.h"
#include "lib/client/reserved_access.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

using base::Code;

namespace {

LockOptions with_default_owner(LockOptions options) {
  if (!options.owner.empty()) return options;
  char host[256] = "";
  ::gethostname(host, sizeof host - 1);
  options.owner = std::string(host) + ":" + std::to_string(::getpid());
  return options;
}

}  // namespace

Lock::Lock(Client& client, std::string table, std::string key, LockOptions options)
    : client_(client),
      table_(std::move(table)),
      key_(std::move(key)),
      machine_(client.loop().random().u64(), with_default_owner(std::move(options))),
      timer_(std::make_unique<io::Timer>(client.loop(), [this] {
        machine_.on_timer(now());
        perform();
      })) {}

base::Instant Lock::now() { return client_.loop().refresh_now(); }

void Lock::acquire(Done<model::Version> done, Lost lost) {
  acquired_ = std::move(done);
  lost_ = std::move(lost);
  machine_.acquire(now());
  perform();
}

void Lock::release(Done<base::Nothing> done) {
  released_ = std::move(done);
  lost_ = nullptr;
  machine_.release(now());
  perform();
}

void Lock::perform() {
  const auto self = shared_from_this();
  const auto effects = machine_.take_effects();
  held_until_->store(machine_.held_until());
  if (!machine_.active()) timer_.reset();
  if (effects.wake_at) timer_->start(std::max(*effects.wake_at - client_.loop().now(), base::Duration::zero()));
  for (const auto& request : effects.requests)
    io::spawn(send(request), std::bind_front(&Lock::deliver, self, request.number));
  if (!effects.watch) watch_.reset();
  if (effects.watch && !watch_) open_watch();
  // These come last, because they may call release().
  if (effects.acquired && acquired_) std::exchange(acquired_, nullptr)(*effects.acquired);
  if (effects.lost && lost_) std::exchange(lost_, nullptr)(*effects.lost);
  if (effects.released && released_) std::exchange(released_, nullptr)(*effects.released);
}

io::Task<std::optional<proto::lock::Record>> Lock::send(proto::lock::Request request) {
  using proto::lock::Record;
  const bool to_queue = request.target == proto::lock::Target::queue;
  if (to_queue) {
    base::Result<MapPtr> map = client_.map_in_hand(table_);
    if (!*map)
      map = co_await io::await_result<MapPtr>([this](const auto& done) { client_.with_map(table_, {}, done); });
    if (!map) co_return base::fail(map.error());
    dimensions_ = model::dimensions((*map)->keyspace);
  }
  const auto key = to_queue ? proto::lock::queue_key(dimensions_, key_) : key_;
  if (!request.expect && !request.value) {
    const ReadOptions read{.level = model::Level::linearizable, .timeout = request.timeout};
    auto found =
        co_await io::await_result<model::GetReply>([&](const auto& done) { client_.get(table_, key, read, done); });
    if (found) co_return Record{std::move(found->value), found->version};
    if (found.error().code == Code::not_found) co_return std::nullopt;
    co_return base::fail(found.error());
  }
  UpdateOptions options{.timeout = request.timeout};
  if (request.value) options.ttl_ms = static_cast<uint64_t>(base::to_ms(request.ttl));
  const auto write = [&](const auto& done) {
    std::optional<ReservedAccess> access;
    if (to_queue) access.emplace(client_);
    if (!request.expect) return client_.append(table_, key, *request.value, options, done);
    client_.cas(table_, key, *request.expect, request.value, options, done);
  };
  CO_TRY_ASSIGN(const auto written, co_await io::await_result<model::WriteReply>(write));
  if (request.expect && request.value) co_return Record{*request.value, written.version};
  co_return std::nullopt;
}

void Lock::deliver(uint64_t number, proto::lock::Reply reply) {
  if (!reply && reply.error().code == Code::invalid)
    if (const auto map = client_.map_in_hand(table_); map && map->replication != model::Replication::quorum)
      reply = base::fail(push_table_error("a lock requires a quorum table", table_));
  machine_.on_reply(number, reply, now());
  perform();
}

void Lock::open_watch() {
  const model::WatchOptions options{.prefix = std::string(model::split_point_key(dimensions_, key_).name)};
  watch_ = std::make_unique<Watch>(client_, table_, options, [this] { read_watch(); });
}

// Only the last of the buffered changes matters.
void Lock::read_watch() {
  using Type = model::WatchEvent::Type;
  const auto key = model::split_point_key(dimensions_, key_);
  std::optional<model::WatchEvent> last;
  auto next = watch_->next();
  for (; next && *next; next = watch_->next()) {
    auto& event = **next;
    if (event.type == Type::synced) machine_.on_watch(true, now());
    if (event.is_change() && event.key == key.name && event.point == key.point) last = std::move(event);
  }
  if (last && last->type == Type::put) machine_.on_change(proto::lock::Record{last->value, last->version}, now());
  if (last && last->type == Type::del) machine_.on_change(std::nullopt, now());
  if (!next) machine_.on_watch(false, now());
  perform();
}

}  // namespace cantle::client

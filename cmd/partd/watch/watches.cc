#include "cmd/partd/watch/watches.h"

#include "cmd/partd/requests/principal.h"
#include "cmd/partd/watch/range_reader.h"
#include "cmd/partd/watch/shared_parts.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/quota.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/shifted_lsn.h"
#include "lib/common/rpc/reply_budget.h"
#include "lib/common/wire/codec.h"

namespace cantle::partd {

using base::Code;

namespace {

constexpr size_t kPollBytesMax = size_t{256} << 20;  // of all requests in progress
constexpr size_t kDiskReadsMax = 4;
constexpr base::Duration kDiskTime = std::chrono::milliseconds(200);  // a poll starts no further reads after this
constexpr base::Duration kCheckInterval = std::chrono::milliseconds(50);
constexpr size_t kTurnBytesMax = size_t{8} << 20;  // of replies built in one loop iteration, so heartbeats stay on time
constexpr size_t kSmallPageBytes = size_t{2} << 10;  // a reply up to this size needs no room
// Past the end of its wait. Clients allow two seconds.
constexpr base::Duration kRoomWait = std::chrono::milliseconds(1500);
constexpr base::Duration kRoomCheckInterval = std::chrono::milliseconds(1);

base::Status check_request(const model::WatchRequest& request, const model::Metadata& map) {
  if (request.prefix.size() > model::kKeyMax)
    return base::fail(Code::too_large,
                      "the prefix is longer than the key limit of " + std::to_string(model::kKeyMax) + " bytes");
  const bool push = map.replication == model::Replication::push;
  for (const auto& p : request.positions) {
    const auto longest = std::max({p.keys.begin.size(), p.keys.end.size(), p.scan ? p.scan->size() : 0});
    if (p.keys.empty() || longest > model::kRoutingKeyMax + 1 || p.source.has_value() != (push && p.lsn))
      return base::fail(Code::invalid, "invalid watch position; send a key range, or a position from an earlier reply");
  }
  return base::ok();
}

// An RPC client may omit the timeline, but the epoch of a quorum position shows if it is from an earlier one.
model::Timeline requested_timeline(const model::WatchRequest& request, model::Timeline current) {
  const auto earlier = [&](const auto& p) { return !p.source && p.epoch.value != 0 && is_before(p.epoch, current); };
  return request.timeline.value_or(std::ranges::any_of(request.positions, earlier) ? model::Timeline{} : current);
}

void shift_lsns(model::WatchResult& result) {
  auto& position = result.position;
  if (position.source || !position.lsn) return;
  position.lsn = shift_lsn(position.epoch, *position.lsn);
  for (auto& change : result.changes)
    if (change.lsn.value != 0) change.lsn = shift_lsn(quorum_epoch(change.version), change.lsn);
}

}  // namespace

struct Watches::Impl : Parts {
  struct Poll {
    uint64_t number = 0, connection = 0, id = 0;
    std::string principal;
    base::Quota* quota = nullptr;
    size_t bytes = 0;
    rpc::Responder responder;
    watch::Page page;
    size_t first = 0, next = 0;  // the result to advance is `next` places after `first`
    bool may_wait = false;
    bool shifted = false;  // the client expects shifted LSNs
    base::Instant deadline{};
    std::optional<base::Instant> first_read;
    std::vector<watch::Feed*> feeds;  // while it waits: one per result
  };

  explicit Impl(const Parts& parts) : Parts(parts) {
    feeds.limit_bytes(storage.config().memory.watch_cache);
    changes.on_visible(std::bind_front(&watch::Feeds::publish, &feeds));
  }
  ~Impl() { changes.on_visible(nullptr); }

  void handle(const rpc::Call& call, const rpc::Responder& responder);
  base::Status accept(const rpc::Caller& caller, std::string_view params, const rpc::Responder& responder);
  void start(Poll& poll);
  bool has_room();
  bool run_if_small(Poll& poll);
  void wait_for_room(Poll& poll);
  void resume_queued();
  void expire_queued();
  watch::RangeReader::DiskRead advance(Poll& poll, model::WatchResult& result);
  void refresh_map(Poll& poll) const;
  void run(Poll& poll);
  void read_done(Poll& poll);
  void wait(Poll& poll);
  void wake(uint64_t number);
  void answer(Poll& poll);
  rpc::Responder remove(Poll& poll);
  void tick();
  base::Result<model::PartitionId> serves(const model::Metadata& map, std::string_view key) const;

  store::ChangeLog& changes = storage.engine().changes();
  watch::Feeds feeds{std::bind_front(&Impl::wake, this)};
  watch::RollbackCheck rollbacks{loop, session, layout, run_state, storage};
  watch::RangeReader reader{loop, run_state, push, storage, feeds, rollbacks, std::bind_front(&Impl::serves, this)};

  std::map<uint64_t, Poll> polls;                                           // by number
  std::map<uint64_t, std::set<std::pair<uint64_t, uint64_t>>> connections;  // the (ID, number) of their polls
  std::deque<Poll*> disk_queue;
  size_t disk_reads = 0;
  size_t poll_bytes_max = std::min(kPollBytesMax, storage.config().memory.watches);
  base::Quota memory{poll_bytes_max};
  // For requests that neither start a watch nor wait, so that running watches can still poll when `memory` is full.
  base::Quota spare_memory{poll_bytes_max / 8};
  rpc::ReplyBudget* replies = nullptr;
  std::deque<Poll*> room_queue;
  io::Timer room_timer{loop, [this] { resume_queued(); }};
  uint64_t turn = 0;
  size_t turn_bytes = 0;
  uint64_t poll_count = 0, event_count = 0, checked_generation = 0;
  base::Instant check_at{};
  bool stopped = false;
  base::Lifetime lifetime;
};

void Watches::Impl::handle(const rpc::Call& call, const rpc::Responder& responder) {
  if (const auto accepted = accept(call.caller, call.params, responder); !accepted) responder.fail(accepted.error());
}

base::Status Watches::Impl::accept(const rpc::Caller& caller, std::string_view params,
                                   const rpc::Responder& responder) {
  if (stopped) return base::fail(Code::unavailable, "the server is shutting down");
  TRY_ASSIGN(auto request, wire::decode<model::WatchRequest>(params));
  auto map = tables.installed(request.table);
  if (!map || map->dropped || (!request.uuid.none() && request.uuid != map->table))
    return base::fail(Code::no_such_table, "no table '" + base::escape(request.table) + "'");
  TRY(check_request(request, *map));
  const auto timeline = requested_timeline(request, timeline_of(*map));
  if (timeline > timeline_of(*map))
    return base::fail(Code::unavailable, "the server does not have timeline " + to_string(timeline) + " yet; retry");
  const auto connection = caller.connection;
  if (const auto known = connections.find(connection); known != connections.end()) {
    const auto& own = known->second;
    for (auto it = own.lower_bound({request.id, 0}); request.id != 0 && it != own.end() && it->first == request.id;
         ++it) {
      polls.at(it->second).may_wait = false;
      wake(it->second);
    }
  }
  const size_t size =
      sizeof(Poll) + params.size() + request.positions.size() * (sizeof(model::WatchResult) + request.prefix.size());
  const bool continues =
      request.wait_ms == 0 && std::ranges::all_of(request.positions, [](const auto& p) { return p.lsn.has_value(); });
  auto* quota = &memory;
  if (!quota->take(principal_name(caller), size))
    quota = continues && spare_memory.take(principal_name(caller), size) ? &spare_memory : nullptr;
  if (quota == nullptr)
    return base::fail(Code::overloaded, "too many watches on server " + storage.identity().server.name + " (limit " +
                                            std::to_string(poll_bytes_max >> 20) +
                                            " MiB of requests); close some, or see cantle-guide(7)");
  responder.set_queued(true);
  auto& poll = polls[++poll_count];
  poll.number = poll_count;
  poll.connection = connection;
  poll.id = request.id;
  poll.principal = principal_name(caller);
  poll.quota = quota;
  poll.bytes = size;
  poll.responder = responder;
  poll.may_wait = request.wait_ms > 0 && !request.positions.empty();
  poll.deadline = loop.now() + std::chrono::milliseconds(std::min(request.wait_ms, model::kWatchWaitMaxMs));
  poll.page.map = std::move(map);
  poll.page.timeline = timeline;
  poll.page.with_locks = request.with_locks.value_or(false);
  poll.shifted = !request.timeline;
  for (auto& position : request.positions)
    if (position.lsn) position.lsn = unshift_lsn(position.epoch, *position.lsn);
  poll.page.prefix = std::move(request.prefix);
  poll.page.reply.results.reserve(request.positions.size());
  for (auto& position : request.positions) poll.page.reply.results.emplace_back().position = std::move(position);
  connections[connection].emplace(poll.id, poll.number);
  const auto begin = [this, &poll](auto history) {
    poll.page.history = std::move(history);
    start(poll);
  };
  const auto& results = poll.page.reply.results;
  const auto cached = std::ranges::find_if(results, [&](const auto& r) {
    return r.position.lsn && changes.is_cached(poll.page.map->table, r.position.keys.begin, *r.position.lsn);
  });
  poll.first = static_cast<size_t>(cached - results.begin());
  rollbacks.wants_read(results) ? rollbacks.read(results, begin) : start(poll);
  return base::ok();
}

void Watches::Impl::start(Poll& poll) {
  if (room_queue.empty() && has_room()) return run(poll);
  if (!run_if_small(poll)) wait_for_room(poll);
}

// Watches leave half of the room to other requests, which are refused if there is none.
bool Watches::Impl::has_room() {
  if (std::exchange(turn, loop.turns()) != loop.turns()) turn_bytes = 0;
  return turn_bytes < kTurnBytesMax && replies->has_room(replies->limit() / 2);
}

// Keeps watchers of small changes from waiting behind the others. False: the poll is unchanged.
bool Watches::Impl::run_if_small(Poll& poll) {
  auto before = poll.page.reply;
  const bool may_wait = poll.may_wait;
  refresh_map(poll);
  poll.page.room = kSmallPageBytes;
  if (std::ranges::none_of(poll.page.reply.results,
                           [&](auto& result) { return advance(poll, result) || poll.page.room == 0; })) {
    poll.may_wait ? wait(poll) : answer(poll);
    return true;
  }
  poll.page.reply = std::move(before);
  poll.page.room = watch::Page::kBytesMax;
  poll.may_wait = may_wait;
  return false;
}

void Watches::Impl::wait_for_room(Poll& poll) {
  poll.deadline = std::max(poll.deadline, loop.now());
  room_queue.push_back(&poll);
  if (!room_timer.active()) room_timer.start(kRoomCheckInterval);
}

void Watches::Impl::resume_queued() {
  while (!room_queue.empty() && has_room()) {
    auto* poll = room_queue.front();
    room_queue.pop_front();
    run(*poll);
  }
  if (!room_queue.empty()) room_timer.start(kRoomCheckInterval);
}

void Watches::Impl::expire_queued() {
  const auto server = "server " + storage.identity().server.name;
  for (auto* poll : std::exchange(room_queue, {})) {
    if (stopped)
      remove(*poll).fail({Code::unavailable, "the server is shutting down"});
    else if (loop.now() >= poll->deadline + kRoomWait || !poll->responder.alive())
      remove(*poll).fail(
          {Code::overloaded,
           server + " has too many watch replies to send; retry, use fewer watchers, or raise its --memory-mib"});
    else
      room_queue.push_back(poll);
  }
}

// The timeline may have changed while the poll waited.
void Watches::Impl::refresh_map(Poll& poll) const {
  if (auto map = tables.installed(poll.page.map->name); map && map->table == poll.page.map->table)
    poll.page.map = std::move(map);
}

watch::RangeReader::DiskRead Watches::Impl::advance(Poll& poll, model::WatchResult& result) {
  const bool started = result.position.lsn.has_value();
  const auto end = result.position.keys.end;
  auto read = reader.advance(poll.page, result);
  if (!started || !result.caught_up || !result.changes.empty() || result.position.keys.end != end)
    poll.may_wait = false;
  return read;
}

void Watches::Impl::run(Poll& poll) {
  refresh_map(poll);
  auto& results = poll.page.reply.results;
  for (; poll.next < results.size(); poll.next++) {
    const auto read = advance(poll, results[(poll.first + poll.next) % results.size()]);
    if (!read || poll.page.room == 0 || !poll.responder.alive()) continue;
    if (poll.first_read && loop.now() > *poll.first_read + kDiskTime) continue;
    if (disk_reads >= kDiskReadsMax) {
      // Only an empty page may queue, which bounds the memory of the queue.
      if (poll.page.room == watch::Page::kBytesMax) return disk_queue.push_back(&poll);
      continue;
    }
    disk_reads++;
    if (!poll.first_read) poll.first_read = loop.now();
    return read([this, &poll] { read_done(poll); });
  }
  poll.may_wait ? wait(poll) : answer(poll);
}

void Watches::Impl::read_done(Poll& poll) {
  disk_reads--;
  poll.next++;
  while (disk_reads < kDiskReadsMax && !disk_queue.empty()) {
    auto* queued = disk_queue.front();
    disk_queue.pop_front();
    has_room() ? run(*queued) : wait_for_room(*queued);
  }
  run(poll);
}

void Watches::Impl::wait(Poll& poll) {
  for (const auto& result : poll.page.reply.results) {
    poll.feeds.push_back(feeds.find(*result.caught_up));
    poll.feeds.back()->add_waiter(poll.page.prefix, poll.number);
  }
}

// May run inside the engine, so the reading is deferred.
void Watches::Impl::wake(uint64_t number) {
  auto& poll = polls.at(number);
  if (poll.feeds.empty()) return;
  auto result = poll.page.reply.results.begin();
  for (auto* feed : std::exchange(poll.feeds, {})) {
    feed->remove_waiter(poll.page.prefix, number);
    // Nothing matched during the wait, so those records need not be read.
    if (auto& position = result->position; feed->last_record.lsn > position.lsn) {
      position.lsn = feed->last_record.lsn;
      if (!position.source) position.epoch = feed->last_record.epoch;
      if (!position.source) position.crc = feed->last_record.crc;
    }
    (result++)->caught_up.reset();
  }
  poll.next = 0;
  poll.may_wait = false;
  poll.page.room = watch::Page::kBytesMax;
  loop.defer(lifetime.guard([this, &poll] { start(poll); }));
}

void Watches::Impl::answer(Poll& poll) {
  for (auto& result : poll.page.reply.results) {
    event_count += result.changes.size();
    if (poll.shifted) shift_lsns(result);
    if (auto& source = result.position.source; source && rollbacks.is_own(*source))
      rollbacks.stamp(*source, !result.changes.empty());
  }
  const auto reply = wire::encode(poll.page.reply);
  turn_bytes += reply.size();
  remove(poll).ok_shared(reply, watch::shared_parts(reply));
}

rpc::Responder Watches::Impl::remove(Poll& poll) {
  const auto node = polls.extract(poll.number);
  poll.quota->release(poll.principal, poll.bytes);
  auto& own = connections.at(poll.connection);
  own.erase({poll.id, poll.number});
  if (own.empty()) connections.erase(poll.connection);
  return std::move(poll.responder);
}

base::Result<model::PartitionId> Watches::Impl::serves(const model::Metadata& map, std::string_view key) const {
  const auto current = tables.installed(map.name);
  if (!current || current->dropped || current->table != map.table)
    return base::fail(Code::no_such_table, "table " + map.name + " was dropped");
  if (map.replication == model::Replication::push) {
    const auto where = push.where(map.name, key, {}, false);
    if (where.kind != proto::push::Where::Kind::here) return base::fail(where.error);
    // The other replicas may be accepting writes that this one does not get.
    const auto* partition = current->find(key);
    if (const auto& verdict = run_state.verdict();
        !verdict.keeps_up() && partition != nullptr && partition->assignments.size() > 1)
      return base::fail(Code::unavailable,
                        "server " + storage.identity().server.name + " " + std::string(verdict.fault()));
    return where.log;
  }
  const auto* partition = current->find(key);
  if (partition == nullptr || !quorum.leads(partition->id).value_or(false))
    return base::fail(Code::not_leader, "the server is not the leader of the partition");
  return partition->id;
}

void Watches::Impl::tick() {
  const auto now = loop.now();
  if (now < check_at) return;
  check_at = now + kCheckInterval;
  rollbacks.expire(false);
  if (!room_queue.empty()) expire_queued();
  for (const auto& [number, poll] : polls)
    if (now >= poll.deadline || !poll.responder.alive()) wake(number);
  feeds.check(now, [this](const model::PartitionId& partition, const watch::Feed& feed) {
    const auto map = tables.by_uuid(feed.table);
    return map && serves(*map, feed.keys.begin) == partition &&
           !changes.bypassed_since(checked_generation, feed.table, feed.keys);
  });
  checked_generation = changes.generation();
}

Watches::Watches(const Parts& parts) : impl_(std::make_unique<Impl>(parts)) {}
Watches::~Watches() = default;

void Watches::add_handlers(rpc::Server& server) {
  impl_->replies = &server.replies();
  server.handle(kRpc.watch, std::bind_front(&Impl::handle, impl_.get()));
}

void Watches::tick() { impl_->tick(); }

void Watches::stop() {
  impl_->stopped = true;
  impl_->rollbacks.expire(true);
  impl_->expire_queued();
  for (const auto& [number, poll] : impl_->polls) impl_->wake(number);
}

bool Watches::is_awaited(const model::PartitionId& partition, std::string_view routing_key) const {
  const auto* feed = impl_->feeds.find(partition);
  return feed != nullptr && !feed->waiters_for(routing_key).empty();
}

void Watches::report(model::StatusReply& status) const {
  status.counts.insert(status.counts.end(), {{"watch_polls", impl_->poll_count},
                                             {"watch_events", impl_->event_count},
                                             {"watches_waiting", impl_->polls.size()},
                                             {"watch_cache_bytes", impl_->feeds.bytes()}});
}

}  // namespace cantle::partd

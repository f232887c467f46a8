#include "lib/client/watch/logic/watcher.h"

#include <algorithm>
#include <utility>

#include "lib/client/watch/logic/public_position.h"
#include "lib/client/watch/logic/witness.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/large_txn.h"
#include "lib/common/model/record.h"
#include "lib/common/model/space/box.h"

namespace cantle::proto::watch {

using base::Code;
using model::WatchEvent;

namespace {

constexpr base::Duration kBackoffMin = std::chrono::milliseconds(20), kBackoffMax = std::chrono::milliseconds(500);
constexpr base::Duration kMapInterval = std::chrono::milliseconds(200);
// Leaving a push replica costs a rescan, so it gets this long to recover.
constexpr base::Duration kSourcePatience = std::chrono::seconds(1);
// The wait of a poll that could not include all ranges of its server, or that must notice an aborted transaction.
constexpr base::Duration kPartialWait = std::chrono::milliseconds(100);
constexpr size_t kRecentKeysMax = 4096;

bool is_final(Code code) {
  return code == Code::invalid || code == Code::malformed || code == Code::too_large || code == Code::denied;
}

base::Error with_advice(base::Error lost) {
  lost.text += "; start a new watch with the current contents";
  return lost;
}

// Extends `low` over `high` if both are at the same point of the same log.
bool join(model::WatchPosition& low, const model::WatchPosition& high) {
  if (low.lsn != high.lsn || low.source.has_value() != high.source.has_value()) return false;
  if (low.source && high.source) {
    auto& a = *low.source;
    const auto& b = *high.source;
    if (a.server != b.server || a.incarnation != b.incarnation || a.generation != b.generation) return false;
    if (a.grace_ms != b.grace_ms) return false;
    if (!std::ranges::equal(a.points, b.points, {}, &model::WatchPoint::run, &model::WatchPoint::run)) return false;
    for (size_t i = 0; i < a.points.size(); i++)
      a.points[i].sequence = std::max(a.points[i].sequence, b.points[i].sequence);
    a.since_ms = std::min(a.since_ms, b.since_ms);
    a.synced_ms = std::min(a.synced_ms, b.synced_ms);
    a.began_ms = std::min(a.began_ms, b.began_ms);
    model::Horizon both;
    both.raise(a.horizon, low.keys);
    both.raise(b.horizon, high.keys);
    a.horizon = std::move(both);
  }
  low.keys.end = high.keys.end;
  return true;
}

}  // namespace

Watcher::Watcher(uint64_t id, std::string table, model::WatchOptions options)
    : id_(id), table_(std::move(table)), options_(std::move(options)) {
  if (options_.prefix.size() > model::kKeyMax)
    error_ = {Code::invalid, "the prefix is longer than the key limit of " + std::to_string(model::kKeyMax) + " bytes"};
  else if (const auto resumed = resume(); !resumed)
    error_ = resumed.error();
}

base::Status Watcher::resume() {
  if (options_.from.empty()) return base::ok();
  TRY_ASSIGN(auto from, parse_cursor(options_.from));
  if (!options_.prefix.empty() && (options_.prefix != from.prefix || options_.tuple_prefix != from.tuple_prefix))
    return base::fail(Code::invalid, std::string("the cursor was created with the ") +
                                         (from.tuple_prefix ? "tuple prefix '" : "prefix '") +
                                         base::escape(from.prefix) + "'; use the same prefix or omit it");
  uuid_ = from.table;
  timeline_ = from.timeline;
  options_.prefix = std::move(from.prefix);
  options_.tuple_prefix = from.tuple_prefix;
  for (auto& position : from.positions) add_range(std::move(position));
  return base::ok();
}

void Watcher::start() {
  uuid_ = map_->table;
  const auto keys = map_->keyspace == model::Keyspace::range ? selected_names(options_) : model::Interval{};
  for (const auto& partition : map_->partitions) {
    model::WatchPosition position;
    position.keys = keys.intersect(partition.interval);
    if (options_.initial) position.scan = position.keys.begin;
    if (!position.keys.empty()) add_range(std::move(position));
  }
}

Watcher::Range& Watcher::add_range(model::WatchPosition position) {
  auto& range = ranges_[position.keys.begin];
  if (position.source) range.server = position.source->server;
  range.delivered = position.scan.value_or("");
  range.position = std::move(position);
  return range;
}

bool Watcher::started() const {
  return !ranges_.empty() &&
         std::all_of(ranges_.begin(), ranges_.end(), [](const auto& r) { return r.second.position.lsn.has_value(); });
}

std::vector<model::Interval> Watcher::unstarted() const {
  std::vector<model::Interval> keys;
  if (error_) return keys;
  if (ranges_.empty()) keys.emplace_back();
  for (const auto& [begin, range] : ranges_)
    if (!range.position.lsn) keys.push_back(range.position.keys);
  return keys;
}

std::string Watcher::cursor() const {
  if (!started()) return options_.from;
  auto now = positions();
  if (!map_) return format_cursor(now);
  now.positions.clear();
  for (const auto& [begin, range] : ranges_)
    if (auto position = public_position(*map_, options_, range.position, range.delivered))
      now.positions.push_back(std::move(*position));
  return format_cursor(now);
}

Cursor Watcher::positions() const {
  Cursor now{uuid_, options_.prefix, {}, timeline_, options_.tuple_prefix && !options_.prefix.empty()};
  for (const auto& [begin, range] : ranges_) now.positions.push_back(range.position);
  return now;
}

void Watcher::resync() {
  synced_ = false;
  interrupt_ = true;
  for (auto& [begin, range] : ranges_) {
    range.synced = false;
    if (!range.polled) range.caught_up.reset();
  }
}

bool Watcher::has_passed(std::string_view key, model::Lsn lsn) const {
  if (!map_) return false;
  const auto after = ranges_.upper_bound(model::key_mapping(*map_).routing_key(key));
  if (after == ranges_.begin()) return false;
  const auto& position = std::prev(after)->second.position;
  return !position.scan && position.lsn >= lsn;
}

void Watcher::on_map(const base::Result<MapPtr>& map, std::vector<model::ServerId> servers, base::Instant now) {
  fetching_ = false;
  fetch_at_ = now + kMapInterval;
  servers_ = std::move(servers);
  if (error_) return;
  if (!map) {
    const bool timed_out = !map_ && now - began_.value_or(now) >= options_.timeout;
    if (timed_out || map.error().code == Code::no_such_table || is_final(map.error().code)) error_ = map.error();
    map_wanted_ = map_wanted_ || !map_;
  } else if ((*map)->dropped || (map_ && (*map)->table != uuid_)) {
    error_ = {Code::no_such_table, "table " + table_ + " was dropped"};
  } else if (!uuid_.none() && (*map)->table != uuid_) {
    error_ = model::timeline_change("the cursor belongs to another table, or " + table_ +
                                    " was dropped and created again; start a new watch with the current contents");
  } else if (!map_ || (*map)->txnseq > map_->txnseq) {
    if (map_ ? timeline_of(**map) != timeline_ : !is_on(positions(), timeline_of(**map))) {
      error_ = with_advice(model::timeline_change().wrap("table " + table_));
      return;
    }
    map_ = *map;
    timeline_ = timeline_of(*map_);
    if (ranges_.empty()) start();
  }
}

// --- polling ---

Effects Watcher::step(base::Instant now) {
  Effects effects;
  if (error_) return effects;
  if (!began_) began_ = now;
  const auto due = [&](base::Instant at) {
    if (at > now) effects.wake_at = std::min(at, effects.wake_at.value_or(at));
    return at <= now;
  };
  if (map_wanted_ && !fetching_ && due(fetch_at_)) {
    effects.fetch_map = fetching_ = true;
    map_wanted_ = false;
  }
  if (!map_) return effects;

  if (std::exchange(interrupt_, false)) effects.interrupts = interrupt_polls();
  const bool starting = !started();
  std::map<model::ServerId, std::vector<Range*>> ready;
  for (auto& [begin, range] : ranges_) {
    if (range.polled || (starting && range.position.lsn) || !due(range.retry.at)) continue;
    if (range.server.name.empty()) range.server = candidates(range).front();
    ready[range.server].push_back(&range);
  }
  for (auto& [server, ranges] : ready) {
    const auto poll = polls_.find(server);
    if (poll == polls_.end())
      effects.polls.push_back(begin_poll(server, std::move(ranges), now));
    else if (std::exchange(poll->second.interruptible, false))
      effects.interrupts.push_back({server, request()});
  }
  return effects;
}

std::vector<Send> Watcher::interrupt_polls() {
  std::vector<Send> sends;
  for (auto& [server, poll] : polls_)
    if (std::exchange(poll.interruptible, false)) sends.push_back({server, request()});
  return sends;
}

model::WatchRequest Watcher::request() const { return {table_, uuid_, options_.prefix, {}, 0, id_, timeline_}; }

Send Watcher::begin_poll(const model::ServerId& server, std::vector<Range*> ranges, base::Instant now) {
  // The server fills its reply in order, so a busy range must not always come first.
  std::rotate(ranges.begin(), ranges.begin() + static_cast<ptrdiff_t>(random_.below(ranges.size())), ranges.end());
  auto wait = ranges.size() > model::WatchPosition::kListMax ? kPartialWait : kPollWait;
  ranges.resize(std::min(ranges.size(), model::WatchPosition::kListMax));
  Send send{server, request()};
  for (auto* range : ranges) {
    range->polled = true;
    if (range->lock_wait) wait = std::min(wait, kPartialWait);
    if (!range->caught_up) wait = {};
    send.request.positions.push_back(range->position);
  }
  send.request.wait_ms = static_cast<uint32_t>(base::to_ms(wait));
  if (awaits_locks_) send.request.with_locks = true;
  auto& poll = polls_[server];
  poll.ranges = std::move(ranges);
  poll.sent = now;
  poll.interruptible = wait == kPollWait;
  return send;
}

void Watcher::on_reply(const model::ServerId& from, base::Result<model::WatchReply> reply, base::Instant now) {
  if (error_) return;
  auto& poll = polls_.at(from);
  const auto matches = [](const Range* range, const model::WatchResult& result) {
    const auto &asked = range->position.keys, &got = result.position.keys;
    return got.begin == asked.begin && asked.contains(got) && !got.empty();
  };
  if (reply &&
      !std::equal(poll.ranges.begin(), poll.ranges.end(), reply->results.begin(), reply->results.end(), matches))
    reply = base::fail(Code::malformed, "the watch reply of server " + from.name + " does not match the request");
  // A server can have blocks of the next timeline before it has the map.
  const auto later = [this](const model::WatchResult& result) { return is_after(result.position.epoch, timeline_); };
  if (reply && std::ranges::any_of(reply->results, later)) {
    error_ = with_advice(model::timeline_change().wrap("table " + table_));
    return;
  }
  poll.reply = std::move(reply);
  poll.received = now;
  poll.interruptible = false;
  answered_.push_back(from);
}

// --- events ---

base::Result<std::optional<WatchEvent>> Watcher::next() {
  while (!answered_.empty()) {
    if (auto event = consume(polls_.at(answered_.front()))) return event;
    polls_.erase(answered_.front());
    answered_.pop_front();
    coalesce();
    if (!synced_ && std::all_of(ranges_.begin(), ranges_.end(), [](const auto& r) { return r.second.synced; })) {
      synced_ = true;
      advanced_ = awaits_locks_ = false;
      return WatchEvent{.type = WatchEvent::Type::synced};
    }
    if (started() && std::exchange(advanced_, false)) return WatchEvent{.type = WatchEvent::Type::progress};
  }
  if (error_) return base::fail(*error_);
  return std::nullopt;
}

std::optional<WatchEvent> Watcher::consume(Poll& poll) {
  for (; poll.result < poll.ranges.size(); poll.result++, poll.change = 0) {
    auto& range = *poll.ranges[poll.result];
    if (poll.reply) {
      auto& result = poll.reply->results[poll.result];
      narrow(range, result.position.keys.end);
      // A cursor between two changes must cover them too.
      if (auto& source = range.position.source; source && result.position.source && !result.changes.empty())
        source->points = result.position.source->points;
      while (poll.change < result.changes.size())
        if (auto event = take_change(range, result.changes[poll.change++])) return event;
      take_result(range, result, poll);
    } else {
      failed(range, poll.reply.error(), poll);
    }
    range.polled = false;
  }
  return std::nullopt;
}

void Watcher::narrow(Range& range, const std::string& end) {
  if (end == range.position.keys.end) return;
  auto rest = range.position;
  rest.narrow({end, ""});
  // A cursor's boundary can lie just after the partition's. The keys between them are in another log, and not needed.
  if (public_position(*map_, options_, rest, "")) {
    auto& added = add_range(std::move(rest));
    added.server = range.server;
    added.delivered = range.delivered;
  }
  range.position.narrow({"", end});
}

std::optional<WatchEvent> Watcher::take_change(Range& range, model::WatchChange& change) {
  auto& position = range.position;
  if (change.lsn.value == 0) {
    position.scan = model::key_mapping(*map_).routing_key(change.key) + '\0';
  } else {
    position.lsn = change.lsn;
    position.crc = change.crc;
    if (!position.source) position.epoch = model::quorum_epoch(change.version);
  }
  auto key = model::split_point_key(model::dimensions(map_->keyspace), change.key);
  // The servers match only the bytes of the prefix.
  if (options_.tuple_prefix && !selected_names(options_).contains(key.name)) return std::nullopt;
  if (options_.box && !options_.box->contains(change.key)) return std::nullopt;
  if (change.lsn.value == 0) range.delivered = *position.scan;
  if (position.source && superseded(change)) return std::nullopt;
  return WatchEvent{.type = change.value ? WatchEvent::Type::put : WatchEvent::Type::del,
                    .key = std::string(key.name),
                    .point = std::move(key.point),
                    .value = std::move(change.value).value_or(""),
                    .version = change.version,
                    .expires_ms = change.expires_ms.value_or(0),
                    .expired = change.expired.value_or(false)};
}

// Best effort: removes most of the duplicates and late arrivals in a push replica's log.
bool Watcher::superseded(const model::WatchChange& change) {
  if (recent_.size() >= kRecentKeysMax) recent_.clear();
  const auto hash = base::hash128(change.key);
  auto& newest = recent_[{hash.low, hash.high}];
  const std::pair state(change.version, !change.value);
  if (state <= newest) return true;
  newest = state;
  return false;
}

void Watcher::take_result(Range& range, model::WatchResult& result, const Poll& poll) {
  const bool advanced = !result.changes.empty() || result.position != range.position;
  advanced_ = advanced_ || advanced;
  // A result without progress or error says nothing: the server is still searching, or its reply was full.
  if (advanced || result.caught_up) range.retry = {};
  range.position = std::move(result.position);
  if (range.position.scan < range.delivered) range.delivered.clear();  // the scan has ended or started again
  range.caught_up = result.caught_up;
  if (range.caught_up && !range.synced) reach_end(range, result.lock_lsn, poll.received);
  if (!result.error) return;
  base::Error error{base::code_from_name(*result.error), result.text.value_or("")};
  error.detail = result.detail.value_or("");
  if (!error_ && error.code == Code::feed_lost && result.final.value_or(false)) error_ = lost(range, error);
  if (auto& source = range.position.source; source && range.retry.lost && range.retry.lost->detail == kUnconfirmed)
    if (const auto point = parse_witness(error.detail);
        point && std::ranges::count(source->points, point->run, &model::WatchPoint::run) == 0) {
      source->points = {*point};
      range.retry.lost.reset();
    }
  failed(range, error, poll);
}

// A commit is acknowledged before its writes are in the logs of the other partitions. Later locks cannot belong to a
// transaction that was acknowledged before the watch started.
void Watcher::reach_end(Range& range, std::optional<model::Lsn> lock_lsn, base::Instant now) {
  const auto wait = range.lock_wait.value_or(LockWait{range.position.lsn.value_or(model::Lsn{}), now});
  range.synced = !lock_lsn || *lock_lsn > wait.lsn;
  range.lock_wait = range.synced ? std::nullopt : std::optional(wait);
  const auto limit = options_.timeout + model::kLargeTxnTimeout;
  if (!range.synced && !error_ && now - wait.since >= limit)
    error_ = {Code::unavailable, place(range) + "a transaction has not finished within " +
                                     std::to_string(base::to_ms(limit)) +
                                     " ms; check zkctl status, then resume from the last cursor"};
}

// Joins the ranges of merged partitions, which keeps the cursor short.
void Watcher::coalesce() {
  for (auto low = ranges_.begin(), high = std::next(low); high != ranges_.end(); high = std::next(low)) {
    auto &a = low->second, &b = high->second;
    if (!a.polled && !b.polled && !a.lock_wait && !b.lock_wait && a.caught_up && a.caught_up == b.caught_up &&
        join(a.position, b.position))
      ranges_.erase(high);
    else
      low = high;
  }
}

// --- failures ---

std::vector<model::ServerId> Watcher::candidates(const Range& range) const {
  std::vector<model::ServerId> servers;
  for (const auto& assignment : map_->find(range.position.keys.begin)->assignments)
    servers.push_back(assignment.server);
  // One order per watch: a watch uses few servers, and different watches use different ones.
  const auto rank = [this](const model::ServerId& s) { return base::hash128(s.name).low * (id_ | 1); };
  std::sort(servers.begin(), servers.end(), [&](const auto& a, const auto& b) { return rank(a) < rank(b); });
  if (range.retry.lost)
    for (const auto& server : servers_)
      if (!std::ranges::contains(servers, server)) servers.push_back(server);
  return servers;
}

void Watcher::failed(Range& range, const base::Error& error, const Poll& poll) {
  if (!error_ && is_final(error.code)) error_ = error;
  if (error_) return;
  auto& retry = range.retry;
  if (!poll.reply && error.code == Code::overloaded) retry.full = error;
  // The wait of a long poll is not an outage.
  if (!std::exchange(range.caught_up, std::nullopt)) retry.spent += poll.received - poll.sent;
  const auto& source = range.position.source;
  if (source && source->server == range.server && error.code != Code::feed_lost && retry.tried.empty() &&
      retry.spent < std::min(kSourcePatience, options_.timeout / 2) && poll.received - poll.sent < kPollTimeout)
    return end_round(range, error, poll.received);

  retry.tried.insert(range.server);
  retry.unreachable = retry.unreachable || !poll.reply;
  if (error.code == Code::feed_lost && !(retry.lost && model::is_timeline_change(*retry.lost))) retry.lost = error;
  auto servers = candidates(range);
  if (const auto at = std::find(servers.begin(), servers.end(), range.server); at != servers.end())
    std::rotate(servers.begin(), at + 1, servers.end());
  const auto untried = std::find_if(servers.begin(), servers.end(), [&](auto& s) { return !retry.tried.contains(s); });
  range.server = untried == servers.end() ? model::ServerId{} : *untried;
  if (untried == servers.end()) end_round(range, error, poll.received);
}

std::string Watcher::place(const Range& range) const {
  return "table " + table_ + ", keys " + model::key_mapping(*map_).describe(range.position.keys) + ": ";
}

base::Error Watcher::lost(const Range& range, const base::Error& cause) const {
  auto error = with_advice(cause);
  error.text.insert(0, place(range));
  return error;
}

void Watcher::end_round(Range& range, const base::Error& error, base::Instant now) {
  auto& retry = range.retry;
  const bool timed_out = retry.spent >= options_.timeout;
  // The first rounds may have used an outdated list of servers.
  const bool certain = !retry.unreachable && retry.spent > 2 * kMapInterval;
  if (retry.lost && (certain || timed_out))
    error_ = lost(range, *retry.lost);
  else if (retry.full && !range.position.lsn)  // a running watch goes on, with polls that do not wait
    error_ = *retry.full;
  else if (timed_out)
    error_ = {Code::unavailable, place(range) + "no replica has served the watch for " +
                                     std::to_string(base::to_ms(options_.timeout)) + " ms (" + error.text +
                                     "); resume from the last cursor"};
  const auto backoff = retry.full ? kBackoffMax : std::clamp(retry.spent / 4, kBackoffMin, kBackoffMax);
  retry = {.tried = {}, .lost = {}, .spent = retry.spent + backoff, .at = now + backoff};
  map_wanted_ = true;
}

}  // namespace cantle::proto::watch

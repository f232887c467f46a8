#include "cmd/respgate/blocking/key_monitor.h"

#include <algorithm>
#include <utility>

#include "cmd/respgate/blocking/logic/key_watch.h"
#include "lib/client/transport/connections.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::respgate {

namespace {

constexpr size_t kKeyWatchesMax = 512;  // each waiting watch costs a server some time at every tick
constexpr std::chrono::milliseconds kKeyWatchWait{15'000}, kKeyWatchTimeout{20'000};
constexpr base::Duration kKeyReviewInterval = std::chrono::seconds(1);
// Polling slows down to stay within 2,000 requests and 20,000 keys a second.
constexpr base::Duration kPausePerPoll = std::chrono::microseconds(500);
constexpr base::Duration kPausePerPolledKey = std::chrono::microseconds(50);

}  // namespace

struct KeyMonitor::Watched {
  // Any request ends the wait of the previous one.
  void send(model::WatchRequest request, rpc::Peer::Done done) const {
    request.table = table->name();
    request.id = id;
    table->client().connections().call(server,
                                       {kRpc.watch,
                                        wire::encode(request),
                                        {.timeout = kKeyWatchTimeout, .abandon = rpc::Abandon::always},
                                        client::Channel::bulk},
                                       std::move(done));
  }

  std::string key;
  uint64_t id = 0;
  KeyWatch state{};
  bool used = true;                // since the last review
  std::unique_ptr<Table> table{};  // of the last request
  model::ServerId server{};        // likewise
};

void KeyMonitor::awaited(const WaitQueue::Versions& seen) {
  for (const auto& [key, version] : seen) {
    if (const auto watch = watch_of(key)) watch->used = true;
    cover(key);
  }
  if (seen.empty()) poll_soon();
  if (!review_timer_.active()) review_timer_.start(kKeyReviewInterval);
}

KeyMonitor::WatchedPtr KeyMonitor::watch_of(const std::string& key) const {
  const auto found = watches_.find(key);
  return found == watches_.end() ? nullptr : found->second;
}

// Waiters that are about to run will read the key themselves.
bool KeyMonitor::is_covered(const std::string& key) const {
  if (queue_.sleeper(key) == 0) return true;
  const auto watch = watch_of(key);
  const auto* version = watch && watch->state.in_flight() ? watch->state.version() : nullptr;
  return version != nullptr && queue_.has_seen(key, *version);
}

void KeyMonitor::cover(const std::string& key) {
  if (const auto watch = watch_of(key)) renew(watch);
  if (!poll_timer_.active() && !is_covered(key)) poll_soon();
}

// True: it has sent a request.
bool KeyMonitor::renew(const WatchedPtr& watch) {
  auto& state = watch->state;
  const auto ticket = state.in_flight() ? 0 : queue_.sleeper(watch->key);
  if (ticket == 0) return false;
  const auto& table = table_of_(ticket);
  const auto map = table.client().map_in_hand(table.name());
  const auto* partition = map ? model::find_by_key(*map, watch->key) : nullptr;
  if (partition == nullptr || partition->assignments.empty() || !state.start_request(loop_.now())) return false;

  auto position = state.position().value_or(model::WatchPosition());
  position.keys.begin = model::key_mapping(*map).routing_key(watch->key);
  position.keys.end = position.keys.begin + '\0';
  watch->table = std::make_unique<Table>(table);
  watch->server = partition->assignments[state.replica() % partition->assignments.size()].server;
  watch->send({.table = {},
               .uuid = map->table,
               .prefix = watch->key,
               .positions = {std::move(position)},
               .wait_ms = kKeyWatchWait.count(),
               .timeline = timeline_of(*map)},
              [this, weak = std::weak_ptr(watch)](const base::Result<std::string_view>& bytes) {
                if (const auto alive = weak.lock()) on_reply(*alive, bytes);
              });
  return true;
}

// Errors need no handling of their own: the key is polled until a replica serves the watch again.
void KeyMonitor::on_reply(Watched& watch, const base::Result<std::string_view>& bytes) {
  const auto reply = bytes ? wire::decode<model::WatchReply>(*bytes) : base::fail(bytes.error());
  if (!reply || reply->results.size() != 1 || reply->results[0].error) {
    watch.state.failed(loop_.now());
    watch.table->client().refresh_in_background(watch.table->name(), kKeyReviewInterval);  // the key may have moved
    return poll_soon();
  }
  watch.state.answered(reply->results[0], loop_.now());
  if (const auto* version = watch.state.version()) queue_.polled(watch.key, *version);
  on_report_();
  cover(watch.key);
}

void KeyMonitor::review() {
  std::erase_if(watches_, [this](const auto& entry) {
    auto& watch = *entry.second;
    if (std::exchange(watch.used, false) || queue_.sleeper(watch.key) != 0) return false;
    if (watch.state.in_flight()) watch.send({}, [](const auto&) {});
    return true;
  });
  if (watches_.empty() && queue_.places() == 0) return;
  review_timer_.start(kKeyReviewInterval);
  poll_all_ = true;
  poll_soon();
}

void KeyMonitor::poll_soon() {
  if (!poll_timer_.active()) poll_timer_.start(kKeyPollInterval);
}

// Watches are created here, so a short wait for a key that is used only once costs none.
void KeyMonitor::poll() {
  const bool all = std::exchange(poll_all_, false);
  bool again = false;
  std::vector<std::pair<std::string, WaitQueue::Ticket>> due;
  for (auto& [key, ticket] : queue_.keys()) {
    bool wanted = !is_covered(key);
    if (wanted) {
      again = true;
      auto watch = watch_of(key);
      if (!watch && watches_.size() < kKeyWatchesMax)
        watch = watches_[key] = std::make_shared<Watched>(Watched{key, ++last_watch_id_});
      if (watch && renew(watch) && watch->state.version() != nullptr) wanted = false;  // it reports what was missed
    }
    if (wanted || all) due.emplace_back(std::move(key), ticket);
  }
  const auto keys = std::ssize(due);
  const auto requests = static_cast<int64_t>(poll_by_partition(std::move(due)));
  if (again) poll_timer_.start(std::max({kKeyPollInterval, kPausePerPoll * requests, kPausePerPolledKey * keys}));
}

// Returns the number of requests.
size_t KeyMonitor::poll_by_partition(std::vector<std::pair<std::string, WaitQueue::Ticket>> keys) {
  struct Poll {
    const Table* table = nullptr;
    std::vector<std::string> keys{};
  };
  std::vector<Poll> polls;
  std::map<std::pair<const client::Client*, const model::Partition*>, size_t> open;
  for (auto& [key, ticket] : keys) {
    if (!polling_.insert(key).second) continue;
    const auto& table = table_of_(ticket);
    const auto map = table.client().map_in_hand(table.name());
    const auto [at, fresh] = open.try_emplace({&table.client(), map ? model::find_by_key(*map, key) : nullptr});
    if (fresh || polls[at->second].keys.size() == model::kTxnBasicKeysMax) {
      at->second = polls.size();
      polls.push_back({&table});
    }
    polls[at->second].keys.push_back(std::move(key));
  }
  for (const auto& each : polls) poll_keys(*each.table, each.keys);
  return polls.size();
}

// The callback holds the table, because its waiters may leave and its session would then be closed.
void KeyMonitor::poll_keys(const Table& table, const std::vector<std::string>& keys) {
  std::vector<std::pair<std::weak_ptr<Watched>, uint64_t>> began(keys.size());
  for (size_t i = 0; i < keys.size(); ++i)
    if (const auto watch = watch_of(keys[i])) began[i] = {watch, watch->state.generation()};
  auto done = [this, table, keys, began = std::move(began)](const base::Result<Snapshot>& states) {
    for (size_t i = 0; i < keys.size(); ++i) {
      polling_.erase(keys[i]);
      // Waiters outlast an outage. After any other error they run, and so get it themselves.
      if (!states && !base::is_retryable(states.error().code)) queue_.changed(keys[i]);
      if (!states) continue;
      const auto& state = states->at(keys[i]);
      const auto version = state.found ? std::optional(state.version) : std::nullopt;
      if (const auto watch = began[i].first.lock()) watch->state.was_read(began[i].second, version);
      queue_.polled(keys[i], version);
    }
    on_report_();
  };
  table.read_versions(keys, {.timeout = table.timeout()}, lifetime_.guard(std::move(done)));
}

}  // namespace cantle::respgate

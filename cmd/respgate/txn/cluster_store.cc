#include "cmd/respgate/txn/cluster_store.h"

#include <algorithm>

#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/server/access.h"
#include "cmd/respgate/txn/read_set.h"
#include "lib/client/marker.h"
#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/client/scan/table_snapshot.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/read_stamp.h"
#include "lib/common/model/timeline.h"
#include "lib/common/wire/codec.h"
#include "lib/gateway/table_rights.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

using base::Code;

namespace {

constexpr std::chrono::milliseconds kTimeSlice{2}, kHeavyTime{50}, kHeavyPoll{10};
constexpr size_t kMemoryPollsMax = 256;  // per kHeavyPoll, of all transactions
constexpr size_t kHeavyRunsMax = 4;
// A commit gets at least this part of the timeout. With less, it would risk an unknown outcome.
constexpr int kCommitMarginDivisor = 4;
constexpr int kLargeRunTimeouts = 6;
constexpr int kProbeDivisor = 4, kOptionalClockDivisor = 10;
constexpr std::chrono::seconds kClockSampleLife{10}, kClockTolerance{1};

// Whether the operations are a write and a check of one key, which a compare-and-swap does at a lower cost.
bool is_single_swap(const std::vector<model::TxnOp>& ops) {
  if (ops.size() != 2 || ops[1].op != model::TxnOpKind::check || ops[0].key != ops[1].key || ops[1].expires_ms)
    return false;
  return ops[0].op == model::TxnOpKind::del ||
         (ops[0].op == model::TxnOpKind::put && (!ops[0].expires_ms || ops[0].keep_ttl));
}

// A token that cannot read the damage list would use up the polls of those that can.
bool may_poll_damage(const Table& table) {
  return table.rights() == nullptr || table.rights()->allows(gateway::TableRights::Need::reader);
}

model::ScanRequest clock_scan(const model::KeyMapping& mapping, const std::string& key) {
  model::ScanCursor cursor;
  cursor.bound = mapping.boundary(key);
  model::ScanRequest request;
  request.cursor = model::encode_cursor(cursor);
  request.begin = request.end = "-";  // the stamp of an empty range does not delay tombstone collection
  request.limit = request.bytes = 1;
  request.keys_only = true;
  request.with_stamp = true;
  return request;
}

}  // namespace

ClusterStore::ClusterStore(const Table& served, Fiber& fiber, TxnResources& resources, base::Instant deadline)
    : table_(served),
      fiber_(fiber),
      resources_(resources),
      loop_(served.client().loop()),
      map_(served.client().map_in_hand(served.name())),
      deadline_(deadline),
      resumed_(loop_.refresh_now()) {}

ClusterStore::~ClusterStore() {
  if (heavy_) resources_.heavy.remove(this);
}

bool ClusterStore::may_store_field_ttls() const { return map_ && model::has_redis_field_ttls(map_->options); }
const model::KeyMapping& ClusterStore::mapping() const {
  return map_ ? model::key_mapping(*map_) : model::identity_mapping();
}
model::PartitionId ClusterStore::partition_of(const std::string& key) const {
  const auto* partition = map_ ? model::find_by_key(*map_, key) : nullptr;
  return partition != nullptr ? partition->id : model::PartitionId();
}
// Predictions hold what other tokens have read, and lead to their cached pages. The servers would refuse the commit of
// a caller without the reader role, but the running time of its script would already have revealed the values.
ValuePredictor* ClusterStore::predictor() {
  if (fiber_.cancelled() || (table_.rights() != nullptr && !table_.rights()->confirmed())) return nullptr;
  return resources_.damage.is_current(now()) ? &resources_.predictor : nullptr;
}
void ClusterStore::note_garbage(const Garbage& garbage) {
  if (!fiber_.cancelled() && resources_.on_garbage) resources_.on_garbage(garbage);
}
std::string ClusterStore::site() const {
  if (!map_) return {};
  return wire::encode(table_.client().servers().cluster()) + wire::encode(map_->table) +
         wire::encode(model::timeline_of(*map_));
}
base::Random& ClusterStore::random() { return loop_.random(); }
base::WallMs ClusterStore::wall_ms() { return loop_.wall_ms(); }
base::Instant ClusterStore::now() { return loop_.now(); }

// Once the fiber is cancelled, the client may no longer exist.
template <class T, class Start>
base::Result<T> ClusterStore::await(const Start& start) {
  running_ += now() - resumed_;
  const size_t reply_bytes = Reply::built_bytes;
  auto result = fiber_.await<T>([&](auto done) {
    const client::RetryScope scope(retry_check);
    start(std::move(done));
  });
  Reply::built_bytes = reply_bytes;
  resumed_ = loop_.refresh_now();
  if (!fiber_.cancelled())
    if (auto map = table_.client().map_in_hand(table())) map_ = std::move(map);
  if (!fiber_.cancelled() && map_ && may_poll_damage(table_))
    resources_.damage.update(table_.client(), resources_.own_client, *map_, page_cache());
  return result;
}

base::Result<base::Duration> ClusterStore::time_left() {
  if (map_) TRY(check_redis_table(*map_));  // the table may have been replaced
  const auto left = deadline_ - now();
  if (left.count() <= 0)
    return base::fail(Code::conflict, "the keys were busy or unavailable until the timeout; nothing was applied");
  sent_ = true;
  return left;
}

base::Result<model::TxnReply> ClusterStore::transact(std::vector<model::TxnOp> ops, const Reserve& reservation) {
  return commit(std::move(ops), reservation, false);
}

base::Result<model::TxnReply> ClusterStore::commit(std::vector<model::TxnOp> ops, const Reserve& reservation,
                                                   bool drain) {
  TRY_ASSIGN(auto timeout, time_left());
  if (table_.snapshot()) return read_snapshot(ops, timeout);
  if (ops[0].op != model::TxnOpKind::get) timeout = std::max(timeout, table_.timeout() / kCommitMarginDivisor);
  if (!reservation && !drain && is_single_swap(ops)) return compare_and_swap(ops[0], ops[1], timeout);
  const client::TxnOptions options{
      .timeout = timeout, .reservation = reservation, .drain = drain, .piece_ops = resources_.piece_ops};
  return await<model::TxnReply>([&](auto done) { table_.transact(std::move(ops), options, std::move(done)); });
}

// Checks always hold, because a snapshot does not change.
base::Result<model::TxnReply> ClusterStore::read_snapshot(const std::vector<model::TxnOp>& ops,
                                                          base::Duration timeout) {
  std::vector<std::string> keys;
  std::vector<std::optional<uint32_t>> heads;
  for (const auto& op : ops) {
    if (model::is_write(op.op)) return base::fail(Code::invalid, "a snapshot cannot be written");
    if (op.op != model::TxnOpKind::get) continue;
    keys.push_back(op.key);
    heads.push_back(op.head);
  }
  model::TxnReply reply{.committed = true};
  for (size_t bytes = 0; reply.values.size() < keys.size();) {
    if (bytes > model::kTxnReadBytesMax) return base::fail(Code::too_large, "the values exceed the limit of one read");
    const auto send = [&](auto done) {
      table_.snapshot()->get({keys.begin() + std::ssize(reply.values), keys.end()}, model::kTxnReadBytesMax, timeout,
                             std::move(done));
    };
    TRY_ASSIGN(auto values, await<client::Values>(send));
    for (auto& value : values) {
      const auto head = heads[reply.values.size()];
      auto& state = reply.values.emplace_back();
      if (!value) continue;
      state = {true, head ? value->value.substr(0, *head) : "", value->version, value->expires_ms};
      if (head)
        state.length = value->value.size();
      else
        state.value = std::move(value->value);
      bytes += state.value.size();
    }
  }
  return reply;
}

void ClusterStore::renew(const std::vector<model::TxnOp>& reads, const model::Reservation& reservation) {
  const auto left = time_left();
  if (!left) return;
  const client::TxnOptions options{
      .timeout = std::min(*left, table_.timeout() / kProbeDivisor), .reservation = reservation, .renew = true};
  if (const auto renewed = await<model::TxnReply>([&](auto done) { table_.transact(reads, options, std::move(done)); });
      !renewed)
    base::log(base::Level::debug, "reservation_not_renewed", {{"error", renewed.error().text}});
}

base::Result<model::TxnReply> ClusterStore::compare_and_swap(model::TxnOp& change, model::TxnOp& check,
                                                             base::Duration timeout) {
  const auto reply = await<model::WriteReply>([&](auto done) {
    table_.client().cas(table(), std::move(change.key), std::move(check.expect).value_or(model::Expect()),
                        change.op == model::TxnOpKind::put ? std::optional(std::move(change.value)) : std::nullopt,
                        {.timeout = timeout, .ttl_ms = change.ttl_ms, .keep_ttl = change.keep_ttl}, std::move(done));
  });
  if (!reply && reply.error().code != Code::condition_failed) return base::fail(reply.error());
  return model::TxnReply{.committed = reply.has_value()};
}

base::Result<model::ScanReply> ClusterStore::scan(model::ScanRequest request) {
  TRY_ASSIGN(const auto timeout, time_left());
  request.table = table();
  request.level = model::Level::linearizable;
  auto page = await<model::ScanReply>([&](auto done) {
    if (request.with_stamp) return table_.client().scan(std::move(request), timeout, std::move(done));
    if (table_.snapshot()) return table_.snapshot()->scan(std::move(request), timeout, std::move(done));
    if (instant_) return instant_->scan(std::move(request), timeout, std::move(done));
    if (!pages_)
      pages_ = std::make_unique<client::ReadAhead>(table_.client(),
                                                   client::ReadAheadOptions{.memory = client::kGatewayReadAhead});
    pages_->scan(std::move(request), timeout, std::move(done));
  });
  if (page || !instant_ || page.error().code != Code::snapshot_too_old) return page;
  // KeyScan runs the command again, until one timeout after the first loss. Then the client has to repeat it.
  instant_.reset();
  if (!restart_deadline_) restart_deadline_ = deadline_;
  if (now() >= *restart_deadline_) page.error().code = Code::unavailable;
  return page;
}

void ClusterStore::begin_instant_scan() {
  if (fiber_.cancelled()) return;
  instant_ = std::make_unique<client::InstantScan>(
      table_.client(), client::InstantScanOptions{.memory = client::kGatewayReadAhead, .patience = 1});
}

base::Status ClusterStore::write(std::vector<model::BatchOp> ops) {
  TRY_ASSIGN(const auto timeout, time_left());
  client::WriteOptions options{.timeout = timeout, .may_divide = true};
  if (ops[0].op == model::Op::put) options.ttl_ms = 0;
  const auto send = [&](auto done) { table_.client().batch(table(), std::move(ops), options, std::move(done)); };
  return await<model::WriteReply>(send).transform([](const auto&) { return base::Nothing(); });
}

// The stamp of a scan carries the time by which the leader expires records. Until a starting server has confirmed its
// clock, that is far too early. So a time that contradicts the gateway's clock needs a second source: a mark of no
// tables.
base::Result<base::WallMs> ClusterStore::read_server_time(const std::string& key) {
  while (true) {
    const auto began = now();
    const auto agree = [&](base::WallMs a, base::WallMs b) {
      return std::chrono::milliseconds(std::max(a, b) - std::min(a, b)) <= kClockTolerance + (now() - began);
    };
    TRY_ASSIGN(const auto page, scan(clock_scan(mapping(), key)));
    const auto stamp = model::decode_stamp(page.stamp.value_or(""));
    const auto stamped = stamp ? stamp->expired_by : 0;
    if (stamped != 0 && agree(stamped, wall_ms())) return stamped;
    TRY_ASSIGN(const auto left, time_left());
    TRY_ASSIGN(const auto server, client::any_server(table_.client()));
    const auto mark = await<model::Mark>([&](const auto& done) {
      table_.client().call(server, kRpc.mark, wire::encode(model::MarkRequest{}),
                           std::min(left, table_.timeout() / kProbeDivisor),
                           [done](const base::Result<std::string_view>& bytes) {
                             done(bytes ? wire::decode<model::Mark>(*bytes) : base::fail(bytes.error()));
                           });
    });
    if (!mark && !is_try_again(mark.error())) return base::fail(mark.error());
    if (mark && (stamped == 0 || agree(mark->time_ms, stamped) || agree(mark->time_ms, wall_ms())))
      return mark->time_ms;
    TRY(sleep_for(kHeavyPoll));
  }
}

base::Status ClusterStore::sample_clock(const std::string& key, bool required) {
  const auto sent = now(), deadline = deadline_;
  const bool known = resources_.clock.server_ms != 0;
  if (known && sent - resources_.clock.sent <= kClockSampleLife) return base::ok();
  if (!required && sent < resources_.clock_retry_at) return base::ok();
  if (known) resources_.clock_retry_at = sent + kClockSampleLife;
  if (!required) deadline_ = std::min(deadline, sent + table_.timeout() / kOptionalClockDivisor);
  const auto server_ms = read_server_time(key);
  deadline_ = deadline;
  if (server_ms)
    resources_.clock = {sent, now(), *server_ms};
  else if (required || fiber_.cancelled())
    return base::fail(server_ms.error());
  else if (server_ms.error().code != Code::denied)
    resources_.clock_retry_at = now() + kClockSampleLife;
  return base::ok();
}

base::Result<int64_t> ClusterStore::clock_offset_ms(const std::string& key, bool required) {
  TRY(sample_clock(key, required));
  const auto& sample = resources_.clock;
  const auto offset = std::chrono::milliseconds(static_cast<int64_t>(sample.server_ms - wall_ms())) +
                      std::chrono::floor<std::chrono::milliseconds>(now() - sample.received);
  const auto tolerance =
      std::chrono::ceil<std::chrono::milliseconds>(kClockTolerance + (sample.received - sample.sent));
  const bool wrong = sample.server_ms != 0 && std::chrono::abs(offset) > tolerance;
  if (!std::exchange(resources_.clock_wrong, wrong) && wrong)
    base::log(base::Level::warn, "clock-skew",
              {{"ahead_ms", std::to_string(-offset.count())},
               {"text", "the gateway's clock differs from the servers'; check NTP"}});
  return wrong ? offset.count() : 0;
}

void ClusterStore::extend_deadline() { deadline_ = std::max(deadline_, now() + table_.timeout()); }

void ClusterStore::use_large_deadline() {
  if (!std::exchange(large_, true)) deadline_ = deadline_ + (kLargeRunTimeouts - 1) * table_.timeout();
}

void ClusterStore::renew_deadline() {
  deadline_ = now() + table_.timeout();
  large_ = false;
  running_ = {};
  if (std::exchange(heavy_, false)) resources_.heavy.remove(this);
}

// The map does not show the fence of a demoted primary.
bool ClusterStore::may_be_standby() {
  const auto access = await<model::TableAccess>([this](const auto& done) { read_access(table_, done); });
  return !access || access->closed.value_or(true);
}

void ClusterStore::release(std::vector<model::TxnOp> reads, const model::Reservation& reservation) {
  if (fiber_.cancelled()) return;
  table_.transact(std::move(reads), {.timeout = table_.timeout(), .reservation = reservation},
                  [](const base::Result<model::TxnReply>&) {});
}

std::vector<base::Status> ClusterStore::probe(const std::vector<std::vector<std::string>>& key_sets) {
  struct Probes {
    std::vector<base::Status> results;
    size_t pending = 0;
  };
  if (!sent_) return {};  // it timed out in the executor's queue, which must not fall further behind
  const auto probes = std::make_shared<Probes>();
  probes->results.resize(key_sets.size());
  const auto finished = await<base::Nothing>([&](const auto& done) {
    for (size_t i = 0; i < key_sets.size(); ++i) {
      if (key_sets[i].empty()) continue;
      ++probes->pending;
      table_.read_versions(key_sets[i], {.timeout = table_.timeout() / kProbeDivisor},
                           [probes, i, done](const base::Result<Snapshot>& read) {
                             if (!read) probes->results[i] = base::fail(read.error());
                             if (--probes->pending == 0) done(base::ok());
                           });
    }
    if (probes->pending == 0) done(base::ok());
  });
  return finished ? probes->results : std::vector<base::Status>();
}

base::Result<base::Duration> ClusterStore::pause() {
  if (loop_.refresh_now() - resumed_ > kTimeSlice) {
    // Testing before this slice is counted keeps one descheduling from making a short command heavy.
    if (!heavy_ && running_ > kHeavyTime) TRY(wait_for_heavy_slot());
    const auto next_turn = [this](const auto& done) { loop_.next_turn([done] { done(base::ok()); }); };
    TRY(await<base::Nothing>(next_turn));
  }
  return running_;
}

bool ClusterStore::use_memory(size_t bytes) {
  if (memory_.resize(std::max(bytes, reserved_bytes_))) {
    page_cache().lend(resources_.memory.used() / 2);
    return true;
  }
  reserved_bytes_ = 2 * bytes;                                      // keeps the number of reruns logarithmic
  if (std::exchange(heavy_, false)) resources_.heavy.remove(this);  // the holder of the memory may need the slot
  return false;
}

base::Status ClusterStore::begin_run() {
  if (!map_) TRY(fetch_map(*this));  // the keys of new pages depend on it
  while (!memory_.resize(reserved_bytes_)) {
    if (now() >= deadline_)
      return base::fail(Code::overloaded,
                        "other commands used the gateway's memory until the timeout; retry later, or add a gateway");
    TRY(sleep_for(kHeavyPoll * static_cast<int>(1 + resources_.memory.queued() / kMemoryPollsMax)));
  }
  return base::ok();
}

base::Status ClusterStore::sleep_for(base::Duration time) {
  return await<base::Nothing>([&](const auto& done) { table_.client().after(time, [done] { done(base::ok()); }); });
}

base::Status ClusterStore::wait_for_heavy_slot() {
  auto& queue = resources_.heavy;
  queue.push_back(this);
  heavy_ = true;
  while (queue.size() > kHeavyRunsMax &&
         std::count(queue.begin(), std::next(queue.begin(), kHeavyRunsMax), this) == 0) {
    if (now() >= deadline_)
      return base::fail(Code::overloaded, "other long commands kept the gateway busy until the timeout");
    TRY(sleep_for(kHeavyPoll));
  }
  return base::ok();
}

}  // namespace cantle::respgate

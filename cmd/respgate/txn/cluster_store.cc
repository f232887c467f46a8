#include "cmd/respgate/txn/cluster_store.h"

#include <algorithm>

#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/server/access.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/io/loop.h"
#include "lib/model/read_stamp.h"

namespace cantle::respgate {

using base::Code;

namespace {

constexpr std::chrono::milliseconds kTimeSlice{2}, kHeavyTime{50}, kHeavyPoll{10};
constexpr size_t kMemoryPollsMax = 256;  // per kHeavyPoll, of all transactions
constexpr size_t kHeavyRunsMax = 4;
// A commit gets at least this part of the timeout. With less, it would risk an unknown outcome.
constexpr int kCommitMarginDivisor = 4;
constexpr int kProbeDivisor = 4;
constexpr std::chrono::seconds kClockSampleLife{10}, kClockTolerance{1};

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

model::RedisFormat ClusterStore::format() const {
  return map_ ? model::redis_format(map_->options) : model::RedisFormat::plain;
}
const model::KeyMapping& ClusterStore::mapping() const {
  return map_ ? model::key_mapping(*map_) : model::identity_mapping();
}
base::Random& ClusterStore::random() { return loop_.random(); }
base::WallMs ClusterStore::wall_ms() { return loop_.wall_ms(); }
base::Instant ClusterStore::now() { return loop_.now(); }

// Once the fiber is cancelled, the client may no longer exist.
template <class T, class Start>
base::Result<T> ClusterStore::await(const Start& start) {
  running_ += now() - resumed_;
  const size_t reply_bytes = Reply::built_bytes;
  auto result = fiber_.await<T>(start);
  Reply::built_bytes = reply_bytes;
  resumed_ = loop_.refresh_now();
  if (!fiber_.cancelled())
    if (auto map = table_.client().map_in_hand(table())) map_ = std::move(map);
  return result;
}

base::Result<base::Duration> ClusterStore::time_left() {
  const auto left = deadline_ - now();
  if (left.count() <= 0)
    return base::fail(Code::conflict, "the keys were busy or unavailable until the timeout; nothing was applied");
  sent_ = true;
  return left;
}

base::Result<model::TxnReply> ClusterStore::transact(std::vector<model::TxnOp> ops, const Reserve& reservation) {
  TRY_ASSIGN(auto timeout, time_left());
  if (ops[0].op != model::TxnOpKind::get) timeout = std::max(timeout, table_.timeout() / kCommitMarginDivisor);
  return await<model::TxnReply>([&](auto done) {
    table_.transact(std::move(ops), {.timeout = timeout, .reservation = reservation}, std::move(done));
  });
}

base::Result<model::ScanReply> ClusterStore::scan(model::ScanRequest request) {
  TRY_ASSIGN(const auto timeout, time_left());
  request.table = table();
  request.level = model::Level::linearizable;
  return await<model::ScanReply>([&](auto done) {
    if (request.with_stamp) return table_.client().scan(std::move(request), timeout, std::move(done));
    if (!pages_)
      pages_ = std::make_unique<client::ReadAhead>(table_.client(),
                                                   client::ReadAheadOptions{.memory = client::kGatewayReadAhead});
    pages_->scan(std::move(request), timeout, std::move(done));
  });
}

base::Status ClusterStore::write(std::vector<model::BatchOp> ops) {
  TRY_ASSIGN(const auto timeout, time_left());
  client::WriteOptions options{.timeout = timeout, .may_divide = true};
  if (ops[0].op == model::Op::put) options.ttl_ms = 0;
  const auto send = [&](auto done) { table_.client().batch(table(), std::move(ops), options, std::move(done)); };
  return await<model::WriteReply>(send).map([](const auto&) { return base::Nothing(); });
}

// The stamp of a scan carries the time by which the servers expire records.
base::Result<int64_t> ClusterStore::clock_offset_ms(const std::string& key) {
  auto& sample = resources_.clock;
  if (const auto sent = now(); sample.server_ms == 0 || sent - sample.sent > kClockSampleLife) {
    model::ScanCursor cursor;
    cursor.bound = mapping().boundary(key);
    model::ScanRequest request;
    request.cursor = model::encode_cursor(cursor);
    request.limit = 1;
    request.keys_only = true;
    request.with_stamp = true;
    const auto page = scan(std::move(request));
    if (!page) return page.error().code == Code::invalid ? base::Result<int64_t>(0) : base::fail(page.error());
    sample = {sent, now(), model::decode_stamp(page->stamp.value_or("")).value_or(model::ReadStamp()).expired_by};
  }
  const auto offset = std::chrono::milliseconds(static_cast<int64_t>(sample.server_ms - wall_ms())) +
                      std::chrono::floor<std::chrono::milliseconds>(now() - sample.received);
  const auto tolerance =
      std::chrono::ceil<std::chrono::milliseconds>(kClockTolerance + (sample.received - sample.sent));
  return sample.server_ms != 0 && std::chrono::abs(offset) > tolerance ? offset.count() : 0;
}

void ClusterStore::extend_deadline() { deadline_ = now() + table_.timeout(); }

void ClusterStore::renew_deadline() {
  extend_deadline();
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
      table_.read_stamps(key_sets[i], {.timeout = table_.timeout() / kProbeDivisor},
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

base::Status ClusterStore::wait_for_memory() {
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

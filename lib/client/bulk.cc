#include "lib/client/bulk.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "lib/client/cancellation.h"
#include "lib/client/scan/instant_scan.h"
#include "lib/client/scan/table_snapshot.h"
#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/client/txn/read_pieces.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/prefix.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

using base::Code;

namespace {

constexpr size_t kGetsInFlight = 64;
constexpr size_t kBulkGetBytes = size_t{256} << 10;
constexpr uint32_t kKeysPerDelete = 1000;
constexpr size_t kCountReadAhead = size_t{8} << 20;

base::Status check_get_many_bytes(size_t bytes, size_t bytes_max) {
  if (bytes <= bytes_max) return base::ok();
  return base::fail(Code::too_large,
                    "the values exceed the limit of " + std::to_string(bytes_max) + " bytes; request fewer keys");
}

// Gets each key by itself.
class MultiGet : public std::enable_shared_from_this<MultiGet> {
 public:
  MultiGet(Client& client, std::string table, std::vector<std::string> keys, ReadOptions options, size_t bytes_max,
           Done<Values> done)
      : client_(client),
        table_(std::move(table)),
        keys_(std::move(keys)),
        options_(options),
        bytes_max_(bytes_max),
        done_(std::move(done)),
        values_(keys_.size()) {}

  void send_more() {
    if (received_ == keys_.size()) return std::exchange(done_, nullptr)(std::move(values_));
    for (; sent_ < keys_.size() && sent_ - received_ < kGetsInFlight; sent_++)
      client_.get(table_, std::move(keys_[sent_]), options_,
                  std::bind_front(&MultiGet::receive, shared_from_this(), sent_));
  }

 private:
  void receive(size_t index, base::Result<model::GetReply> reply) {
    if (!done_) return;
    if (!reply && reply.error().code != Code::not_found)
      return std::exchange(done_, nullptr)(base::fail(std::move(reply).error()));
    if (reply) {
      bytes_ += reply->value.size();
      values_[index] = std::move(*reply);
    }
    if (const auto fits = check_get_many_bytes(bytes_, bytes_max_); !fits)
      return std::exchange(done_, nullptr)(base::fail(fits.error()));
    options_.bulk = options_.bulk || bytes_ >= kBulkGetBytes;
    received_++;
    send_more();
  }

  Client& client_;
  const std::string table_;
  std::vector<std::string> keys_;
  ReadOptions options_;
  const size_t bytes_max_;
  Done<Values> done_;  // null once it has been called
  Values values_;
  size_t sent_ = 0, received_ = 0, bytes_ = 0;
};

base::Result<Values> within_limit(Values values, size_t bytes_max) {
  size_t bytes = 0;
  for (const auto& value : values) bytes += value ? value->value.size() : 0;
  TRY(check_get_many_bytes(bytes, bytes_max));
  return values;
}

io::Task<Values> get_from_snapshots(Client& client, MapPtr map, const std::vector<std::string>& keys,
                                    const ReadDeadline& deadline, size_t bytes_max) {
  const model::Interval range{*std::ranges::min_element(keys), *std::ranges::max_element(keys) + '\0'};
  const auto take = [&](const auto& done) { HeldSnapshots::take(client, map, range, deadline, done); };
  for (;;) {
    CO_TRY_ASSIGN(const auto held, co_await io::await_result<HeldSnapshots::Ptr>(take));
    // A snapshot returns fewer values than keys only if they exceed the limit.
    auto values = co_await io::await_result<Values>([&](const auto& done) {
      std::make_shared<TableSnapshot>(client, held)->get(keys, bytes_max + 1, deadline.timeout(), done);
    });
    co_await io::wait([&](const io::Wake& released) { held->release(released); });
    if (values) co_return within_limit(std::move(*values), bytes_max);
    if (!deadline.allows_restart(values.error())) co_return values;
  }
}

io::Task<model::TxnReply> validate_gets(Client& client, const std::string& table, const std::vector<std::string>& keys,
                                        const Values& values, const ReadDeadline& deadline) {
  std::vector<model::TxnOp> checks;
  checks.reserve(keys.size());
  for (size_t i = 0; i < keys.size(); i++) {
    const auto& value = values[i];
    checks.push_back(check_of_read(table, keys[i],
                                   {.found = value.has_value(), .version = value ? value->version : model::Version{}}));
  }
  return check_in_pieces(std::move(checks), [&client, deadline](std::vector<model::TxnOp> piece) {
    return send_txn(client, std::move(piece), {.timeout = deadline.left() / 2, .fail_fast = true});
  });
}

// Gets keys from one instant. One read-only transaction does that for most reads. If it fails, usually because of its
// size, the keys are read one by one, which also reports errors as a get does, and validated as InstantPlan decides.
io::Task<Values> get_at_one_instant(Client& client, std::string table, std::vector<std::string> keys,
                                    ReadOptions options, size_t bytes_max) {
  const ReadDeadline deadline(client, options.timeout);
  const auto find_map = [&](const auto& done) { with_table_map(client, table, deadline, done); };
  CO_TRY_ASSIGN(auto map, co_await io::await_result<MapPtr>(find_map));
  if (reads_one_instant(*map, options.level)) {
    std::vector<model::TxnOp> gets;
    gets.reserve(keys.size());
    for (const auto& key : keys) gets.push_back({.table = table, .key = key});
    const TxnOptions at_once{.timeout = deadline.left(), .fail_fast = true};
    auto reply = co_await send_txn(client, std::move(gets), at_once);
    if (!reply && deadline.passed() && base::is_retryable(reply.error().code)) co_return base::fail(reply.error());
    if (reply && reply->values.size() == keys.size()) {
      Values values(keys.size());
      for (size_t i = 0; i < values.size(); i++)
        if (auto& got = reply->values[i]; got.found)
          values[i] = model::GetReply{std::move(got.value), got.version, {}, {}, got.expires_ms};
      co_return within_limit(std::move(values), bytes_max);
    }
  }
  InstantPlan plan;
  for (auto step = InstantPlan::Step::read; step == InstantPlan::Step::read;) {
    options.timeout = deadline.left();
    auto values = co_await io::await_result<Values>([&](const auto& done) {
      std::make_shared<MultiGet>(client, table, keys, options, bytes_max, done)->send_more();
    });
    if (auto other = map_with_other_replication(client, *map)) map = std::move(other);
    if (!values || !reads_one_instant(*map, options.level)) co_return values;
    step = plan.validated(validation_verdict(co_await validate_gets(client, table, keys, *values, deadline)));
    if (step == InstantPlan::Step::deliver) co_return values;
  }
  co_return co_await get_from_snapshots(client, map, keys, deadline, bytes_max);
}

// Reads the keys of a range page by page, and counts or deletes them.
class RangeWalk : public std::enable_shared_from_this<RangeWalk> {
 public:
  RangeWalk(Client& client, model::ScanRequest range, RangeOptions options, bool deletes, Done<uint64_t> done)
      : client_(client),
        range_(std::move(range)),
        options_(std::move(options)),
        deletes_(deletes),
        done_(std::move(done)) {
    range_.keys_only = true;
    range_.limit = deletes ? kKeysPerDelete : 0;
    if (!deletes) range_.count_except.emplace();
  }

  void read_page() {
    const auto done = std::bind_front(&RangeWalk::take_page, shared_from_this());
    deletes_ ? pages_.scan(range_, options_.timeout, done) : instant_.scan(range_, options_.timeout, done);
  }

 private:
  void take_page(base::Result<model::ScanReply> page) {
    if (!page) return fail(std::move(page).error());
    range_.cursor = std::move(page->cursor);
    const size_t count = page->records.size() + page->counted.value_or(0);
    if (!deletes_ || count == 0) return advance(count);
    std::vector<model::BatchOp> ops;
    ops.reserve(count);
    for (auto& record : page->records) ops.push_back({.op = model::Op::del, .key = std::move(record.key), .value = {}});
    client_.batch(range_.table, std::move(ops),
                  {.level = options_.write_level, .timeout = options_.timeout, .may_divide = true},
                  [self = shared_from_this(), count](base::Result<model::WriteReply> reply) {
                    reply ? self->advance(count) : self->fail(std::move(reply).error());
                  });
  }

  void advance(size_t count) {
    total_ += count;
    const bool wanted = !options_.progress || options_.progress(total_);
    if (range_.cursor.empty()) return done_(total_);
    wanted ? read_page() : fail({Code::unavailable, "the operation was cancelled"});
  }

  void fail(base::Error error) {
    if (deletes_ && total_ > 0)
      error.text += "; at least " + std::to_string(total_) + " records were deleted, run the command again";
    done_(base::fail(std::move(error)));
  }

  Client& client_;
  ReadAhead pages_{client_, {.memory = kCountReadAhead}};  // for deleting, which needs no instant
  InstantScan instant_{client_, {.memory = kCountReadAhead, .restarted = [this] { total_ = 0; }}};
  model::ScanRequest range_;
  const RangeOptions options_;
  const bool deletes_;
  Done<uint64_t> done_;
  uint64_t total_ = 0;
};

// Asks one partition server after another, because any of them may be down or starting.
class TableSearch : public std::enable_shared_from_this<TableSearch> {
 public:
  TableSearch(Client& client, base::Duration timeout, Done<std::vector<model::ListedTable>> done)
      : client_(client), deadline_(client.loop().now() + timeout), done_(std::move(done)) {}

  void start_round() {
    client_.servers().refresh([self = shared_from_this()] {
      const auto* denial = self->client_.servers().denial();
      denial ? self->done_(base::fail(*denial)) : self->ask_servers();
    });
  }

 private:
  static constexpr base::Duration kPerServer = std::chrono::seconds(1), kPause = std::chrono::milliseconds(100);

  void ask_servers() {
    if (cancellation_.cancelled()) return done_(base::fail(Cancellation::error()));
    auto& connections = client_.connections();
    const auto servers = connections.partition_servers();
    Hedge hedge{.servers = servers.size(), .deadline = deadline_};
    hedge.ask = [this, servers](size_t i, base::Duration time_left, Hedge::Done done) {
      client_.call(servers[i], kRpc.tables, {}, std::min(time_left, kPerServer), std::move(done));
    };
    hedge.settles = [this](size_t, const Hedge::Reply& reply) { return receive(reply); };
    hedge.exhausted = std::bind_front(&TableSearch::end_round, shared_from_this());
    run_hedged(connections.timers(), std::move(hedge));
  }

  void end_round() {
    if (last_.code != Code::unavailable || deadline_ - client_.loop().now() <= kPause) return done_(base::fail(last_));
    client_.after(kPause, std::bind_front(&TableSearch::start_round, shared_from_this()));
  }

  bool receive(const Hedge::Reply& bytes) {
    const auto reply = bytes ? wire::decode<model::TablesReply>(*bytes) : base::fail(bytes.error());
    if (reply || reply.error().code == Code::denied) {
      done_(reply.transform([](const model::TablesReply& listed) { return listed.tables; }));
      return true;
    }
    last_ = reply.error();
    if (last_.code == Code::outcome_unknown) last_.code = Code::unavailable;  // the request changes nothing
    return false;
  }

  Client& client_;
  const base::Instant deadline_;
  Done<std::vector<model::ListedTable>> done_;
  const Cancellation cancellation_ = Cancellation::current();
  base::Error last_{Code::unavailable, "no partition server is reachable"};
};

}  // namespace

void get_many(Client& client, const std::string& table, std::vector<std::string> keys, const ReadOptions& options,
              Done<Values> done, size_t bytes_max) {
  if (keys.size() > kGetManyKeysMax)
    return client.loop().defer([count = keys.size(), done = std::move(done)] {
      done(base::fail(Code::too_large, "the request has " + std::to_string(count) + " keys; the limit is " +
                                           std::to_string(kGetManyKeysMax)));
    });
  if (keys.empty()) return client.loop().defer([done = std::move(done)] { done(Values{}); });
  if (keys.size() == 1)
    return std::make_shared<MultiGet>(client, table, std::move(keys), options, bytes_max, std::move(done))->send_more();
  io::spawn(get_at_one_instant(client, table, std::move(keys), options, bytes_max), std::move(done));
}

model::ScanRequest prefix_range(const std::string& table, const std::string& prefix) {
  model::ScanRequest range;
  range.table = table;
  range.begin = prefix;
  range.end = model::prefix_keys(prefix).end;
  return range;
}

void count_range(Client& client, model::ScanRequest range, RangeOptions options, Done<uint64_t> done) {
  const auto table = range.table;
  client.with_map(
      table, {},
      [&client, range = std::move(range), options = std::move(options),
       done = std::move(done)](const base::Result<MapPtr>& map) mutable {
        // Without a map, the scan retries the lookup or reports the error.
        if (range.level == model::Level::unspecified)
          range.level = map ? model::default_read_level(**map, model::Level::majority) : model::Level::majority;
        std::make_shared<RangeWalk>(client, std::move(range), std::move(options), false, std::move(done))->read_page();
      });
}

base::Status check_bounded(const model::ScanRequest& range) {
  if (!range.begin.empty() || !range.end.empty() || range.box) return base::ok();
  return base::fail(
      Code::invalid,
      "a range delete needs a prefix or a bound that is not empty; to delete all records, drop the table");
}

void remove_range(Client& client, model::ScanRequest range, RangeOptions options, Done<uint64_t> done) {
  if (const auto bounded = check_bounded(range); !bounded)
    return client.loop().defer([bounded, done = std::move(done)] { done(base::fail(bounded.error())); });
  if (range.level == model::Level::unspecified) range.level = model::Level::majority;  // a weaker one could miss keys
  const bool deletes = !options.dry_run;
  // The servers would refuse only some of the batches.
  if (const auto map = client.map_in_hand(range.table);
      deletes && client.connections().guards_redis_values() && map && model::is_redis_table(*map) &&
      !model::redis_internal_keys().intersect({range.begin, range.end}).empty())
    return client.loop().defer([done = std::move(done)] {
      done(base::fail(Code::invalid,
                      "the range includes records that are reserved for respgate; delete Redis keys instead, and a "
                      "gateway frees their pages"));
    });
  std::make_shared<RangeWalk>(client, std::move(range), std::move(options), deletes, std::move(done))->read_page();
}

void list_tables(Client& client, base::Duration timeout, Done<std::vector<model::ListedTable>> done) {
  std::make_shared<TableSearch>(client, timeout.count() > 0 ? timeout : client.default_timeout(), std::move(done))
      ->start_round();
}

}  // namespace cantle::client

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
#include "lib/common/io/task.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/map/redis_guard.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/prefix.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

using base::Code;

namespace {

constexpr size_t kGetsInFlight = 64, kLargeGetsInFlight = 8;
constexpr size_t kBulkGetBytes = size_t{256} << 10, kLargeGetValueBytes = size_t{32} << 10;
constexpr uint32_t kKeysPerDelete = 1000;
constexpr size_t kCountReadAhead = size_t{8} << 20;

base::Status check_get_many_bytes(size_t bytes, size_t bytes_max) {
  if (bytes <= bytes_max) return base::ok();
  return base::fail(Code::too_large,
                    "the values exceed the limit of " + std::to_string(bytes_max) + " bytes; request fewer keys");
}

// Gets keys in order, each by itself and several at a time. It ends when no request is in flight, or at the first
// error.
class MultiGet : public std::enable_shared_from_this<MultiGet> {
 public:
  struct Received {
    size_t replies = 0, bytes = 0, largest = 0;  // the last two are sizes of values
  };
  struct Pace {
    size_t in_flight;  // the limit; 0 sends no more
    bool bulk;
  };
  using Policy = std::function<base::Result<Pace>(const Received&)>;

  MultiGet(GetOne get, std::vector<std::string> keys, Policy policy, Done<Values> done)
      : get_(std::move(get)), keys_(std::move(keys)), policy_(std::move(policy)), done_(std::move(done)) {}

  void send_more() {
    const auto pace = policy_(received_);
    if (!pace) return finish(base::fail(pace.error()));
    while (values_.size() < keys_.size() && values_.size() - received_.replies < pace->in_flight) {
      const size_t index = values_.size();
      values_.emplace_back();
      get_(keys_[index], pace->bulk, std::bind_front(&MultiGet::receive, shared_from_this(), index));
    }
    if (received_.replies == values_.size()) finish(std::move(values_));
  }

 private:
  void receive(size_t index, base::Result<model::GetReply> reply) {
    if (!done_) return;
    if (!reply && reply.error().code != Code::not_found) return finish(base::fail(std::move(reply).error()));
    if (reply) {
      received_.bytes += reply->value.size();
      received_.largest = std::max(received_.largest, reply->value.size());
      values_[index] = std::move(*reply);
    }
    received_.replies++;
    send_more();
  }
  void finish(base::Result<Values> result) { std::exchange(done_, nullptr)(std::move(result)); }

  const GetOne get_;
  const std::vector<std::string> keys_;
  const Policy policy_;
  Done<Values> done_;  // null once it has been called
  Values values_;      // one for each request sent
  Received received_;
};

void get_each_key(Client& client, const std::string& table, std::vector<std::string> keys, const ReadOptions& options,
                  size_t bytes_max, Done<Values> done) {
  const auto get = [&client, table, options](const std::string& key, bool bulk, Done<model::GetReply> then) {
    client.get(table, key, {options.level, options.timeout, options.bulk || bulk}, std::move(then));
  };
  const auto policy = [bytes_max](const MultiGet::Received& received) -> base::Result<MultiGet::Pace> {
    TRY(check_get_many_bytes(received.bytes, bytes_max));
    return MultiGet::Pace{kGetsInFlight, received.bytes >= kBulkGetBytes};
  };
  std::make_shared<MultiGet>(get, std::move(keys), policy, std::move(done))->send_more();
}

base::Result<Values> within_limit(Values values, size_t bytes_max) {
  size_t bytes = 0;
  for (const auto& value : values) bytes += value ? value->value.size() : 0;
  TRY(check_get_many_bytes(bytes, bytes_max));
  return values;
}

io::Task<Values> get_from_snapshots(Client& client, MapPtr map, const std::vector<std::string>& keys,
                                    const ReadDeadline& deadline, size_t bytes_max) {
  const model::Interval range{*std::ranges::min_element(keys), *std::ranges::max_element(keys) + '\0'};
  for (;;) {
    CO_TRY_ASSIGN(const auto held, co_await HeldSnapshots::take(client, map, range, deadline));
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
  CO_TRY_ASSIGN(auto map, co_await table_map(client, table, deadline));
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
    auto values = co_await io::await_result<Values>(
        [&](const auto& done) { get_each_key(client, table, keys, options, bytes_max, done); });
    if (auto other = map_with_other_replication(client, *map)) map = std::move(other);
    if (!values || !reads_one_instant(*map, options.level)) co_return values;
    step = plan.validated(validation_verdict(co_await validate_gets(client, table, keys, *values, deadline)));
    if (step == InstantPlan::Step::deliver) co_return values;
  }
  co_return co_await get_from_snapshots(client, map, keys, deadline, bytes_max);
}

// Reads the keys of a range page by page, and counts or deletes them.
io::Task<uint64_t> walk_range(Client& client, model::ScanRequest range, RangeOptions options, bool deletes) {
  range.keys_only = true;
  range.limit = deletes ? kKeysPerDelete : 0;
  if (!deletes) range.count_except.emplace();
  uint64_t total = 0;
  ReadAhead pages(client, {.memory = kCountReadAhead});  // for deleting, which needs no instant
  InstantScan instant(client, {.memory = kCountReadAhead, .restarted = [&total] { total = 0; }});
  const auto stop = [&](base::Error error) {
    if (deletes && total > 0)
      error.text += "; at least " + std::to_string(total) + " records were deleted, run the command again";
    return base::fail(std::move(error));
  };
  for (;;) {
    auto page = co_await io::await_result<model::ScanReply>([&](const auto& done) {
      deletes ? pages.scan(range, options.timeout, done) : instant.scan(range, options.timeout, done);
    });
    if (!page) co_return stop(page.error());
    range.cursor = std::move(page->cursor);
    const size_t count = page->records.size() + page->counted.value_or(0);
    if (deletes && count != 0) {
      std::vector<model::BatchOp> ops;
      ops.reserve(count);
      for (auto& record : page->records)
        ops.push_back({.op = model::Op::del, .key = std::move(record.key), .value = {}});
      const WriteOptions write{.level = options.write_level, .timeout = options.timeout, .may_divide = true};
      const auto deleted = co_await io::await_result<model::WriteReply>(
          [&](const auto& done) { client.batch(range.table, std::move(ops), write, done); });
      if (!deleted) co_return stop(deleted.error());
    }
    total += count;
    const bool wanted = !options.progress || options.progress(total);
    if (range.cursor.empty()) co_return total;
    if (!wanted) co_return stop({Code::unavailable, "the operation was cancelled"});
  }
}

// Asks one partition server after another, because any of them may be down or starting.
io::Task<std::vector<model::ListedTable>> search_tables(Client& client, base::Instant deadline) {
  static constexpr base::Duration kPerServer = std::chrono::seconds(1), kPause = std::chrono::milliseconds(100);
  const auto cancellation = Cancellation::current();  // refresh() does not restore the scope
  base::Result<model::TablesReply> reply = base::fail(Code::unavailable, "no partition server is reachable");
  for (;;) {
    co_await io::wait([&client](const io::Wake& wake) { client.servers().refresh(wake); });
    if (const auto* denial = client.servers().denial()) co_return base::fail(*denial);
    if (cancellation.cancelled()) co_return base::fail(Cancellation::error());
    const auto servers = client.connections().partition_servers();
    Hedge hedge{.servers = servers.size(), .deadline = deadline};
    hedge.ask = [&](size_t i, base::Duration time_left, Hedge::Done done) {
      client.call(servers[i], kRpc.tables, {}, std::min(time_left, kPerServer), std::move(done));
    };
    hedge.settles = [&reply](size_t, const Hedge::Reply& bytes) {
      reply = bytes.and_then(wire::decode<model::TablesReply>);
      return reply || reply.error().code == Code::denied;
    };
    (void)co_await ask_hedged(client.connections().timers(), std::move(hedge));
    if (reply) co_return std::move(reply->tables);
    auto& error = reply.error();
    if (error.code == Code::outcome_unknown) error.code = Code::unavailable;  // the request changes nothing
    if (error.code != Code::unavailable || deadline - client.loop().now() <= kPause) co_return base::fail(error);
    co_await io::sleep(client, kPause);
  }
}

}  // namespace

void get_many(Client& client, const std::string& table, std::vector<std::string> keys, const ReadOptions& options,
              Done<Values> done, size_t bytes_max) {
  if (keys.size() > kGetManyKeysMax)
    return client.loop().defer([count = keys.size(), done = std::move(done)] {
      done(base::fail(Code::too_large, "the request has " + std::to_string(count) + " keys; the limit is " +
                                           std::to_string(kGetManyKeysMax)));
    });
  if (keys.empty()) return client.loop().defer([done = std::move(done)] { done(Values{}); });
  if (keys.size() == 1) return get_each_key(client, table, std::move(keys), options, bytes_max, std::move(done));
  io::spawn(get_at_one_instant(client, table, std::move(keys), options, bytes_max), std::move(done));
}

void get_leading(GetOne get, std::vector<std::string> keys, size_t bytes_max, Done<Values> done) {
  // Few requests are in flight unless the values have proved small, because each can return 1 MiB.
  const auto policy = [bytes_max](const MultiGet::Received& received) {
    const bool large = received.largest >= kLargeGetValueBytes;
    const size_t in_flight = large || received.replies < kLargeGetsInFlight ? kLargeGetsInFlight : kGetsInFlight;
    return MultiGet::Pace{received.bytes < bytes_max ? in_flight : 0, large};
  };
  std::make_shared<MultiGet>(std::move(get), std::move(keys), policy, std::move(done))->send_more();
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
  client.with_map(table, {},
                  [&client, range = std::move(range), options = std::move(options),
                   done = std::move(done)](const base::Result<MapPtr>& map) mutable {
                    // Without a map, the scan retries the lookup or reports the error.
                    if (range.level == model::Level::unspecified)
                      range.level =
                          map ? model::default_read_level(**map, model::Level::majority) : model::Level::majority;
                    io::spawn(walk_range(client, std::move(range), std::move(options), false), std::move(done));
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
  io::spawn(walk_range(client, std::move(range), std::move(options), deletes), std::move(done));
}

void list_tables(Client& client, base::Duration timeout, Done<std::vector<model::ListedTable>> done) {
  if (timeout.count() <= 0) timeout = client.default_timeout();
  io::spawn(search_tables(client, client.loop().now() + timeout), std::move(done));
}

}  // namespace cantle::client

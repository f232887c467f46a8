#include "lib/client/bulk.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "lib/client/endpoints/endpoints.h"
#include "lib/client/scan/read_ahead.h"
#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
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

class MultiGet : public std::enable_shared_from_this<MultiGet> {
 public:
  MultiGet(Client& client, std::string table, std::vector<std::string> keys, ReadOptions options, Done<Values> done)
      : client_(client),
        table_(std::move(table)),
        keys_(std::move(keys)),
        options_(options),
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
    if (bytes_ > kGetManyBytesMax)
      return std::exchange(done_, nullptr)(base::fail(
          Code::too_large,
          "the values exceed the limit of " + std::to_string(kGetManyBytesMax) + " bytes; request fewer keys"));
    options_.bulk = options_.bulk || bytes_ >= kBulkGetBytes;
    received_++;
    send_more();
  }

  Client& client_;
  const std::string table_;
  std::vector<std::string> keys_;
  ReadOptions options_;
  Done<Values> done_;  // null once it has been called
  Values values_;
  size_t sent_ = 0, received_ = 0, bytes_ = 0;
};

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
  }

  void read_page() {
    pages_.scan(range_, options_.timeout, std::bind_front(&RangeWalk::take_page, shared_from_this()));
  }

 private:
  void take_page(base::Result<model::ScanReply> page) {
    if (!page) return fail(std::move(page).error());
    range_.cursor = std::move(page->cursor);
    const size_t count = page->records.size();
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
  ReadAhead pages_{client_, {.memory = kCountReadAhead}};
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
    const auto ask_all = [self = shared_from_this()] { self->ask_servers(); };
    auto* endpoints = dynamic_cast<Endpoints*>(&client_.servers());
    if (endpoints == nullptr) return client_.servers().refresh(ask_all);
    // refresh() would hide that the endpoints refuse the caller's credentials.
    endpoints->discover([self = shared_from_this(), ask_all](const base::Status& found) {
      if (!found && found.error().code == Code::denied) return self->done_(base::fail(found.error()));
      ask_all();
    });
  }

 private:
  static constexpr base::Duration kPerServer = std::chrono::seconds(1), kPause = std::chrono::milliseconds(100);

  void ask_servers() {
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
      done_(reply.map([](const model::TablesReply& listed) { return listed.tables; }));
      return true;
    }
    last_ = reply.error();
    if (last_.code == Code::outcome_unknown) last_.code = Code::unavailable;  // the request changes nothing
    return false;
  }

  Client& client_;
  const base::Instant deadline_;
  Done<std::vector<model::ListedTable>> done_;
  base::Error last_{Code::unavailable, "no partition server is reachable"};
};

}  // namespace

void get_many(Client& client, const std::string& table, std::vector<std::string> keys, const ReadOptions& options,
              Done<Values> done) {
  if (keys.size() > kGetManyKeysMax)
    return client.loop().defer([count = keys.size(), done = std::move(done)] {
      done(base::fail(Code::too_large, "the request has " + std::to_string(count) + " keys; the limit is " +
                                           std::to_string(kGetManyKeysMax)));
    });
  if (keys.empty()) return client.loop().defer([done = std::move(done)] { done(Values{}); });
  std::make_shared<MultiGet>(client, table, std::move(keys), options, std::move(done))->send_more();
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

void remove_range(Client& client, model::ScanRequest range, RangeOptions options, Done<uint64_t> done) {
  if (range.begin.empty() && range.end.empty() && !range.box)
    return client.loop().defer([done = std::move(done)] {
      done(base::fail(Code::invalid, "the prefix is empty; to delete all records, drop the table"));
    });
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

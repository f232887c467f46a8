#include "lib/api/session.h"

#include <algorithm>

#include "lib/api/convert.h"
#include "lib/api/table_admin.h"
#include "lib/client/bulk.h"
#include "lib/client/cancellation.h"
#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/client/scan/pages.h"
#include "lib/client/scanned_table.h"
#include "lib/client/transport/connections.h"
#include "lib/client/txn/execute.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/space/point.h"

namespace cantle::api {
namespace {

constexpr base::Duration kRetryPause = std::chrono::milliseconds(100);
constexpr Duration kTableChangeTimeout = std::chrono::seconds(30);

base::Result<std::string> wire_key(const model::Metadata& map, const Key& key) {
  return model::join_point_key(model::dimensions(map.keyspace), key.point, key.name);
}

template <class T, class Convert>
auto converting(Callback<T> done, Convert convert) {
  return [done = std::move(done), convert = std::move(convert)](auto reply) {
    if (!reply) return done(to_public(reply.error()));
    done(convert(std::move(*reply)));
  };
}

std::monostate no_value(base::Nothing) { return {}; }
Version version_of(const model::WriteReply& reply) { return to_string(reply.version); }
int64_t number_of(const model::WriteReply& reply) { return reply.result.value_or(0); }

}  // namespace

struct Session::Pending {
  std::string table;
  base::Instant deadline;
  Failed failed;
  Send send;

  base::Status try_send(const model::Metadata& map, base::Instant now) const {
    if (now >= deadline) return base::fail(base::Code::unavailable, "timed out waiting for the partition map");
    return send(map, deadline - now);
  }
};

Session::Session(io::Loop& loop, std::vector<io::Address> addresses, const ClientOptions& options)
    : loop_(loop),
      timeout_(options.timeout),
      identity_{.token = options.token, .role = "client"},
      endpoints_(loop, std::move(addresses), identity_),
      client_(loop, endpoints_, endpoints_, {.identity = identity_, .retry = {}}) {
  client_.connections().guard_redis_values();
}

void Session::connect(Callback<std::monostate> done) {
  endpoints_.connect(to_internal(timeout_), converting(std::move(done), no_value));
}

void Session::with_map(const std::string& table, std::optional<Duration> timeout, Failed failed, Send send) {
  const auto deadline = loop_.now() + to_internal(timeout.value_or(timeout_));
  find_map(std::make_shared<Pending>(Pending{table, deadline, std::move(failed), std::move(send)}));
}

void Session::find_map(const std::shared_ptr<Pending>& pending) {
  client_.with_map(pending->table, {}, [this, pending](const base::Result<client::MapPtr>& map) {
    if (client::Cancellation::current().cancelled()) return pending->failed(to_public(client::Cancellation::error()));
    // Narrower than base::is_retryable(): the endpoints report as unavailable every failure that is not a refusal.
    if (!map && map.error().code == base::Code::unavailable && loop_.now() + kRetryPause < pending->deadline)
      return client_.after(kRetryPause, [this, pending] { find_map(pending); });
    if (!map) return pending->failed(to_public(map.error()));
    const auto sent = pending->try_send(**map, loop_.now());
    if (sent) return;
    // The table may have been recreated with another keyspace since its map was cached.
    client_.refresh_in_background(pending->table);
    endpoints_.fetch(pending->table, nullptr, {}, std::min(client::kMapTimeout, pending->deadline - loop_.now()),
                     client::Cancellation::carry([this, pending, sent](const base::Result<client::MapPtr>& fresh) {
                       const auto again = fresh ? pending->try_send(**fresh, loop_.now()) : sent;
                       if (!again) pending->failed(to_public(again.error()));
                     }));
  });
}

void Session::get(const std::string& table, Key key, const ReadOptions& options, const Callback<Record>& done) {
  with_map(table, options.timeout, done,
           [=, this, key = std::move(key)](const model::Metadata& map, base::Duration left) -> base::Status {
             TRY_ASSIGN(auto joined, wire_key(map, key));
             client_.get(table, std::move(joined), {to_internal(options.level), left},
                         converting(done, [key](model::GetReply reply) {
                           return make_record(key, std::move(reply.value), reply.version, reply.expires_ms.value_or(0));
                         }));
             return base::ok();
           });
}

void Session::read_page(const std::string& table, const ScanOptions& options, const Callback<Page>& done,
                        ReadPage read) {
  auto send = [=, this, read = std::move(read)](const model::Metadata& map, base::Duration left) -> base::Status {
    TRY_ASSIGN(auto request, make_scan(table, options, map));
    const auto convert = [this, table, first = options.cursor.empty(), uuid = map.table,
                          keyspace = map.keyspace](model::ScanReply reply) -> Result<Page> {
      const auto same = client::check_scanned_table(client_, table, uuid, keyspace, first);
      if (!same) return to_public(same.error());
      return make_page(std::move(reply), model::dimensions(keyspace));
    };
    auto shared = client_.map_in_hand(table);
    if (shared.get() != &map) shared = std::make_shared<const model::Metadata>(map);
    read(shared, std::move(request), left, converting(done, convert));
    return base::ok();
  };
  with_map(table, options.timeout, done, std::move(send));
}

void Session::scan(const std::string& table, const ScanOptions& options, const Callback<Page>& done) {
  const auto track = [this, table, from = options.cursor, done](Result<Page> result) {
    if (result || result.error().code == ErrorCode::expired) scans_.advance(table, from, result ? result->cursor : "");
    done(std::move(result));
  };
  read_page(table, options, track, std::bind_front(client::scan_bound_page, std::ref(client_)));
}

void Session::page(const std::string& table, const ScanOptions& options, const Callback<Page>& done) {
  read_page(table, options, done,
            [this, size = options.limit](const client::MapPtr& map, model::ScanRequest request, base::Duration left,
                                         const client::Done<model::ScanReply>& read) {
              request.limit = size;  // make_scan() would shorten a page that is too large, instead of refusing it
              client::read_token_page(client_, map, std::move(request), left, read);
            });
}

void Session::end_scan(const std::string& table, const std::string& cursor, const Callback<std::monostate>& done) {
  scans_.release(table, cursor, [done] { done(std::monostate()); });
}

void Session::release_all(std::function<void()> done) {
  locks_.release_all([this, done = std::move(done)] { scans_.release_all(done); });
}

void Session::get_many(const std::string& table, std::vector<Key> keys, const ReadOptions& options,
                       const Callback<Records>& done) {
  auto send = [=, this, keys = std::move(keys)](const model::Metadata& map, base::Duration left) -> base::Status {
    std::vector<std::string> joined(keys.size());
    for (size_t i = 0; i < keys.size(); ++i) {
      TRY_ASSIGN(joined[i], wire_key(map, keys[i]));
    }
    const auto convert = [keys](client::Values values) {
      Records records(values.size());
      for (size_t i = 0; i < values.size(); ++i)
        if (auto& found = values[i])
          records[i] = make_record(keys[i], std::move(found->value), found->version, found->expires_ms.value_or(0));
      return records;
    };
    client::get_many(client_, table, std::move(joined), {to_internal(options.level), left}, converting(done, convert));
    return base::ok();
  };
  with_map(table, options.timeout, done, std::move(send));
}

void Session::count(const std::string& table, const ScanOptions& options, const Callback<uint64_t>& done) {
  if (options.limit != 0) return done(Error{ErrorCode::invalid, "count does not accept the option limit"});
  with_map(table, options.timeout, done, [=, this](const model::Metadata& map, base::Duration left) -> base::Status {
    TRY_ASSIGN(auto range, make_scan(table, options, map));
    TRY_ASSIGN(range.cursor, client::import_cursor(range, options.cursor));
    client::count_range(client_, std::move(range), {.timeout = left}, converting(done, std::identity()));
    return base::ok();
  });
}

void Session::remove_range(const std::string& table, const KeyRange& keys, const RemovePrefixOptions& options,
                           const Callback<uint64_t>& done) {
  if (const auto bounded = keys_to_delete(table, keys); !bounded) return done(to_public(bounded.error()));
  with_map(table, options.timeout, done, [=, this](const model::Metadata& map, base::Duration left) -> base::Status {
    const ScanOptions scan{keys.prefix, keys.begin, keys.end, keys.box};
    TRY_ASSIGN(auto range, make_scan(table, scan, map));
    range.level = model::Level::majority;
    client::remove_range(client_, std::move(range),
                         {.timeout = left, .dry_run = options.dry_run, .write_level = to_internal(options.level)},
                         converting(done, std::identity()));
    return base::ok();
  });
}

void Session::tables(std::optional<Duration> timeout, const Callback<std::vector<Table>>& done) {
  const auto convert = [](const std::vector<model::ListedTable>& listed) {
    std::vector<Table> result;
    result.reserve(listed.size());
    for (const auto& t : listed)
      result.push_back({t.name, t.replication, t.keyspace, t.partitions, Duration(t.ttl_ms)});
    return result;
  };
  client::list_tables(client_, to_internal(timeout.value_or(timeout_)), converting(done, convert));
}

void Session::create_table(const std::string& name, const TableOptions& options, const Callback<std::monostate>& done) {
  const auto limit = to_internal(options.timeout.value_or(std::max(timeout_, kTableChangeTimeout)));
  auto task = api::create_table(
      client_, {name, options.keyspace, options.replication, options.replicas, options.buckets, options.options},
      limit);
  io::spawn(std::move(task), converting(done, no_value));
}

void Session::drop_table(const std::string& name, std::optional<Duration> timeout,
                         const Callback<std::monostate>& done) {
  const auto limit = to_internal(timeout.value_or(std::max(timeout_, kTableChangeTimeout)));
  io::spawn(api::drop_table(client_, name, limit), converting(done, no_value));
}

void Session::write_batch(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
                          Failed failed, const client::Done<model::WriteReply>& done) {
  auto send = [=, this, writes = std::move(writes)](const model::Metadata& map,
                                                    base::Duration left) mutable -> base::Status {
    TRY_ASSIGN(const auto ttl_ms, to_ttl_ms(options.ttl));
    std::vector<model::BatchOp> ops(writes.size());
    for (size_t i = 0; i < ops.size(); ++i) {
      TRY_ASSIGN(ops[i].key, wire_key(map, writes[i].key));
    }
    for (size_t i = 0; i < ops.size(); ++i) {
      ops[i].op = writes[i].value ? model::Op::put : model::Op::del;
      ops[i].value = std::move(writes[i].value).value_or("");
    }
    client_.batch(table, std::move(ops),
                  {.level = to_internal(options.level),
                   .timeout = left,
                   .ttl_ms = ttl_ms,
                   .dimensions = model::dimensions(map.keyspace)},
                  done);
    return base::ok();
  };
  with_map(table, options.timeout, std::move(failed), std::move(send));
}

void Session::batch(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
                    const Callback<Version>& done) {
  write_batch(table, std::move(writes), options, done, converting(done, version_of));
}

void Session::batch_versions(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
                             const Callback<std::vector<Version>>& done) {
  write_batch(table, std::move(writes), options, done, converting(done, [](const model::WriteReply& reply) {
                std::vector<Version> versions;
                if (reply.versions)
                  for (const auto& version : *reply.versions) versions.push_back(to_string(version));
                return versions;
              }));
}

void Session::update(const std::string& table, Key key, const UpdateOptions& options, Failed failed, SendUpdate send) {
  with_map(table, options.timeout, std::move(failed),
           [ttl = options.ttl, key = std::move(key), send = std::move(send)](const model::Metadata& map,
                                                                             base::Duration left) -> base::Status {
             TRY_ASSIGN(const auto ttl_ms, to_ttl_ms(ttl));
             TRY_ASSIGN(auto joined, wire_key(map, key));
             return send(std::move(joined),
                         {.timeout = left, .ttl_ms = ttl_ms, .dimensions = model::dimensions(map.keyspace)});
           });
}

void Session::cas(const std::string& table, Write write, Expect expect, const UpdateOptions& options,
                  const Callback<Version>& done) {
  update(table, std::move(write.key), options, done,
         [=, this, value = std::move(write.value), expect = std::move(expect)](
             std::string joined, const client::UpdateOptions& how) -> base::Status {
           TRY_ASSIGN(auto condition, to_internal(expect));
           client_.cas(table, std::move(joined), std::move(condition), value, how, converting(done, version_of));
           return base::ok();
         });
}

void Session::put_keep_ttl(const std::string& table, Key key, std::string value, std::optional<Expect> expect,
                           const UpdateOptions& options, const Callback<Written>& done) {
  update(table, std::move(key), options, done,
         [=, this, value = std::move(value), expect = std::move(expect)](std::string joined,
                                                                         client::UpdateOptions how) -> base::Status {
           TRY_ASSIGN(auto condition, expect ? to_internal(*expect) : model::Expect{});
           how.keep_ttl = true;
           client_.cas(table, std::move(joined), std::move(condition), value, how, converting(done, make_written));
           return base::ok();
         });
}

void Session::touch(const std::string& table, Key key, const UpdateOptions& options, const Callback<Written>& done) {
  update(table, std::move(key), options, done, [=, this](std::string joined, const client::UpdateOptions& how) {
    client_.touch(table, std::move(joined), {}, how, [done](const base::Result<model::WriteReply>& reply) {
      if (reply) return done(make_written(*reply));
      const bool missing = reply.error().code == base::Code::condition_failed;
      done(to_public(missing ? base::Error(base::Code::not_found, "the key does not exist") : reply.error()));
    });
    return base::ok();
  });
}

void Session::remove_existing(const std::string& table, Key key, std::optional<Duration> timeout,
                              const Callback<bool>& done) {
  update(table, std::move(key), {.timeout = timeout}, done,
         [=, this](std::string joined, const client::UpdateOptions& how) {
           client_.remove_existing(table, std::move(joined), how,
                                   converting(done, [](const client::Removed& removed) { return removed.existed; }));
           return base::ok();
         });
}

void Session::append(const std::string& table, Key key, std::string bytes, const UpdateOptions& options,
                     const Callback<int64_t>& done) {
  update(table, std::move(key), options, done,
         [=, this, bytes = std::move(bytes)](std::string joined, const client::UpdateOptions& how) {
           client_.append(table, std::move(joined), bytes, how, converting(done, number_of));
           return base::ok();
         });
}

void Session::increment_counter(const std::string& table, Key key, int64_t by, const UpdateOptions& options,
                                const Callback<Counter>& done) {
  update(table, std::move(key), options, done, [=, this](std::string joined, const client::UpdateOptions& how) {
    client_.incr(table, std::move(joined), by, how, converting(done, [](const model::WriteReply& reply) {
                   return Counter{make_written(reply), number_of(reply)};
                 }));
    return base::ok();
  });
}

void Session::increment(const std::string& table, Key key, int64_t by, const UpdateOptions& options,
                        const Callback<int64_t>& done) {
  increment_counter(table, std::move(key), by, options, [done](const Result<Counter>& counter) {
    done(counter ? Result<int64_t>(counter->value) : counter.error());
  });
}

void Session::txn(std::vector<TxnOp> ops, const TxnOptions& options, const Callback<TxnResult>& done) {
  // A TxnResult cannot say that the values were lost with the first response.
  if (std::ranges::any_of(ops, is_txn_read) && std::ranges::any_of(ops, is_txn_write))
    return done(Error{ErrorCode::invalid, "txn() cannot have both gets and writes; use execute()"});
  execute({std::move(ops)}, options, [done](Result<TxnResponse> response) {
    if (!response) return done(response.error());
    TxnResult& result = response.value();
    done(std::move(result));
  });
}

void Session::execute(const TxnRequest& request, const TxnOptions& options, const Callback<TxnResponse>& done) {
  auto built = make_txn_request(request);
  if (!built) return done(to_public(built.error()));
  if (built->items == 0) return done(TxnResponse{{.committed = true}});
  const auto sent = std::make_shared<client::TxnBuilder>(std::move(*built));
  client::execute_shared_txn(
      client_, sent,
      {.timeout = to_internal(options.timeout.value_or(timeout_)), .timeout_is_default = !options.timeout},
      converting(done, [sent](client::TxnOutcome outcome) { return make_txn_response(*sent, std::move(outcome)); }));
}

void Session::default_ttl_ms(const std::string& table, Duration timeout, const Callback<uint64_t>& done) {
  with_map(table, timeout, done, [done](const model::Metadata& map, base::Duration) {
    done(model::default_ttl_ms(map));
    return base::ok();
  });
}

void Session::lock(const std::shared_ptr<const std::atomic<bool>>& cancelled, uint64_t id, const std::string& table,
                   Key key, const LockOptions& options, LockKind kind, const Callback<Grant>& done) {
  auto send = [=, this, key = std::move(key)](const model::Metadata& map, base::Duration) -> base::Status {
    if (cancelled && *cancelled) return base::fail(base::Code::cancelled, "the lock was released");
    TRY_ASSIGN(auto joined, wire_key(map, key));
    client::LockOptions settings{.ttl = to_internal(options.ttl),
                                 .timeout = to_internal(options.timeout.value_or(timeout_)),
                                 .owner = options.owner,
                                 .election = kind == LockKind::election};
    if (options.wait) settings.wait = *options.wait > Duration::zero() ? to_internal(*options.wait) : base::Duration();
    locks_.acquire(id, table, std::move(joined), settings, options.on_lost, done);
    return base::ok();
  };
  with_map(table, options.timeout, done, std::move(send));
}

void Session::open_watch(uint64_t id, std::string table, const WatchOptions& options) {
  watches_.try_emplace(id, client_, std::move(table), options);
}

}  // namespace cantle::api

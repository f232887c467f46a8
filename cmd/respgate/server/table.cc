#include "cmd/respgate/server/table.h"

#include <algorithm>
#include <tuple>

#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/gateway/table_rights.h"

namespace cantle::respgate {

using base::Code;

namespace {

constexpr base::Duration kMapRetryDelay = std::chrono::milliseconds(100);

std::unexpected<base::Error> needs_new_table(const std::string& name, const char* problem) {
  return base::fail(Code::invalid,
                    "table " + name + " " + problem + "; create it with zkctl table create " + name + " --redis");
}

io::Task<client::MapPtr> map_of(const Table& table, decltype(model::Metadata::txnseq) at_least) {
  co_return co_await io::await_result<client::MapPtr>(
      [&](const auto& done) { table.client().with_map(table.name(), at_least, done); });
}

// The copy of the table keeps the session open.
io::Task<> verify_table(Table table, gateway::Session& session) {
  auto& client = table.client();
  const auto deadline = client.loop().now() + table.timeout();
  // The table may have been converted since. If fetching its map fails, the cached map stays.
  if (const auto cached = client.map_in_hand(table.name()); cached && !check_redis_table(*cached)) {
    const auto latest = co_await io::await_result<client::MapPtr>(
        [&](const auto& done) { client.maps().fetch(table.name(), nullptr, {}, client::kMapTimeout, done); });
    if (latest) std::ignore = co_await map_of(table, (*latest)->txnseq);
  }
  auto map = co_await map_of(table, {});
  while (!map && is_try_again(map.error()) && client.loop().now() + kMapRetryDelay < deadline) {
    co_await io::sleep(client, kMapRetryDelay);
    map = co_await map_of(table, {});
  }
  if (map) {
    const auto suitable = check_redis_table(**map);
    if (!suitable) client.refresh_in_background(table.name());
    co_return suitable;
  }
  if (map.error().detail == rpc::kUnauthenticated) session.rejected = true;
  if (map.error().code == Code::no_such_table) co_return needs_new_table(table.name(), "does not exist");
  co_return base::fail(map.error());
}

}  // namespace

base::Status check_redis_table(const model::Metadata& map) {
  if (model::redis_format(map.options) == model::RedisFormat::paged) return base::ok();
  if (map.replication != model::Replication::quorum || map.keyspace != model::Keyspace::hash)
    return needs_new_table(map.name, "is not a quorum hash table");
  return base::fail(Code::invalid, "table " + map.name +
                                       " is not a Redis table, so other clients could damage its Redis values; "
                                       "convert it with " +
                                       model::redis_upgrade_command(map.name));
}

void Table::verify(client::Done<base::Nothing> done) const {
  io::spawn(verify_table(*this, session_), std::move(done));
}

base::Status Table::check_cached_map() const {
  const auto map = client().map_in_hand(name_);
  auto suitable = map ? check_redis_table(*map) : base::ok();
  if (!suitable) client().refresh_in_background(name_);  // it may have been converted since
  return suitable;
}

void Table::read(std::vector<std::string> keys, const client::TxnOptions& options, client::Done<Snapshot> done) const {
  read_each({}, std::move(keys), options, std::move(done));
}

void Table::read_versions(std::vector<std::string> keys, const client::TxnOptions& options,
                          client::Done<Snapshot> done) const {
  read_each({.head = 0}, std::move(keys), options, std::move(done));
}

void Table::read_stamps(std::vector<std::string> keys, const client::TxnOptions& options,
                        client::Done<Snapshot> done) const {
  read_each({.head = 0, .with_stamp = true}, std::move(keys), options, std::move(done));
}

void Table::read_each(model::TxnOp get, std::vector<std::string> keys, const client::TxnOptions& options,
                      client::Done<Snapshot> done) const {
  get.table = name_;
  std::vector ops(keys.size(), get);
  for (size_t i = 0; i < keys.size(); ++i) ops[i].key = keys[i];
  transact(std::move(ops), options,
           [keys = std::move(keys), done = std::move(done)](base::Result<model::TxnReply> reply) {
             if (!reply) return done(base::fail(reply.error()));
             Snapshot snapshot;
             for (size_t i = 0; i < keys.size(); ++i) snapshot[keys[i]] = std::move(reply->values[i]);
             done(std::move(snapshot));
           });
}

void Table::transact(std::vector<model::TxnOp> ops, const client::TxnOptions& options,
                     client::Done<model::TxnReply> done) const {
  auto& op = ops.front();
  const bool plain = ops.size() == 1 && !options.reservation && !options.drain && !op.expires_ms && !op.head;
  if (plain && op.op == model::TxnOpKind::get)
    return client().get(name_, std::move(op.key), {model::Level::linearizable, options.timeout},
                        [done = std::move(done)](base::Result<model::GetReply> reply) {
                          if (!reply && reply.error().code != Code::not_found) return done(base::fail(reply.error()));
                          model::TxnReply result{.committed = true};
                          auto& state = result.values.emplace_back();
                          if (reply) state = {true, std::move(reply->value), reply->version, reply->expires_ms};
                          done(std::move(result));
                        });
  if (plain && op.op == model::TxnOpKind::put)
    return client().put(name_, std::move(op.key), std::move(op.value),
                        {.timeout = options.timeout, .ttl_ms = op.ttl_ms},
                        [done = std::move(done)](const base::Result<model::WriteReply>& reply) {
                          done(reply.transform([](const auto&) { return model::TxnReply{.committed = true}; }));
                        });
  const auto gets = std::ranges::count(ops, model::TxnOpKind::get, &model::TxnOp::op);
  if (gets != std::ssize(ops)) return client().txn(std::move(ops), options, std::move(done));
  client().txn(std::move(ops), options, [gets, done](base::Result<model::TxnReply> reply) {
    if (reply && std::ssize(reply->values) != gets) reply = base::fail(Code::malformed, "incomplete read");
    done(std::move(reply));
  });
}

const std::string& Table::principal() const {
  static const std::string unknown;
  return rights() != nullptr ? rights()->principal() : unknown;
}

}  // namespace cantle::respgate

#include "cmd/respgate/server/table.h"

#include "lib/base/retryable.h"
#include "lib/io/loop.h"
#include "lib/model/messages/limit_messages.h"

namespace cantle::respgate {

using base::Code;

namespace {

constexpr base::Duration kMapRetryDelay = std::chrono::milliseconds(100);

// A Redis client can also repeat a command after a conflict, or once the table is writable again.
bool is_try_again(Code code) { return base::is_retryable(code) || code == Code::conflict || code == Code::read_only; }

}  // namespace

base::Error resp_error(const base::Error& error, bool wrote) {
  if (error.code == Code::denied && error.detail == rpc::kUnauthenticated)
    return {error.code, "NOAUTH Authentication required."};
  if (error.code == Code::denied) return {error.code, "NOPERM " + error.text};
  if (model::is_table_full(error)) return {error.code, "OOM " + error.text};
  if (error.code == Code::outcome_unknown && wrote)
    return {error.code, "OUTCOMEUNKNOWN the command may or may not have been applied: " + error.text};
  return {error.code, (is_try_again(error.code) ? "TRYAGAIN " : "ERR ") + error.text};
}

void Table::verify(client::Done<base::Nothing> done) const {
  verify_until(client().loop().now() + timeout_, std::move(done));
}

void Table::verify_until(base::Instant deadline, client::Done<base::Nothing> done) const {
  client().with_map(name_, {}, [self = *this, deadline, done = std::move(done)](base::Result<client::MapPtr> map) {
    if (!map && is_try_again(map.error().code) && self.client().loop().now() + kMapRetryDelay < deadline)
      return self.client().after(kMapRetryDelay, [self, deadline, done] { self.verify_until(deadline, done); });
    if (!map && map.error().detail == rpc::kUnauthenticated) self.session_.rejected = true;
    if (!map && map.error().code != Code::no_such_table) return done(base::fail(map.error()));
    if (map && (*map)->replication == model::Replication::quorum && (*map)->keyspace == model::Keyspace::hash)
      return done(base::ok());
    if (map) self.client().refresh_in_background(self.name_);
    done(base::fail(Code::invalid, "table " + self.name_ + (map ? " is not a quorum hash table" : " does not exist") +
                                       "; create it with zkctl table create --replication quorum --keyspace hash"));
  });
}

void Table::read(std::vector<std::string> keys, const client::TxnOptions& options, client::Done<Snapshot> done) const {
  if (keys.size() == 1 && !options.reservation)
    return client().get(name_, keys[0], {model::Level::linearizable, options.timeout},
                        [key = keys[0], done = std::move(done)](base::Result<model::GetReply> reply) {
                          if (!reply && reply.error().code != Code::not_found) return done(base::fail(reply.error()));
                          Snapshot snapshot;
                          auto& state = snapshot[key];
                          if (reply) state = {true, std::move(reply->value), reply->version, reply->expires_ms};
                          done(std::move(snapshot));
                        });
  read_each({}, std::move(keys), options, std::move(done));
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
  client().txn(std::move(ops), options,
               [keys = std::move(keys), done = std::move(done)](base::Result<model::TxnReply> reply) {
                 if (!reply) return done(base::fail(reply.error()));
                 if (reply->values.size() != keys.size()) return done(base::fail(Code::malformed, "incomplete read"));
                 Snapshot snapshot;
                 for (size_t i = 0; i < keys.size(); ++i) snapshot[keys[i]] = std::move(reply->values[i]);
                 done(std::move(snapshot));
               });
}

void Table::commit(std::vector<model::TxnOp> ops, const client::TxnOptions& options,
                   client::Done<model::TxnReply> done) const {
  auto& op = ops.front();
  if (ops.size() > 1 || op.op != model::TxnOpKind::put || op.expires_ms || options.reservation)
    return client().txn(std::move(ops), options, std::move(done));
  client().put(name_, std::move(op.key), std::move(op.value), {.timeout = options.timeout, .ttl_ms = op.ttl_ms},
               [done = std::move(done)](const base::Result<model::WriteReply>& reply) {
                 done(reply.map([](const auto&) { return model::TxnReply{.committed = true}; }));
               });
}

}  // namespace cantle::respgate

#include "lib/client/txn/checked_batch.h"

#include <set>
#include <utility>

#include "lib/common/base/bytes.h"
#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

namespace {

// The checks come first, in the order of `versions`.
base::Result<std::vector<model::TxnOp>> checked_batch_ops(const std::string& table, std::vector<model::BatchOp> ops,
                                                          const ExpectedVersions& versions,
                                                          const WriteOptions& options) {
  if (options.level != model::Level::unspecified && options.level != model::Level::majority)
    return base::fail(base::Code::invalid, "a batch with versions always uses level majority; remove the level");
  std::set<std::string_view> keys;
  for (const auto& op : ops)
    if (!keys.insert(op.key).second)
      return base::fail(base::Code::invalid, "the batch names key " + base::escape(op.key) + " twice");
  std::vector<model::TxnOp> txn;
  txn.reserve(versions.size() + ops.size());
  for (const auto& [index, version] : versions) {
    txn.push_back({.op = model::TxnOpKind::check, .table = table, .key = ops.at(index).key});
    txn.back().expect.emplace().version = version;
  }
  for (auto& op : ops) {
    txn.push_back({.op = model::TxnOpKind::del, .table = table, .key = std::move(op.key)});
    if (op.op == model::Op::del) continue;
    auto& put = txn.back();
    put.op = model::TxnOpKind::put;
    put.value = std::move(op.value);
    put.expires_ms = op.expires_ms;
    if (!op.expires_ms) put.ttl_ms = options.ttl_ms;
  }
  return txn;
}

}  // namespace

base::Result<model::Version> parse_expected_version(std::string_view text) {
  if (const auto version = model::Version::from_bytes(base::from_hex(text).value_or(""))) return *version;
  return base::fail(base::Code::invalid,
                    "field 'version' must be 40 hexadecimal digits, as a read returns them; remove it to write without "
                    "a condition");
}

void checked_batch(Client& client, const std::string& table, std::vector<model::BatchOp> ops,
                   const ExpectedVersions& versions, const WriteOptions& options, const Done<bool>& done) {
  std::vector<std::string> names;
  names.reserve(versions.size());
  for (const auto& expected : versions) {
    const auto& key = ops.at(expected.first).key;
    names.push_back(options.dimensions.value_or(0) != 0 ? model::describe_point_key(key) : base::escape(key));
  }
  auto txn = checked_batch_ops(table, std::move(ops), versions, options);
  if (!txn) return client.defer([done, error = txn.error()] { done(base::fail(error)); });
  TxnOptions txn_options{.timeout = options.timeout, .sequence = options.sequence};
  if (options.dimensions) txn_options.dimensions[table] = *options.dimensions;
  client.txn(std::move(*txn), txn_options, [names = std::move(names), done](base::Result<model::TxnReply> reply) {
    if (!reply && reply.error().code == base::Code::invalid)
      reply.error().text += "; a batch with versions is a transaction, so remove them to write without conditions";
    if (!reply) return done(base::fail(std::move(reply).error()));
    if (reply->committed) return done(reply->repeat.value_or(false));
    const size_t failed = reply->failed.value_or(UINT32_MAX);  // a repeat does not name the check
    done(base::fail(base::Code::condition_failed,
                    (failed < names.size() ? "key " + names[failed] : "a key") +
                        " does not have the version given in the batch, so nothing was applied; read it again, or "
                        "remove the versions to overwrite it"));
  });
}

}  // namespace cantle::client

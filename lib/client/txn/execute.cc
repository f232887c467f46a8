#include "lib/client/txn/execute.h"

#include <algorithm>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "lib/client/scan/logic/bound_cursor.h"
#include "lib/client/txn/reads.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/printable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/series.h"

namespace cantle::client {

namespace {

std::string retry_token_after(Contention contention, io::Loop& loop) {
  contention.conflict(loop.wall_ms(), loop.random());
  return encode_retry_token(contention);
}

// Servers number the operations that they get, but one stamp stands for many of them and a scan for none.
base::Error renumbered(base::Error error, const std::vector<size_t>& origins) {
  constexpr std::string_view kWord = "operation ";
  if (!error.text.starts_with(kWord)) return error;
  const auto digits = error.text.substr(kWord.size(), error.text.find(':') - kWord.size());
  const auto index = static_cast<size_t>(model::parse_number(digits).value_or(0)) - 1;
  if (index < origins.size()) error.text.replace(kWord.size(), digits.size(), std::to_string(origins[index] + 1));
  return error;
}

base::Status check_reads_precede_writes(const TxnBuilder& txn) {
  const auto item = [&](size_t op) { return op < txn.origins.size() ? txn.origins[op] : op; };
  std::map<std::pair<std::string_view, std::string_view>, size_t> later_reads;
  for (size_t i = txn.ops.size(); i-- > 0;) {
    const auto& op = txn.ops[i];
    if (!model::is_write(op.op)) {
      if (!txn.stamps.contains(item(i))) later_reads[{op.table, op.key}] = i;
    } else if (const auto read = later_reads.find({op.table, op.key}); read != later_reads.end()) {
      const auto name = model::split_point_key(txn.dimensions.at(op.table), op.key).name;
      return base::fail(base::Code::invalid,
                        "operation " + std::to_string(item(read->second) + 1) + " reads or checks key " +
                            base::excerpt(name) + " of table " + op.table + " after operation " +
                            std::to_string(item(i) + 1) +
                            " writes it, but in a list it would not see that write; move it before the write to use "
                            "the old value, or read the key first and compute the new value");
    }
  }
  return base::ok();
}

base::Status import_scan_cursors(TxnBuilder& txn) {
  for (auto& scan : txn.scans) {
    TRY_ASSIGN(scan.cursor, import_cursor(scan, scan.cursor));
  }
  return base::ok();
}

base::Result<std::string> stamp_of(const TxnBuilder& txn, const TxnReads& reads, const TxnOutcome& outcome) {
  ReadStamp stamp{reads.contention(), reads.checks(), txn.dimensions};
  for (size_t i = 0; i < txn.scans.size(); ++i) stamp.dimensions[txn.scans[i].table] = outcome.scans[i].dimensions;
  for (auto& check : stamp.checks) {
    if (!model::is_range_check(check)) continue;
    TRY_ASSIGN(check.stamp, export_range_stamp(stamp.dimensions[check.table], check.stamp.value_or("")));
  }
  auto value = outcome.reply.values.begin();
  for (const auto& op : txn.ops) {
    if (op.op != model::TxnOpKind::get) continue;
    stamp.checks.push_back(check_of_read(op.table, op.key, *value++));
  }
  if (stamp.checks.empty()) return base::fail(base::Code::invalid, "a stamp needs at least one get or scan");
  return encode_read_stamp(stamp);
}

// Empty after a conflict.
io::Task<std::optional<TxnOutcome>> read_once(Client& client, const TxnBuilder& txn, TxnReads& reads) {
  std::vector<TxnScanResult> scans;
  for (const auto& request : txn.scans) {
    auto scanned = co_await reads.scan(request);
    if (!scanned) {
      reads.abandon();
      co_return base::fail(scanned.error());
    }
    scanned->page.cursor = export_cursor(*scanned->map, request, scanned->page.cursor);
    scans.push_back(std::move(*scanned));
  }
  auto ending = txn.wants_stamp ? reads.confirm(txn) : reads.commit(txn);
  auto verdict = co_await ending;
  if (!verdict) co_return base::fail(renumbered(verdict.error(), txn.origins));
  if (!*verdict) co_return std::nullopt;
  TxnOutcome outcome{std::move(**verdict)};
  if (!outcome.reply.committed) {
    if (txn.contention) outcome.retry = retry_token_after(reads.contention(), client.loop());
    co_return outcome;
  }
  outcome.scans = std::move(scans);
  if (txn.wants_stamp) {
    CO_TRY_ASSIGN(outcome.stamp, stamp_of(txn, reads, outcome));
  }
  co_return outcome;
}

io::Task<TxnOutcome> execute_reads(Client& client, TxnBuilder txn, base::Duration timeout) {
  const auto deadline = client.loop().now() + timeout;
  TxnReads reads(client, timeout, txn.contention.value_or(Contention{}), model::kTxnReadBytesMax);
  for (auto& op : txn.ops)
    if (op.op == model::TxnOpKind::get && txn.wants_stamp) op.with_stamp = true;
  for (base::Backoff backoff(std::chrono::milliseconds(1), std::chrono::milliseconds(200));;) {
    CO_TRY_ASSIGN(auto outcome, co_await read_once(client, txn, reads));
    if (outcome) co_return std::move(*outcome);
    if (client.loop().now() >= deadline)
      co_return base::fail(base::Code::unavailable,
                           "the scanned ranges kept changing until the timeout; use a consistent scan");
    co_await io::sleep(client, backoff.next());
  }
}

}  // namespace

void execute_txn(Client& client, TxnBuilder txn, TxnOptions options, const Done<TxnOutcome>& done) {
  if (!txn.scans.empty() || txn.wants_stamp) {
    if (std::ranges::any_of(txn.ops, model::is_write, &model::TxnOp::op))
      return done(base::fail(base::Code::invalid,
                             "a transaction that writes cannot scan or return a stamp; read with a stamp first, then "
                             "write with the check unchanged"));
    if (const auto imported = import_scan_cursors(txn); !imported) return done(base::fail(imported.error()));
    return io::spawn(execute_reads(client, std::move(txn), options.timeout), done);
  }
  if (const auto ordered = check_reads_precede_writes(txn); !ordered) return done(base::fail(ordered.error()));
  options.dimensions = std::move(txn.dimensions);
  if (txn.contention) options.reservation = txn.contention->for_commit(client.loop().wall_ms());
  client.txn(std::move(txn.ops), options,
             [&client, contention = txn.contention, origins = std::move(txn.origins),
              done](base::Result<model::TxnReply> reply) {
               if (!reply) return done(base::fail(renumbered(reply.error(), origins)));
               TxnOutcome outcome{std::move(*reply)};
               if (!outcome.reply.committed && contention)
                 outcome.retry = retry_token_after(*contention, client.loop());
               done(std::move(outcome));
             });
}

void execute_shared_txn(Client& client, const std::shared_ptr<TxnBuilder>& txn, TxnOptions options,
                        const Done<TxnOutcome>& done) {
  if (!txn->scans.empty() || txn->wants_stamp) return execute_txn(client, *txn, std::move(options), done);
  auto ops = std::exchange(txn->ops, {});
  auto sent = *txn;
  sent.ops = std::move(ops);
  options.returned_ops = {txn, &txn->ops};
  execute_txn(client, std::move(sent), std::move(options), done);
}

}  // namespace cantle::client

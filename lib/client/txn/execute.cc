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

class ReadOnlyTxn : public std::enable_shared_from_this<ReadOnlyTxn> {
 public:
  ReadOnlyTxn(Client& client, TxnBuilder txn, base::Duration timeout, Done<TxnOutcome> done)
      : client_(client),
        txn_(std::move(txn)),
        deadline_(client.loop().now() + timeout),
        reads_(std::make_shared<TxnReads>(client, timeout, txn_.contention.value_or(Contention{}),
                                          model::kTxnReadBytesMax)),
        done_(std::move(done)) {
    for (auto& op : txn_.ops)
      if (op.op == model::TxnOpKind::get && txn_.wants_stamp) op.with_stamp = true;
  }

  void advance() {
    if (scans_.size() < txn_.scans.size())
      return reads_->scan(txn_.scans[scans_.size()], std::bind_front(&ReadOnlyTxn::scanned, shared_from_this()));
    const auto then = std::bind_front(&ReadOnlyTxn::confirmed, shared_from_this());
    txn_.wants_stamp ? reads_->confirm(txn_, then) : reads_->commit(txn_, then);
  }

 private:
  void scanned(base::Result<TxnScanResult> result) {
    if (!result) {
      reads_->abandon();
      return done_(base::fail(result.error()));
    }
    result->page.cursor = export_cursor(*result->map, txn_.scans[scans_.size()], result->page.cursor);
    scans_.push_back(std::move(*result));
    advance();
  }

  void confirmed(base::Result<TxnReads::Verdict> verdict) {
    if (!verdict) return done_(base::fail(renumbered(verdict.error(), txn_.origins)));
    if (auto& reply = *verdict) return done_(outcome_of(std::move(*reply)));
    if (client_.loop().now() >= deadline_)
      return done_(base::fail(base::Code::unavailable,
                              "the scanned ranges kept changing until the timeout; use a consistent scan"));
    scans_.clear();
    client_.after(backoff_.next(), std::bind_front(&ReadOnlyTxn::advance, shared_from_this()));
  }

  base::Result<TxnOutcome> outcome_of(model::TxnReply reply) {
    TxnOutcome outcome{std::move(reply)};
    if (!outcome.reply.committed && txn_.contention)
      outcome.retry = retry_token_after(reads_->contention(), client_.loop());
    if (!outcome.reply.committed) return outcome;
    if (txn_.wants_stamp) {
      TRY_ASSIGN(outcome.stamp, stamp_of(outcome.reply.values));
    }
    outcome.scans = std::move(scans_);
    return outcome;
  }

  base::Result<std::string> stamp_of(const std::vector<model::TxnValue>& values) const {
    ReadStamp stamp{reads_->contention(), reads_->checks(), txn_.dimensions};
    for (size_t i = 0; i < scans_.size(); ++i) stamp.dimensions[txn_.scans[i].table] = scans_[i].dimensions;
    for (auto& check : stamp.checks) {
      if (!model::is_range_check(check)) continue;
      TRY_ASSIGN(check.stamp, export_range_stamp(stamp.dimensions[check.table], check.stamp.value_or("")));
    }
    auto value = values.begin();
    for (const auto& op : txn_.ops) {
      if (op.op != model::TxnOpKind::get) continue;
      stamp.checks.push_back(check_of_read(op.table, op.key, *value++));
    }
    if (stamp.checks.empty()) return base::fail(base::Code::invalid, "a stamp needs at least one get or scan");
    return encode_read_stamp(stamp);
  }

  Client& client_;
  TxnBuilder txn_;
  const base::Instant deadline_;
  const std::shared_ptr<TxnReads> reads_;
  const Done<TxnOutcome> done_;
  std::vector<TxnScanResult> scans_;
  base::Backoff backoff_{std::chrono::milliseconds(1), std::chrono::milliseconds(200)};
};

}  // namespace

void execute_txn(Client& client, TxnBuilder txn, TxnOptions options, const Done<TxnOutcome>& done) {
  if (!txn.scans.empty() || txn.wants_stamp) {
    if (std::ranges::any_of(txn.ops, model::is_write, &model::TxnOp::op))
      return done(base::fail(base::Code::invalid,
                             "a transaction that writes cannot scan or return a stamp; read with a stamp first, then "
                             "write with the check unchanged"));
    if (const auto imported = import_scan_cursors(txn); !imported) return done(base::fail(imported.error()));
    return std::make_shared<ReadOnlyTxn>(client, std::move(txn), options.timeout, done)->advance();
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

#include "lib/client/txn/reads.h"

#include <algorithm>
#include <utility>

#include "lib/client/cancellation.h"
#include "lib/client/reserved_access.h"
#include "lib/client/txn/read_pieces.h"
#include "lib/client/txn/renewer.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::client {

constexpr size_t kScannedRecordOverhead = 32;

void TxnReads::get(const TxnBuilder& gets, const Done<std::vector<model::TxnValue>>& done) {
  const auto self = shared_from_this();
  // Reserving keys one by one could outlast the first reservation. If this is refused, they are read as usual.
  if (!expected_.empty())
    return fetch({std::exchange(expected_, {})}, true, [self, gets, done](const base::Status& status) {
      status || !base::is_retryable(status.error().code) ? self->get(gets, done) : done(base::fail(status.error()));
    });
  TxnBuilder unread{.dimensions = gets.dimensions};
  for (const auto& op : gets.ops)
    if (!keys_.contains({op.table, op.key, op.head})) unread.ops.push_back(op);
  fetch(unread, false, [self, gets, done](const base::Status& fetched) {
    if (!fetched) return done(base::fail(fetched.error()));
    std::vector<model::TxnValue> values;
    for (const auto& op : gets.ops) {
      auto& read = self->keys_.at({op.table, op.key, op.head});
      if (!std::exchange(read.used, true)) self->get_bytes_ += read.state.value.size();
      values.push_back(read.state);
    }
    if (self->get_bytes_ > model::kLargeTxnBytesMax)
      return done(base::fail(base::Code::too_large, "the transaction's gets exceed " +
                                                        std::to_string(model::kLargeTxnBytesMax) +
                                                        " bytes of values; read fewer keys, or use head"));
    done(std::move(values));
  });
}

void TxnReads::get_in_pieces(const TxnBuilder& gets, const Done<std::vector<model::TxnValue>>& done) {
  const auto send_piece = [self = shared_from_this(), dimensions = gets.dimensions](std::vector<model::TxnOp> piece,
                                                                                    const Done<model::TxnReply>& then) {
    self->client_.defer([self, part = TxnBuilder{std::move(piece), dimensions}, then] {
      self->get(part, [then](base::Result<std::vector<model::TxnValue>> values) {
        if (!values) return then(base::fail(values.error()));
        then(model::TxnReply{.committed = true, .values = std::move(*values)});
      });
    });
  };
  read_in_pieces(gets.ops, send_piece, [done](base::Result<model::TxnReply> reply) {
    reply ? done(std::move(reply->values)) : done(base::fail(reply.error()));
  });
}

void TxnReads::fetch(const TxnBuilder& gets, bool must_reserve, const Done<base::Nothing>& done) {
  if (gets.ops.empty()) return done(base::ok());
  const auto keep = [self = shared_from_this(), ops = gets.ops, must_reserve,
                     done](base::Result<model::TxnReply> reply) {
    if (!reply) return done(base::fail(reply.error()));
    if (reply->values.size() != ops.size()) return done(base::fail(base::Code::malformed, "incomplete read"));
    if (!must_reserve) ++self->requests_;  // otherwise each piece counts
    for (size_t i = 0; i < ops.size(); ++i)
      self->keys_[{ops[i].table, ops[i].key, ops[i].head}].state = std::move(reply->values[i]);
    done(base::ok());
  };
  if (!must_reserve) return send(gets, true, keep);
  const auto send_piece = [self = shared_from_this()](std::vector<model::TxnOp> piece,
                                                      const Done<model::TxnReply>& then) {
    self->reserve({std::move(piece)}, [self, then](base::Result<model::TxnReply> reply) {
      if (reply) ++self->requests_;
      then(std::move(reply));
    });
  };
  read_in_pieces(gets.ops, send_piece, keep);
}

void TxnReads::reserve(const TxnBuilder& reads, const Done<model::TxnReply>& done) {
  const TxnOptions options{.timeout = timeout_,
                           .dimensions = reads.dimensions,
                           .reservation = contention_.for_read(client_.loop().wall_ms())};
  if (!renewer_) return client_.txn(reads.ops, options, done);
  client_.txn(reads.ops, options, [renewer = renewer_, ops = reads.ops, done](base::Result<model::TxnReply> reply) {
    if (reply) renewer->add(ops);
    done(std::move(reply));
  });
}

// Reserving needs the writer role; a reader goes on without.
void TxnReads::send(TxnBuilder txn, bool hold, const Done<model::TxnReply>& done) {
  const TxnOptions options{.timeout = timeout_,
                           .dimensions = txn.dimensions,
                           .reservation = contention_.for_commit(client_.loop().wall_ms()),
                           .timeout_is_default = timeout_is_default_};
  std::optional<ReservedAccess> access;
  if (allows_reserved_) access.emplace(client_);
  if (!hold || !options.reservation) return client_.txn(std::move(txn.ops), options, done);
  reserve(txn, [self = shared_from_this(), txn, done](base::Result<model::TxnReply> reply) {
    if (reply || reply.error().code != base::Code::denied) return done(std::move(reply));
    self->client_.txn(txn.ops, {.timeout = self->timeout_, .dimensions = txn.dimensions}, done);
  });
}

void TxnReads::scan(model::ScanRequest request, const Done<TxnScanResult>& done, KeyTest omit) {
  request.level = model::Level::linearizable;
  request.consistent = false;
  request.with_stamp = true;
  request.reservation = contention_.for_read(client_.loop().wall_ms());
  scan_pages(request, std::make_shared<Scan>(Scan{request.limit, std::move(omit)}), done);
}

void TxnReads::snapshot_get(const TxnBuilder& gets, const Done<std::vector<model::TxnValue>>& done) {
  if (gets.ops.empty()) return done(std::vector<model::TxnValue>());
  client_.txn(gets.ops, {.timeout = timeout_, .dimensions = gets.dimensions},
              [count = gets.ops.size(), done](base::Result<model::TxnReply> reply) {
                if (!reply) return done(base::fail(reply.error()));
                if (reply->values.size() != count) return done(base::fail(base::Code::malformed, "incomplete read"));
                done(std::move(reply->values));
              });
}

void TxnReads::snapshot_scan(model::ScanRequest request, const Done<TxnScanResult>& done, KeyTest omit) {
  request.level = model::Level::linearizable;
  scan_pages(request, std::make_shared<Scan>(Scan{request.limit, std::move(omit)}), done);
}

void TxnReads::scan_pages(const model::ScanRequest& request, const std::shared_ptr<Scan>& progress,
                          const Done<TxnScanResult>& done) {
  client_.scan(request, timeout_,
               [self = shared_from_this(), request, progress, done](base::Result<model::ScanReply> page) {
                 auto next = request;
                 if (!page && page.error().code == base::Code::denied && std::exchange(next.reservation, std::nullopt))
                   return self->scan_pages(next, progress, done);
                 if (!page) return done(base::fail(page.error()));
                 next.cursor = progress->result.page.cursor = page->cursor;
                 if (const auto added = self->add_page(request, std::move(*page), *progress); !added)
                   return done(base::fail(added.error()));
                 const size_t limit = progress->limit, found = progress->result.page.records.size();
                 if (next.cursor.empty() || (limit != 0 && found >= limit)) return done(std::move(progress->result));
                 // Pages grow with the omitted records, so that a long run of them takes few requests.
                 if (limit != 0)
                   next.limit = static_cast<uint32_t>(std::min<size_t>(limit - found + progress->omitted, UINT32_MAX));
                 self->scan_pages(next, progress, done);
               });
}

base::Status TxnReads::add_page(const model::ScanRequest& request, model::ScanReply page, Scan& progress) {
  auto& result = progress.result;
  result.map = client_.map_in_hand(request.table);
  if (!result.map) return base::fail(base::Code::no_such_table, "table " + request.table + " was dropped");
  result.dimensions = model::dimensions(result.map->keyspace);
  if (result.dimensions != 0 && !(request.begin.empty() && request.end.empty()))
    return base::fail(base::Code::invalid, "a spatial table cannot be scanned by prefix or key range; use a box");
  if (request.with_stamp == true) {
    if (ranges_.size() == model::kTxnKeysMax)
      return base::fail(base::Code::too_large, "the transaction's scans exceed " + std::to_string(model::kTxnKeysMax) +
                                                   " pages; scan fewer ranges or partitions");
    ranges_.push_back({.op = model::TxnOpKind::unchanged, .table = request.table, .stamp = page.stamp});
    if (renewer_ && request.reservation) renewer_->add({ranges_.back()});
  }
  for (auto& record : page.records) {
    if (progress.omit && progress.omit(record.key)) {
      ++progress.omitted;
      continue;
    }
    if (progress.limit == 0 || result.page.records.size() < progress.limit)
      scan_bytes_ += record.key.size() + record.value.size() + kScannedRecordOverhead;
    result.page.records.push_back(std::move(record));
  }
  if (scan_bytes_ <= scan_bytes_max_) return base::ok();
  return base::fail(base::Code::too_large, "the transaction's scans exceed " + std::to_string(scan_bytes_max_) +
                                               " bytes; narrow the range, or use limit or keys_only");
}

std::vector<model::TxnOp> TxnReads::checks() const {
  auto ops = ranges_;
  for (const auto& [name, read] : keys_)
    if (read.used) ops.push_back(check_of_read(std::get<0>(name), std::get<1>(name), read.state));
  return ops;
}

void TxnReads::commit(const TxnBuilder& txn, const Done<Verdict>& done) {
  if (!contention_.reserves() || std::ranges::none_of(txn.ops, model::is_check, &model::TxnOp::op))
    return finish(txn, false, done);
  // A failed check ends the reservations, after which busy keys could never be confirmed.
  confirm({}, [self = shared_from_this(), txn, done](const base::Result<Verdict>& verdict) {
    verdict&&* verdict ? self->finish(txn, false, done) : done(verdict);
  });
}

void TxnReads::finish(const TxnBuilder& txn, bool hold, const Done<Verdict>& done) {
  TxnBuilder all{txn.ops, txn.dimensions};
  std::ranges::move(checks(), std::back_inserter(all.ops));
  // One request of gets is consistent by itself, but a scan page is not.
  if (all.ops.empty() || (txn.ops.empty() && requests_ <= 1 && ranges_.empty() && (hold || !contention_.reserves())))
    return done(Verdict(model::TxnReply{.committed = true}));
  const auto fits = model::check_txn(all.ops);
  const bool large = !fits && fits.error().code == base::Code::too_large;
  large_ = large_ || large;
  auto held = hold && contention_.reserves() && !large ? all.ops : std::vector<model::TxnOp>();
  const auto answered = [self = shared_from_this(), own = txn.ops.size(), hold, held,
                         done](base::Result<model::TxnReply> reply) {
    if (!hold || !reply || !reply->committed) self->release(held);
    reply ? self->conclude(std::move(*reply), own, done) : done(base::fail(reply.error()));
  };
  if (large && txn.ops.empty()) return check_large(std::move(all.ops), answered);
  if (renewer_ && !hold) renewer_->stop();
  send(std::move(all), hold, answered);
}

void TxnReads::check_large(std::vector<model::TxnOp> ops, const Done<model::TxnReply>& done) {
  const auto send_piece = [self = shared_from_this()](std::vector<model::TxnOp> piece,
                                                      const Done<model::TxnReply>& then) {
    self->client_.txn(std::move(piece), {.timeout = self->timeout_}, then);
  };
  check_in_pieces(std::move(ops), send_piece, done);
}

void TxnReads::conclude(model::TxnReply reply, size_t own_ops, const Done<Verdict>& done) {
  if (!reply.committed && (!reply.failed || *reply.failed >= own_ops)) {
    next_run();
    return done(Verdict());
  }
  if (reply.committed || contention_.reserves()) return done(Verdict(std::move(reply)));
  // The caller's check may have failed only because it was computed from inconsistent reads.
  commit({}, [reply, done](base::Result<Verdict> confirmed) {
    if (confirmed && *confirmed) *confirmed = reply;
    done(std::move(confirmed));
  });
}

// A request ends the reservations only on the partitions that it names.
void TxnReads::release(std::vector<model::TxnOp> reads) {
  const Cancellation::Scope always({});  // others may be waiting for the keys of a cancelled transaction
  if (renewer_) return std::exchange(renewer_, nullptr)->release();
  for (const auto& [name, read] : keys_)
    if (!read.used) reads.push_back({.table = std::get<0>(name), .key = std::get<1>(name), .head = 0});
  if (contention_.reserves() && !reads.empty())
    send({std::move(reads)}, false, [](const base::Result<model::TxnReply>&) {});
}

void TxnReads::next_run() {
  contention_.conflict(client_.loop().wall_ms(), client_.loop().random());
  if (large_) {
    contention_.conflicts = std::max(contention_.conflicts, kConflictsBeforeReserving);
    contention_.last_run_ms = model::kReservationMaxMs;  // selects the longest hold
    renewer_ = std::make_shared<Renewer>(client_, timeout_, contention_);
  }
  expected_.clear();
  for (const auto& [name, read] : keys_)
    if (read.used && contention_.reserves())
      expected_.push_back({.table = std::get<0>(name), .key = std::get<1>(name), .head = std::get<2>(name)});
  keys_.clear();
  ranges_.clear();
  requests_ = scan_bytes_ = get_bytes_ = 0;
}

}  // namespace cantle::client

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

io::Task<TxnReads::States> TxnReads::get(TxnBuilder gets) {
  // Reserving keys one by one could outlast the first reservation. If this is refused, they are read as usual.
  if (!expected_.empty()) {
    const auto reserved = co_await fetch(TxnBuilder{std::exchange(expected_, {})}, true);
    if (!reserved && base::is_retryable(reserved.error().code)) co_return base::fail(reserved.error());
  }
  TxnBuilder unread{.dimensions = gets.dimensions};
  for (const auto& op : gets.ops)
    if (!keys_.contains({op.table, op.key, op.head})) unread.ops.push_back(op);
  if (!unread.ops.empty()) CO_TRY(co_await fetch(std::move(unread), false));
  States values;
  for (const auto& op : gets.ops) {
    auto& read = keys_.at({op.table, op.key, op.head});
    if (!std::exchange(read.used, true)) get_bytes_ += read.state.value.size();
    values.push_back(read.state);
  }
  if (get_bytes_ <= model::kLargeTxnBytesMax) co_return values;
  co_return base::fail(base::Code::too_large, "the transaction's gets exceed " +
                                                  std::to_string(model::kLargeTxnBytesMax) +
                                                  " bytes of values; read fewer keys, or use head");
}

io::Task<TxnReads::States> TxnReads::get_in_pieces(TxnBuilder gets) {
  const auto send_piece = [&](std::vector<model::TxnOp> ops) { return get_piece({std::move(ops), gets.dimensions}); };
  CO_TRY_ASSIGN(auto reply, co_await read_in_pieces(std::move(gets.ops), send_piece));
  co_return std::move(reply.values);
}

io::Task<model::TxnReply> TxnReads::get_piece(TxnBuilder gets) {
  CO_TRY_ASSIGN(auto values, co_await get(std::move(gets)));
  co_return model::TxnReply{.committed = true, .values = std::move(values)};
}

io::Task<> TxnReads::fetch(TxnBuilder gets, bool must_reserve) {
  const auto& ops = gets.ops;
  auto read = must_reserve ? read_in_pieces(ops, std::bind_front(&TxnReads::reserve_piece, this)) : send(gets, true);
  CO_TRY_ASSIGN(auto reply, co_await read);
  if (reply.values.size() != ops.size()) co_return base::fail(base::Code::malformed, "incomplete read");
  if (!must_reserve) ++requests_;  // otherwise each piece counts
  for (size_t i = 0; i < ops.size(); ++i)
    keys_[{ops[i].table, ops[i].key, ops[i].head}].state = std::move(reply.values[i]);
  co_return base::ok();
}

io::Task<model::TxnReply> TxnReads::reserve_piece(std::vector<model::TxnOp> gets) {
  auto reply = co_await reserve(TxnBuilder{std::move(gets)});
  if (reply) ++requests_;
  co_return reply;
}

io::Task<model::TxnReply> TxnReads::reserve(TxnBuilder reads) {
  const TxnOptions options{.timeout = timeout_,
                           .dimensions = reads.dimensions,
                           .reservation = contention_.for_read(client_.loop().wall_ms())};
  const auto renewer = renewer_;
  auto reply = co_await send_txn(client_, reads.ops, options);
  if (reply && renewer) renewer->add(reads.ops);
  co_return reply;
}

TxnOptions TxnReads::commit_options(const TxnBuilder& txn) {
  return {.timeout = timeout_,
          .dimensions = txn.dimensions,
          .reservation = contention_.for_commit(client_.loop().wall_ms()),
          .timeout_is_default = timeout_is_default_};
}

io::Task<model::TxnReply> TxnReads::send(TxnBuilder txn, bool hold) {
  auto options = commit_options(txn);
  if (hold && options.reservation) {
    auto reply = co_await reserve(txn);
    if (reply || reply.error().code != base::Code::denied) co_return reply;
    options = {.timeout = timeout_, .dimensions = txn.dimensions};  // reserving needs the writer role
  }
  co_return co_await io::await_result<model::TxnReply>([&](const auto& done) {
    std::optional<ReservedAccess> access;
    if (allows_reserved_) access.emplace(client_);
    client_.txn(std::move(txn.ops), options, done);
  });
}

io::Task<TxnScanResult> TxnReads::scan(model::ScanRequest request, KeyTest omit) {
  request.consistent = false;
  request.with_stamp = true;
  request.reservation = contention_.for_read(client_.loop().wall_ms());
  return scan_pages(std::move(request), std::move(omit));
}

io::Task<TxnReads::States> TxnReads::snapshot_get(TxnBuilder gets) {
  const size_t count = gets.ops.size();
  if (count == 0) co_return States();
  const TxnOptions options{.timeout = timeout_, .dimensions = gets.dimensions};
  CO_TRY_ASSIGN(auto reply, co_await send_txn(client_, std::move(gets.ops), options));
  if (reply.values.size() != count) co_return base::fail(base::Code::malformed, "incomplete read");
  co_return std::move(reply.values);
}

io::Task<TxnScanResult> TxnReads::snapshot_scan(model::ScanRequest request, KeyTest omit) {
  return scan_pages(std::move(request), std::move(omit));
}

io::Task<TxnScanResult> TxnReads::scan_pages(model::ScanRequest request, KeyTest omit) {
  request.level = model::Level::linearizable;
  Scan progress{request.limit, std::move(omit)};
  for (;;) {
    auto page =
        co_await io::await_result<model::ScanReply>([&](const auto& done) { client_.scan(request, timeout_, done); });
    if (!page && page.error().code == base::Code::denied && std::exchange(request.reservation, std::nullopt)) continue;
    if (!page) co_return base::fail(page.error());
    request.cursor = progress.result.page.cursor = page->cursor;
    CO_TRY(add_page(request, std::move(*page), progress));
    const size_t limit = progress.limit, found = progress.result.page.records.size();
    if (request.cursor.empty() || (limit != 0 && found >= limit)) co_return std::move(progress.result);
    // Pages grow with the omitted records, so that a long run of them takes few requests.
    if (limit != 0)
      request.limit = static_cast<uint32_t>(std::min<size_t>(limit - found + progress.omitted, UINT32_MAX));
  }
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

io::Task<TxnReads::Verdict> TxnReads::commit(TxnBuilder txn) {
  // A failed check ends the reservations, after which busy keys could never be confirmed.
  if (contention_.reserves() && std::ranges::any_of(txn.ops, model::is_check, &model::TxnOp::op)) {
    auto verdict = co_await confirm(TxnBuilder());
    if (!verdict || !*verdict) co_return verdict;
  }
  co_return co_await finish(std::move(txn), false);
}

io::Task<TxnReads::Verdict> TxnReads::finish(TxnBuilder txn, bool hold) {
  const size_t own_ops = txn.ops.size();
  TxnBuilder all{std::move(txn.ops), std::move(txn.dimensions)};
  std::ranges::move(checks(), std::back_inserter(all.ops));
  // One request of gets is consistent by itself, but a scan page is not.
  if (all.ops.empty() || (own_ops == 0 && requests_ <= 1 && ranges_.empty() && (hold || !contention_.reserves())))
    co_return Verdict(model::TxnReply{.committed = true});
  const auto fits = model::check_txn(all.ops);
  const bool large = !fits && fits.error().code == base::Code::too_large, in_pieces = large && own_ops == 0;
  large_ = large_ || large;
  auto held = hold && contention_.reserves() && !large ? all.ops : std::vector<model::TxnOp>();
  if (renewer_ && !hold && !in_pieces) renewer_->stop();
  const auto check_piece = [this](std::vector<model::TxnOp> ops) {
    return send_txn(client_, std::move(ops), {.timeout = timeout_});
  };
  auto request = in_pieces ? check_in_pieces(std::move(all.ops), check_piece) : send(std::move(all), hold);
  auto reply = co_await request;
  if (!hold || !reply || !reply->committed) release(std::move(held));
  if (!reply) co_return base::fail(reply.error());

  if (!reply->committed && (!reply->failed || *reply->failed >= own_ops)) {
    next_run();
    co_return Verdict();
  }
  // The caller's check may have failed only because it was computed from inconsistent reads.
  if (!reply->committed && !contention_.reserves()) {
    auto confirmed = co_await commit(TxnBuilder());
    if (!confirmed || !*confirmed) co_return confirmed;
  }
  co_return Verdict(std::move(*reply));
}

// A request ends the reservations only on the partitions that it names.
void TxnReads::release(std::vector<model::TxnOp> reads) {
  const Cancellation::Scope always({});  // others may be waiting for the keys of a cancelled transaction
  if (renewer_) return std::exchange(renewer_, nullptr)->release();
  for (const auto& [name, read] : keys_)
    if (!read.used) reads.push_back({.table = std::get<0>(name), .key = std::get<1>(name), .head = 0});
  if (contention_.reserves() && !reads.empty())
    client_.txn(std::move(reads), commit_options({}), [](const base::Result<model::TxnReply>&) {});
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

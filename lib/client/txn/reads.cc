#include "lib/client/txn/reads.h"

#include <algorithm>
#include <utility>

#include "lib/client/cancellation.h"
#include "lib/client/reserved_access.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/client/txn/read_pieces.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::client {

constexpr size_t kScannedRecordOverhead = 32;

// Renews the reservations of one run of a large transaction, in the background. Destroying it ends the renewals.
//
// It stops after kLargeTxnTimeout or the transaction's timeout, whichever is longer, so a stuck caller cannot block
// writers forever. Failures are ignored, because only progress depends on a reservation.
class TxnReads::Renewer {
 public:
  Renewer(Client& client, base::Duration timeout, Reservations run)
      : client_(client),
        timeout_(timeout),
        run_(std::move(run)),
        until_(client.loop().now() + std::max(timeout, model::kLargeTxnTimeout)) {}

  // Notes gets or range checks whose keys have been reserved.
  static void add(const std::shared_ptr<Renewer>& self, const std::vector<model::TxnOp>& reads) {
    for (const auto& op : reads) {
      const auto map = self->client_.map_in_hand(op.table);
      const auto* partition = map ? map->find(model::txn_routing_key(*map, op)) : nullptr;
      if (partition == nullptr) continue;
      if (!self->run_.holds_partitions()) io::spawn(renew(self->client_, self), [](const base::Status&) {});
      op.key.empty() ? self->run_.hold_range(partition->id, op) : self->run_.hold_key(partition->id, op.table, op.key);
    }
  }
  // Call it before the commit, whose locks a renewal would wait for. The coordinator renews from then on.
  void stop() { until_ = {}; }
  void release() {
    const Cancellation::Scope always({});
    stop();
    released_ = true;
    const TxnOptions options{.timeout = timeout_, .reservation = run_.for_commit(client_.loop().wall_ms())};
    if (run_.holds_partitions()) client_.txn(run_.held_reads(), options, [](const base::Result<model::TxnReply>&) {});
  }

 private:
  static io::Task<> renew(Client& client, std::weak_ptr<Renewer> weak) {
    for (;;) {
      co_await io::sleep(client, kReservationRenewal);
      const auto self = weak.lock();
      if (!self || client.loop().now() >= self->until_) co_return base::ok();
      const TxnOptions options{
          .timeout = self->timeout_, .reservation = self->run_.for_read(client.loop().wall_ms()), .renew = true};
      const auto reply = co_await send_txn(client, self->run_.held_reads(), options);
      if (!self->released_) continue;
      if (reply) self->release();  // the renewal may have arrived after the release
      co_return base::ok();
    }
  }

  Client& client_;
  const base::Duration timeout_;
  Reservations run_;
  base::Instant until_;
  bool released_ = false;
};

std::vector<TxnReads::Name> TxnReads::names_of(const std::vector<model::TxnOp>& gets) {
  std::vector<Name> names;
  names.reserve(gets.size());
  for (const auto& op : gets) names.emplace_back(op.table, op.key, op.head);
  return names;
}

io::Task<TxnReads::States> TxnReads::get(TxnBuilder gets) {
  // Reserving keys one by one could outlast the first reservation. If this is refused, they are read as usual.
  if (!expected_.empty()) {
    const auto reserved = co_await fetch(TxnBuilder{std::exchange(expected_, {})}, true);
    if (!reserved && base::is_retryable(reserved.error().code)) co_return base::fail(reserved.error());
  }
  const auto names = names_of(gets.ops);
  TxnBuilder unread{.dimensions = std::move(gets.dimensions)};
  for (size_t i = 0; i < names.size(); ++i)
    if (!reads_.keys.contains(names[i])) unread.ops.push_back(std::move(gets.ops[i]));
  if (!unread.ops.empty()) CO_TRY(co_await fetch(std::move(unread), false));
  States values;
  for (const auto& name : names) {
    auto& read = reads_.keys.at(name);
    if (reads_.use(read)) get_bytes_ += read.state().value.size();
    values.push_back(read.state());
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
  auto names = names_of(gets.ops);
  auto read = must_reserve ? read_in_pieces(std::move(gets.ops), std::bind_front(&TxnReads::reserve_piece, this))
                           : send(std::move(gets), true);
  CO_TRY_ASSIGN(auto reply, co_await read);
  if (reply.values.size() != names.size()) co_return base::fail(base::Code::malformed, "incomplete read");
  if (!must_reserve) ++reads_.instants;  // otherwise each piece counts
  for (size_t i = 0; i < names.size(); ++i)
    reads_.keys[std::move(names[i])].value = std::make_unique<model::TxnValue>(std::move(reply.values[i]));
  co_return base::ok();
}

io::Task<model::TxnReply> TxnReads::reserve_piece(std::vector<model::TxnOp> gets) {
  const TxnBuilder piece{std::move(gets)};
  auto reply = co_await reserve(piece);
  if (reply) ++reads_.instants;
  co_return reply;
}

io::Task<model::TxnReply> TxnReads::reserve(const TxnBuilder& reads) {
  const TxnOptions options{.timeout = timeout_,
                           .dimensions = reads.dimensions,
                           .reservation = reservations_.for_read(client_.loop().wall_ms())};
  const auto renewer = renewer_;
  auto reply = co_await send_txn(client_, reads.ops, options);
  if (reply && renewer) Renewer::add(renewer, reads.ops);
  co_return reply;
}

TxnOptions TxnReads::commit_options(const TxnBuilder& txn) {
  return {.timeout = timeout_,
          .dimensions = txn.dimensions,
          .reservation = reservations_.for_commit(client_.loop().wall_ms()),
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
  request.reservation = reservations_.for_read(client_.loop().wall_ms());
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
    if (reads_.ranges.size() == model::kTxnKeysMax)
      return base::fail(base::Code::too_large, "the transaction's scans exceed " + std::to_string(model::kTxnKeysMax) +
                                                   " pages; scan fewer ranges or partitions");
    const auto& check = reads_.add_range(request.table, page.stamp);
    if (renewer_ && request.reservation) Renewer::add(renewer_, {check});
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
  auto ops = reads_.ranges;
  reads_.for_each_used([&](const Name& name, const RecordedRead& read) {
    ops.push_back(check_of_read(std::get<0>(name), std::get<1>(name), read.state()));
  });
  return ops;
}

io::Task<TxnReads::Verdict> TxnReads::commit(TxnBuilder txn) {
  // A failed check ends the reservations, after which busy keys could never be confirmed.
  if (reservations_.active() && std::ranges::any_of(txn.ops, model::is_check, &model::TxnOp::op)) {
    auto verdict = co_await confirm(TxnBuilder());
    if (!verdict || !*verdict) co_return verdict;
  }
  co_return co_await finish(std::move(txn), false);
}

io::Task<TxnReads::Verdict> TxnReads::finish(TxnBuilder txn, bool hold) {
  const size_t own_ops = txn.ops.size();
  TxnBuilder all{std::move(txn.ops), std::move(txn.dimensions)};
  std::ranges::move(checks(), std::back_inserter(all.ops));
  if (all.ops.empty() || (own_ops == 0 && reads_.is_snapshot() && (hold || !reservations_.active())))
    co_return Verdict(model::TxnReply{.committed = true});
  const auto fits = model::check_txn(all.ops);
  const bool large = !fits && fits.error().code == base::Code::too_large, in_pieces = large && own_ops == 0;
  large_ = large_ || large;
  auto held = hold && reservations_.active() && !large ? all.ops : std::vector<model::TxnOp>();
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
  if (!reply->committed && !reservations_.active()) {
    auto confirmed = co_await commit(TxnBuilder());
    if (!confirmed || !*confirmed) co_return confirmed;
  }
  co_return Verdict(std::move(*reply));
}

// A request ends the reservations only on the partitions that it names.
void TxnReads::release(std::vector<model::TxnOp> reads) {
  const Cancellation::Scope always({});  // others may be waiting for the keys of a cancelled transaction
  if (renewer_) return std::exchange(renewer_, nullptr)->release();
  for (const auto& [name, read] : reads_.keys)
    if (read.used == 0) reads.push_back({.table = std::get<0>(name), .key = std::get<1>(name), .head = 0});
  if (reservations_.active() && !reads.empty())
    client_.txn(std::move(reads), commit_options({}), [](const base::Result<model::TxnReply>&) {});
}

void TxnReads::next_run() {
  if (large_) reservations_.expect_long_run();
  reservations_.conflict(client_.loop().wall_ms(), client_.loop().random());
  if (large_) renewer_ = std::make_shared<Renewer>(client_, timeout_, reservations_);
  expected_.clear();
  if (reservations_.active())
    reads_.for_each_used([this](const Name& name, const RecordedRead&) {
      expected_.push_back({.table = std::get<0>(name), .key = std::get<1>(name), .head = std::get<2>(name)});
    });
  reads_.clear();
  scan_bytes_ = get_bytes_ = 0;
}

}  // namespace cantle::client

// TxnReads: the reads of a read-then-write transaction, and a commit that depends on them. After repeated conflicts it
// reserves what it reads. A large one, whose commit exceeds one request, does so after its first conflict.
//
//   TxnReads txn(client, timeout);
//   co_await txn.get({gets});
//   co_await txn.scan(range);
//   co_await txn.commit({writes});  // after a conflict, read again
//
// Run one task at a time, and keep this object until it has ended. The timeout applies to each request. Reads can come
// from different instants until commit() has confirmed them.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/txn/logic/read_set.h"
#include "lib/client/txn_builder.h"
#include "lib/common/io/task.h"

namespace cantle::client {

constexpr size_t kTxnScanBytesMax = size_t{64} << 20;

class TxnReads {
 public:
  // Unset: a conflict, and the next run has begun. Otherwise `failed` is an index into the caller's operations.
  using Verdict = std::optional<model::TxnReply>;
  using States = std::vector<model::TxnValue>;

  // `scan_bytes_max` limits the records that one run scans.
  TxnReads(Client& client, base::Duration timeout, const Contention& earlier = {},
           size_t scan_bytes_max = kTxnScanBytesMax)
      : client_(client), timeout_(timeout), scan_bytes_max_(scan_bytes_max), reservations_(earlier) {}

  void set_timeout_is_default(bool is_default) { timeout_is_default_ = is_default; }  // see TxnOptions
  // Lets commits write reserved keys. The caller must refuse those of the application.
  void allow_reserved() { allows_reserved_ = true; }

  // Repeatable within a run, which therefore keeps the values, up to model::kLargeTxnBytesMax.
  io::Task<States> get(TxnBuilder gets);
  // The same for gets that may exceed the limits of one request.
  io::Task<States> get_in_pieces(TxnBuilder gets);
  // Reads all pages, up to `limit` records if that is not 0. Keys for which `omit` is true are left out and count
  // towards no limit; if there are any, the result can have more than `limit` records.
  using KeyTest = std::function<bool(std::string_view)>;
  io::Task<TxnScanResult> scan(model::ScanRequest request, KeyTest omit = {});
  // Snapshot reads: the commit does not depend on them, they reserve nothing, and they are not repeatable.
  io::Task<States> snapshot_get(TxnBuilder gets);
  io::Task<TxnScanResult> snapshot_scan(model::ScanRequest request, KeyTest omit);
  // Applies `txn`, which may be empty, if the reads are unchanged.
  io::Task<Verdict> commit(TxnBuilder txn);
  // The same without writes. If it succeeds, the run and its reservations continue.
  io::Task<Verdict> confirm(TxnBuilder txn) { return finish(std::move(txn), true); }
  // Ends the run's reservations in the background.
  void abandon() { release(checks()); }

  std::vector<model::TxnOp> checks() const;
  Contention contention() const { return reservations_.contention(); }
  bool is_large() const { return large_; }  // known once a run has tried to commit

 private:
  using Name = std::tuple<std::string, std::string, std::optional<uint32_t>>;  // table, key and head
  class Renewer;
  struct Scan {
    uint32_t limit = 0;
    KeyTest omit{};
    size_t omitted = 0;
    TxnScanResult result{};
  };

  static std::vector<Name> names_of(const std::vector<model::TxnOp>& gets);
  io::Task<model::TxnReply> get_piece(TxnBuilder gets);
  io::Task<> fetch(TxnBuilder gets, bool must_reserve);
  io::Task<model::TxnReply> reserve_piece(std::vector<model::TxnOp> gets);
  io::Task<model::TxnReply> reserve(const TxnBuilder& reads);
  io::Task<model::TxnReply> send(TxnBuilder txn, bool hold);
  TxnOptions commit_options(const TxnBuilder& txn);
  io::Task<TxnScanResult> scan_pages(model::ScanRequest request, KeyTest omit);
  base::Status add_page(const model::ScanRequest& request, model::ScanReply page, Scan& progress);
  io::Task<Verdict> finish(TxnBuilder txn, bool hold);
  void release(std::vector<model::TxnOp> reads);
  void next_run();

  Client& client_;
  const base::Duration timeout_;
  const size_t scan_bytes_max_;
  bool timeout_is_default_ = false, large_ = false, allows_reserved_ = false;
  std::shared_ptr<Renewer> renewer_;  // while a large run reserves
  Reservations reservations_;
  ReadSet<Name> reads_;
  std::vector<model::TxnOp> expected_;  // the previous run's gets, to reserve together
  size_t scan_bytes_ = 0, get_bytes_ = 0;
};

}  // namespace cantle::client

// TxnReads: the reads of a read-then-write transaction, and a commit that depends on them. After repeated conflicts it
// reserves what it reads. A large one, whose commit exceeds one request, does so after its first conflict.
//
//   auto txn = std::make_shared<TxnReads>(client, timeout);
//   txn->get({gets}, ...);  txn->scan(range, ...);  txn->commit({writes}, ...);   // after a conflict, read again
//
// Make one call at a time; `done` may be called from inside it. The timeout applies to each request. Reads can come
// from different instants until commit() has confirmed them.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/txn_builder.h"

namespace cantle::client {

constexpr size_t kTxnScanBytesMax = size_t{64} << 20;

class Renewer;

class TxnReads : public std::enable_shared_from_this<TxnReads> {
 public:
  // Unset: a conflict, and the next run has begun. Otherwise `failed` is an index into the caller's operations.
  using Verdict = std::optional<model::TxnReply>;

  // `scan_bytes_max` limits the records that one run scans.
  TxnReads(Client& client, base::Duration timeout, const Contention& earlier = {},
           size_t scan_bytes_max = kTxnScanBytesMax)
      : client_(client), timeout_(timeout), scan_bytes_max_(scan_bytes_max), contention_(earlier) {}

  void set_timeout_is_default(bool is_default) { timeout_is_default_ = is_default; }  // see TxnOptions
  // Lets commits write reserved keys. The caller must refuse those of the application.
  void allow_reserved() { allows_reserved_ = true; }

  // Repeatable within a run, which therefore keeps the values, up to model::kLargeTxnBytesMax.
  void get(const TxnBuilder& gets, const Done<std::vector<model::TxnValue>>& done);
  // The same for gets that may exceed the limits of one request.
  void get_in_pieces(const TxnBuilder& gets, const Done<std::vector<model::TxnValue>>& done);
  // Reads all pages, up to `limit` records if that is not 0. Keys for which `omit` is true are left out and count
  // towards no limit; if there are any, the result can have more than `limit` records.
  using KeyTest = std::function<bool(std::string_view)>;
  void scan(model::ScanRequest request, const Done<TxnScanResult>& done, KeyTest omit = {});
  // Snapshot reads: the commit does not depend on them, they reserve nothing, and they are not repeatable.
  void snapshot_get(const TxnBuilder& gets, const Done<std::vector<model::TxnValue>>& done);
  void snapshot_scan(model::ScanRequest request, const Done<TxnScanResult>& done, KeyTest omit);
  // Applies `txn`, which may be empty, if the reads are unchanged.
  void commit(const TxnBuilder& txn, const Done<Verdict>& done);
  // The same without writes. If it succeeds, the run and its reservations continue.
  void confirm(const TxnBuilder& txn, const Done<Verdict>& done) { finish(txn, true, done); }
  // Ends the run's reservations in the background.
  void abandon() { release(checks()); }

  std::vector<model::TxnOp> checks() const;
  const Contention& contention() const { return contention_; }
  bool is_large() const { return large_; }  // known once a run has tried to commit

 private:
  using Name = std::tuple<std::string, std::string, std::optional<uint32_t>>;  // table, key and head
  struct Read {
    model::TxnValue state{};
    bool used = false;
  };
  struct Scan {
    uint32_t limit = 0;
    KeyTest omit{};
    size_t omitted = 0;
    TxnScanResult result{};
  };

  void fetch(const TxnBuilder& gets, bool must_reserve, const Done<base::Nothing>& done);
  void reserve(const TxnBuilder& reads, const Done<model::TxnReply>& done);
  void send(TxnBuilder txn, bool hold, const Done<model::TxnReply>& done);
  void scan_pages(const model::ScanRequest& request, const std::shared_ptr<Scan>& progress,
                  const Done<TxnScanResult>& done);
  base::Status add_page(const model::ScanRequest& request, model::ScanReply page, Scan& progress);
  void finish(const TxnBuilder& txn, bool hold, const Done<Verdict>& done);
  void check_large(std::vector<model::TxnOp> ops, const Done<model::TxnReply>& done);
  void conclude(model::TxnReply reply, size_t own_ops, const Done<Verdict>& done);
  void release(std::vector<model::TxnOp> reads);
  void next_run();

  Client& client_;
  const base::Duration timeout_;
  const size_t scan_bytes_max_;
  bool timeout_is_default_ = false, large_ = false, allows_reserved_ = false;
  std::shared_ptr<Renewer> renewer_;  // while a large run reserves
  Contention contention_;
  std::map<Name, Read> keys_;
  std::vector<model::TxnOp> ranges_;    // a check for each page
  std::vector<model::TxnOp> expected_;  // the previous run's gets, to reserve together
  size_t requests_ = 0, scan_bytes_ = 0, get_bytes_ = 0;
};

}  // namespace cantle::client

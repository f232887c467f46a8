// Client: what a program says to a cluster: put, get, delete, batch, cas, append, incr, scan, from one loop, any number
// at a time.
//
// Use
//   Client client(loop, servers, maps, {});
//   client.put("orders", key, value, {.level = Level::majority}, [](base::Result<model::WriteReply> r) { … });
//
// It keeps the map of each table and connections to each server, sends a request straight to a server of its
// partition, and retries what the table of error codes says is worth it, until the request's deadline:
// lib/client/retry.h has the rules, lib/client/route.h the choice of the server.
//
// Invariants
//   * done is called exactly once, from the loop, never from inside the call; not at all once the client is gone.
//   * outcome_unknown means that the write may have happened, and any other error that it did not.
//   * A write to a quorum table happens at most once, however often it is sent (lib/client/lanes.h).
//   * Without retries in between, requests of one key reach one server in the order of the calls. Reads of a quorum
//     table at level any go to a near replica instead.
// Threads: the loop's. Ownership: owns the connections; servers and maps outlive it.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "lib/common/base/lifetime.h"
#include "lib/common/base/random.h"
#include "lib/client/lanes.h"
#include "lib/client/retry.h"
#include "lib/client/route.h"
#include "lib/client/servers.h"
#include "lib/client/session_gaps.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/rpc/identity.h"

namespace cantle::model {
struct TxnOp;  // lib/model/messages/txn_messages.h
struct TxnReply;
}  // namespace cantle::model

namespace cantle::client {

class Connections;  // lib/client/transport/connections.h
class DirectReads;  // lib/client/txn/direct_reads.h

template <class T>
using Done = std::function<void(base::Result<T>)>;
using MapPtr = std::shared_ptr<const model::Metadata>;

// Where maps come from: the table's metadata servers (lib/client/maps.h), or a test.
class MapSource {
 public:
  virtual ~MapSource() = default;
  // The newest map that can be had, at or past `at_least`; `have` may be null. no_such_table; unavailable.
  virtual void fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
                     Done<MapPtr> done) = 0;
};

constexpr base::Duration kMapTimeout = std::chrono::seconds(3);
constexpr base::Duration kMapRefreshMin = std::chrono::milliseconds(50);
constexpr base::Duration kAnswerGrace = std::chrono::milliseconds(250);  // for an answer sent at its deadline

struct ClientOptions {
  rpc::Identity identity;
  RetryOptions retry;
  base::Duration attempt = std::chrono::seconds(2);  // time limit of the first attempt; grows after timeouts
};

// A write's identity (lib/model/series.h), chosen by the caller so that another process can retry the write. Quorum
// tables only, and a batch is never divided. An error then describes this call alone, not earlier ones.
struct Sequence {
  uint64_t client = 0, series = 0;  // neither is 0
  uint64_t age_ms = 1;              // since the write was first sent; 0 promises that it was not sent before
  uint64_t digest = 0;              // a hash of the request, to refuse a different one with this number; 0: none
};

struct WriteOptions {
  model::Level level = model::Level::unspecified;
  base::Duration timeout{0};  // 0: ClientOptions::retry.deadline
  bool may_divide = false;    // batch: a batch that spans partitions goes in parts, each atomic by itself
  std::optional<Sequence> sequence{};
  std::optional<uint64_t> ttl_ms{};  // of puts. Absent: the table's default; 0: never expires
  // Puts and cas on quorum tables: an existing record keeps its expiry time, and ttl_ms applies only to a new one.
  bool keep_ttl = false;
  // The number of coordinates that the caller encoded in the keys (0: none). Default: as in the cached map. The write
  // fails with conflict if the table has been recreated with another number.
  std::optional<size_t> dimensions{};
};
struct UpdateOptions {
  base::Duration timeout{0};
  std::optional<Sequence> sequence{};
  std::optional<uint64_t> ttl_ms{};  // as above; append and incr use it only when they create the record
  bool keep_ttl = false;             // as above
  std::optional<size_t> dimensions{};
};
struct TxnOptions {
  base::Duration timeout{0};
  std::optional<Sequence> sequence{};  // ignored without writes
  // By table: the number of coordinates that the caller encoded in its keys. invalid: the table has another number.
  std::map<std::string, size_t> dimensions{};
  std::optional<model::Reservation> reservation{};  // see lib/client/txn/logic/contention.h
  bool fail_fast = false;  // do not wait for an unavailable partition, unless the writes may have been applied
  bool partial = false;    // see model::TxnRequest
  bool drain = false;      // likewise
  bool renew = false;      // likewise
  size_t piece_ops = 0;    // if not 0, writes with more operations go as a large transaction, in pieces of this size
  bool timeout_is_default = false;  // the user did not choose it, so a large transaction may take longer
  std::shared_ptr<std::vector<model::TxnOp>> returned_ops{};  // gets the operations back with a reply, to save a copy
};
struct Removed {
  bool existed = false;
  model::WriteReply reply;  // empty if the key did not exist
};
struct ReadOptions {
  model::Level level = model::Level::unspecified;
  base::Duration timeout{0};
  bool bulk = false;  // the value may be large, and must not delay small requests
};

struct ClientCounts {
  uint64_t requests = 0, attempts = 0, retries = 0, maps = 0;
  std::map<std::string, uint64_t> errors;  // of attempts, by code
  // Transactions of gets: those that the leaders answered, and those that then needed a coordinator.
  uint64_t direct_reads = 0, direct_read_fallbacks = 0;
  uint64_t txn_batches = 0;  // attempts of transactions that were sent as a batch
};

class Client {
 public:
  Client(io::Loop& loop, Servers& servers, MapSource& maps, ClientOptions options);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  void get(const std::string& table, std::string key, const ReadOptions& options, Done<model::GetReply> done);
  void put(const std::string& table, std::string key, std::string value, const WriteOptions& options,
           Done<model::WriteReply> done);
  void remove(const std::string& table, std::string key, const WriteOptions& options, Done<model::WriteReply> done);
  // All or nothing within a partition; invalid when it spans partitions, unless may_divide. The reply of a divided
  // one is that of a part; its error the first. `versions` always has the version of every operation.
  void batch(const std::string& table, std::vector<model::BatchOp> ops, const WriteOptions& options,
             Done<model::WriteReply> done);
  // Of quorum tables only; of others invalid. Repeated until the deadline as the same write, so it happens once; the
  // reply to a repeat is that to the write (`repeat` says so).
  // Puts the value, or without one deletes the key, if that is as expected: one member of `expect`, or with
  // keep_ttl at most one. condition_failed: it is not, and `detail` is its version, in hex; empty: it is not there.
  void cas(const std::string& table, std::string key, model::Expect expect, std::optional<std::string> value,
           const UpdateOptions& options, Done<model::WriteReply> done);
  // Gives an existing record the TTL `options.ttl_ms` and a new version. `expect` may be empty, or name a version or a
  // value. condition_failed as for cas, also if the key does not exist.
  void touch(const std::string& table, std::string key, model::Expect expect, const UpdateOptions& options,
             Done<model::WriteReply> done);
  // Deletes the key and reports whether it existed.
  void remove_existing(const std::string& table, std::string key, const UpdateOptions& options, Done<Removed> done);
  // The reply's `result` is the new length. too_large: it would be over kValueMax.
  void append(const std::string& table, std::string key, std::string bytes, const UpdateOptions& options,
              Done<model::WriteReply> done);
  // The reply's `result` is the new value. invalid: what is there is no number, or it would not fit.
  void incr(const std::string& table, std::string key, int64_t by, const UpdateOptions& options,
            Done<model::WriteReply> done);
  // Runs a transaction on quorum tables (lib/model/messages/txn_messages.h). A failed check is a reply with `committed` false,
  // not an error. Retries apply it at most once. unavailable: nothing was applied, for example because of lock
  // conflicts until the deadline. A transaction without writes never fails with outcome_unknown.
  // A large transaction (lib/model/messages/large_txn.h) is sent in pieces, and its default timeout is at least
  // kLargeTxnTimeout.
  // Gets go straight to the leaders, and plain writes to one partition go as a batch, where that is equivalent.
  void txn(std::vector<model::TxnOp> ops, const TxnOptions& options, Done<model::TxnReply> done);
  // One page; go on with its cursor until that is empty.
  void scan(model::ScanRequest request, base::Duration timeout, Done<model::ScanReply> done);

  // The map in hand if it is at or past `at_least`, else a new one.
  void with_map(const std::string& table, model::TxnSeq at_least, Done<MapPtr> done);
  MapPtr map_in_hand(const std::string& table) const;  // may be null
  void forget_map(const std::string& table);  // the next request fetches it
  // Fetches the map again, unless it was fetched within `max_age`.
  void refresh_in_background(const std::string& table, base::Duration max_age = kMapRefreshMin);
  // One call to one server, no retries.
  void call(const model::ServerId& server, std::string method, std::string params, base::Duration timeout,
            Done<std::string_view> done);

  // The next write is to come after this version. What this client itself wrote or got counts without it.
  void saw(const model::Version& version) {
    if (!version.none()) newest_ = std::max(newest_.value_or(version), version);
  }

  // Calls `fn` after `delay`, unless the client is gone by then.
  void after(base::Duration delay, std::function<void()> fn);
  void defer(std::function<void()> fn);  // likewise, before the loop waits again
  base::Lifetime::Token alive() const { return lifetime_.token(); }  // false once the client is being destroyed
  base::Duration default_timeout() const { return options_.retry.deadline; }

  const ClientCounts& counts() const { return counts_; }
  Servers& servers() { return servers_; }
  Connections& connections() { return *connections_; }
  MapSource& maps() { return maps_; }
  io::Loop& loop() { return loop_; }

 private:
  friend class DirectReads;
  friend class Flow;
  friend class NumberedFlow;
  friend class TxnFlow;
  friend class WriteFlow;
  struct Table {
    MapPtr map;
    bool fetching = false;
    base::Instant fetched;
    struct Waiter {
      model::TxnSeq at_least;
      Done<MapPtr> done;
    };
    std::vector<Waiter> waiting;
    SessionGaps gaps;
    bool probed = false;  // the map is evicted if the current fetch finds no table
  };
  void fetch_map(const std::string& table, model::TxnSeq at_least);
  void got_map(const std::string& table, base::Result<MapPtr> map);
  void replace_map(Table& table, MapPtr map);
  void probe_tables();
  static std::vector<model::PartitionId> partitions_over(const model::Metadata& map, const model::Interval& keys);

  io::Loop& loop_;
  Servers& servers_;
  MapSource& maps_;
  ClientOptions options_;
  base::Random& random_;
  Lanes lanes_{random_};
  Health health_;
  ClientCounts counts_;
  std::optional<model::Version> newest_;  // that it wrote or read: the next write comes after it
  std::map<std::string, Table> tables_;
  size_t tables_kept_ = 0;  // by the last probe_tables()
  // These two hold only partitions of the maps in tables_.
  std::unordered_map<model::PartitionId, model::ServerId> leaders_;  // of quorum tables, as somebody said last
  std::unordered_map<model::PartitionId, uint64_t> seen_;            // likewise: the highest LSN that it was told
  std::unique_ptr<Connections> connections_;
  base::Lifetime lifetime_;
  std::shared_ptr<DirectReads> direct_reads_;  // created on first use
};

}  // namespace cantle::client

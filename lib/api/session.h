// Session: runs the requests of a public Client on the internal one.
// Threads: the loop's.
#pragma once

#include "lib/api/bulk/open_writer.h"
#include "lib/api/lock_set.h"
#include "lib/api/open_scans.h"
#include "lib/api/watch_reader.h"
#include "lib/client/endpoints/endpoints.h"

namespace cantle::api {

class Session {
 public:
  Session(io::Loop& loop, std::vector<io::Address> addresses, const ClientOptions& options);

  void connect(Callback<std::monostate> done);
  void get(const std::string& table, Key key, const ReadOptions& options, const Callback<Record>& done);
  void scan(const std::string& table, const ScanOptions& options, const Callback<Page>& done);
  void page(const std::string& table, const ScanOptions& options, const Callback<Page>& done);
  void end_scan(const std::string& table, const std::string& cursor, const Callback<std::monostate>& done);
  void batch(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
             const Callback<Version>& done);
  void cas(const std::string& table, Write write, Expect expect, const UpdateOptions& options,
           const Callback<Version>& done);
  void append(const std::string& table, Key key, std::string bytes, const UpdateOptions& options,
              const Callback<int64_t>& done);
  void increment(const std::string& table, Key key, int64_t by, const UpdateOptions& options,
                 const Callback<int64_t>& done);
  void get_many(const std::string& table, std::vector<Key> keys, const ReadOptions& options,
                const Callback<Records>& done);
  void count(const std::string& table, const ScanOptions& options, const Callback<uint64_t>& done);
  void remove_range(const std::string& table, const KeyRange& keys, const RemovePrefixOptions& options,
                    const Callback<uint64_t>& done);
  void batch_versions(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
                      const Callback<std::vector<Version>>& done);
  void tables(std::optional<Duration> timeout, const Callback<std::vector<Table>>& done);
  void create_table(const std::string& name, const TableOptions& options, const Callback<std::monostate>& done);
  void drop_table(const std::string& name, std::optional<Duration> timeout, const Callback<std::monostate>& done);
  void touch(const std::string& table, Key key, const UpdateOptions& options, const Callback<Written>& done);
  void put_keep_ttl(const std::string& table, Key key, std::string value, std::optional<Expect> expect,
                    const UpdateOptions& options, const Callback<Written>& done);
  void remove_existing(const std::string& table, Key key, std::optional<Duration> timeout, const Callback<bool>& done);
  void increment_counter(const std::string& table, Key key, int64_t by, const UpdateOptions& options,
                         const Callback<Counter>& done);
  void txn(std::vector<TxnOp> ops, const TxnOptions& options, const Callback<TxnResult>& done);
  void execute(const TxnRequest& request, const TxnOptions& options, const Callback<TxnResponse>& done);
  void default_ttl_ms(const std::string& table, Duration timeout, const Callback<uint64_t>& done);
  void pause(base::Duration time, const Callback<std::monostate>& done) {
    timers_.after(time, [done] { done(std::monostate()); });
  }
  client::Client& internal() { return client_; }

  // Sends a request, given its table's map and the time that is left. On an error it has consumed nothing.
  using Send = std::function<base::Status(const model::Metadata&, base::Duration)>;
  using Failed = std::function<void(Error)>;
  void with_map(const std::string& table, std::optional<Duration> timeout, Failed failed, Send send);

  std::map<uint64_t, OpenWriter>& writers() { return writers_; }

  OpenScans& scans() { return scans_; }
  void read_scanner(uint64_t id, const Callback<Page>& done) { scans_.read_scanner(*this, id, done); }

  void open_watch(uint64_t id, std::string table, const WatchOptions& options);
  WatchReader& watch(uint64_t id) { return watches_.at(id); }
  void close_watch(uint64_t id) { watches_.erase(id); }
  void close_watches() { watches_.clear(); }

  // Does nothing if `*cancelled` is set while the table's map is being fetched, when locks() does not know `id` yet.
  // `cancelled` may be null.
  void lock(const std::shared_ptr<const std::atomic<bool>>& cancelled, uint64_t id, const std::string& table, Key key,
            const LockOptions& options, LockKind kind, const Callback<Grant>& done);
  void unlock(uint64_t id, Callback<std::monostate> done) { locks_.release(id, std::move(done)); }
  LockSet& locks() { return locks_; }

  // The first step of closing: ends the requests that could wait without limit.
  void cancel_waits() {
    close_watches();
    locks_.cancel_waits();
  }
  // The last step: releases the locks, and the snapshots of unfinished scans.
  void release_all(std::function<void()> done);

 private:
  struct Pending;
  using ReadPage = std::function<void(const client::MapPtr&, model::ScanRequest, base::Duration,
                                      const client::Done<model::ScanReply>&)>;
  void read_page(const std::string& table, const ScanOptions& options, const Callback<Page>& done, ReadPage read);
  void write_batch(const std::string& table, std::vector<Write> writes, const WriteOptions& options, Failed failed,
                   const client::Done<model::WriteReply>& done);
  // As with_map(), for a write to one key of a quorum table.
  using SendUpdate = std::function<base::Status(std::string key, client::UpdateOptions)>;
  void update(const std::string& table, Key key, const UpdateOptions& options, Failed failed, SendUpdate send);
  void find_map(const std::shared_ptr<Pending>& pending);

  io::Loop& loop_;
  Duration timeout_;
  rpc::Identity identity_;
  client::Endpoints endpoints_;
  client::Client client_;
  coord::LoopTimers timers_{loop_};
  std::map<uint64_t, WatchReader> watches_;
  std::map<uint64_t, OpenWriter> writers_;
  LockSet locks_{client_};
  OpenScans scans_{client_};
};

}  // namespace cantle::api

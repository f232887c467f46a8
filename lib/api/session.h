// Session: runs the requests of a public Client on the internal one.
// Threads: the loop's.
#pragma once

#include "lib/api/lock_set.h"
#include "lib/api/watch_reader.h"
#include "lib/client/endpoints/endpoints.h"

namespace cantle::api {

class Session {
 public:
  Session(io::Loop& loop, std::vector<io::Address> addresses, const ClientOptions& options);

  void connect(Callback<std::monostate> done);
  void get(const std::string& table, Key key, const ReadOptions& options, const Callback<Record>& done);
  void scan(const std::string& table, const ScanOptions& options, const Callback<Page>& done);
  void batch(const std::string& table, std::vector<Write> writes, const WriteOptions& options,
             const Callback<Version>& done);
  void cas(const std::string& table, Write write, Expect expect, const UpdateOptions& options,
           const Callback<Version>& done);
  void append(const std::string& table, Key key, std::string bytes, const UpdateOptions& options,
              const Callback<int64_t>& done);
  void increment(const std::string& table, Key key, int64_t by, const UpdateOptions& options,
                 const Callback<int64_t>& done);

  void open_watch(uint64_t id, std::string table, const WatchOptions& options);
  WatchReader& watch(uint64_t id) { return watches_.at(id); }
  void close_watch(uint64_t id) { watches_.erase(id); }

  void lock(uint64_t id, const std::string& table, Key key, const LockOptions& options, const Callback<Grant>& done);
  LockSet& locks() { return locks_; }

  // The first step of closing: ends the requests that could wait without limit.
  void cancel_waits() {
    watches_.clear();
    locks_.cancel_waits();
  }

 private:
  // Sends a request, given its table's map and the time that is left. On an error it has consumed nothing.
  using Send = std::function<base::Status(const model::Metadata&, base::Duration)>;
  using Failed = std::function<void(Error)>;
  struct Pending;
  void with_map(const std::string& table, std::optional<Duration> timeout, Failed failed, Send send);
  void find_map(const std::shared_ptr<Pending>& pending);
  bool should_retry(const base::Error& error, base::Instant deadline);

  io::Loop& loop_;
  Duration timeout_;
  rpc::Identity identity_;
  client::Endpoints endpoints_;
  client::Client client_;
  coord::LoopTimers timers_{loop_};
  std::map<uint64_t, WatchReader> watches_;
  LockSet locks_{client_};
};

}  // namespace cantle::api

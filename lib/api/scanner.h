// Scanner: one scan of a public Client that is read from start to end, from one instant and with read-ahead.
// Its snapshots last until it ends or is closed, however rarely next() is called.
// Threads: the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "lib/api/cantle/result.h"
#include "lib/api/cantle/types.h"
#include "lib/client/cancellation.h"
#include "lib/client/scan/instant_scan.h"

namespace cantle::api {

class Scanner {
 public:
  // `options.limit` counts the records of the whole scan.
  Scanner(client::Client& client, std::string table, ScanOptions options);

  const std::string& table() const { return table_; }
  std::optional<Duration> timeout() const { return options_.timeout; }

  // Reads a page, which may be empty. Its cursor is internal, and empty at the end. A scan that has failed repeats its
  // error. If this returns an error, the options do not fit `map`, and `done` is not called.
  base::Status next(const model::Metadata& map, base::Duration timeout, const Callback<Page>& done);
  // Cancels a pending next(). `released` runs once the servers have dropped the snapshots.
  void close(const std::function<void()>& released);

 private:
  void deliver(base::Result<model::ScanReply> reply);

  client::Client& client_;
  const std::string table_;
  const ScanOptions options_;
  const client::Cancellation cancellation_ = client::Cancellation::create();
  client::InstantScan scan_;
  model::ScanRequest request_;
  model::TableUuid uuid_{};
  model::Keyspace keyspace_ = model::Keyspace::range;
  uint64_t delivered_ = 0;
  bool started_ = false, complete_ = false;
  std::optional<Error> error_;
  Callback<Page> done_;
};

}  // namespace cantle::api

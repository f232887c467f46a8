// WatchReader: hands out the events of a client::Watch in batches, on request.
// Threads: the loop's.
#pragma once

#include "lib/api/cantle/result.h"
#include "lib/api/cantle/types.h"
#include "lib/client/watch/watch.h"
#include "lib/common/io/timer.h"

namespace cantle::api {

class WatchReader {
 public:
  static constexpr size_t kBatchSizeMax = 1024;

  WatchReader(client::Client& client, std::string table, const WatchOptions& options);
  ~WatchReader();  // cancels a pending next()

  void next(Duration wait, Callback<Changes> done);
  void set_batch_size(size_t events) { batch_size_ = events; }

 private:
  void deliver(bool even_if_empty);

  client::Watch watch_;
  io::Timer timer_;
  const bool starts_now_;
  size_t batch_size_ = kBatchSizeMax;
  Callback<Changes> done_;
  std::optional<Error> error_;
  Changes changes_;  // not delivered yet
  bool synced_ = false, delivered_synced_ = false;
};

}  // namespace cantle::api

// BatchWriter: writes records with distinct keys in large batches, several at a time. Calls run the client's loop.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/client/client.h"
#include "lib/common/base/transfer.h"
#include "lib/common/model/key_mapping.h"
#include "lib/control/copy/record_stream.h"

namespace cantle::client {

// A batch is sent as soon as it reaches either size. On a narrow link, batches are smaller and fewer are in flight.
struct BatchLimits {
  size_t bytes = size_t{256} << 10, records = 2048;
  size_t in_flight = 8;  // at least 1
};

class BatchWriter {
 public:
  // `mapping` is that of the records' routing keys. `fence` is the table's if it is closed, otherwise 0.
  BatchWriter(Client& client, std::string table, const model::KeyMapping& mapping, base::Duration timeout,
              uint64_t fence = 0, BatchLimits limits = {})
      : client_(client),
        table_(std::move(table)),
        mapping_(mapping),
        timeout_(timeout),
        fence_(fence),
        limits_(limits) {}

  base::Status add(const RecordView& record);
  // Waits until every record is acknowledged. More records may be added afterwards.
  base::Status finish() { return send(0); }

 private:
  struct Replies {
    base::Transfer transfer;
    base::Status status = base::ok();
  };
  base::Status send(size_t pending_max);

  Client& client_;
  std::string table_;
  const model::KeyMapping& mapping_;
  base::Duration timeout_;
  uint64_t fence_;
  BatchLimits limits_;
  std::vector<model::BatchOp> batch_;
  size_t bytes_ = 0;
  std::shared_ptr<Replies> replies_ =
      std::make_shared<Replies>(Replies{base::Transfer({.window_first = limits_.bytes})});
};

}  // namespace cantle::client

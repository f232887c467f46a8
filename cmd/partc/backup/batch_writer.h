// BatchWriter: writes records with distinct keys in large batches, several at a time.
#pragma once

#include "cmd/partc/backup/data_file.h"
#include "lib/client/client.h"
#include "lib/model/key_mapping.h"

namespace cantle::backup {

class BatchWriter {
 public:
  // `mapping` is that of the records' routing keys. `fence` is the table's if it is closed, otherwise 0.
  BatchWriter(client::Client& client, std::string table, const model::KeyMapping& mapping, base::Duration timeout,
              uint64_t fence = 0)
      : client_(client), table_(std::move(table)), mapping_(mapping), timeout_(timeout), fence_(fence) {}

  base::Status add(const Record& record);
  // Waits until every record is acknowledged.
  base::Status finish() { return send(0); }

 private:
  struct Replies {
    size_t pending = 0;
    base::Status status = base::ok();
  };
  base::Status send(size_t pending_max);

  client::Client& client_;
  std::string table_;
  const model::KeyMapping& mapping_;
  base::Duration timeout_;
  uint64_t fence_;
  std::vector<model::BatchOp> batch_;
  size_t bytes_ = 0;
  std::shared_ptr<Replies> replies_ = std::make_shared<Replies>();
};

}  // namespace cantle::backup

// DirectReads: runs a client's read-only transactions without a coordinator (logic/direct_read.h).
//
// The reads of one loop iteration share one txn.get per server and table. A read that cannot finish this way goes to a
// coordinator with the rest of its time, so this class never retries and reports no error. Internal to lib/client.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/txn/logic/seen_positions.h"
#include "lib/common/model/messages/txn_get.h"

namespace cantle::client {

// Client::txn() for valid operations that fit in one request, without direct reads.
void coordinate_txn(Client& client, std::vector<model::TxnOp> ops, const TxnOptions& options,
                    Done<model::TxnReply> done);

class DirectReads {
 public:
  explicit DirectReads(Client& client) : client_(client) {}

  // `ops` must be valid.
  bool accepts(const std::vector<model::TxnOp>& ops, const TxnOptions& options) const;
  void read(std::vector<model::TxnOp> ops, const TxnOptions& options, Done<model::TxnReply> done);

 private:
  struct Read;
  struct Message;
  class Round;
  using ReadPtr = std::shared_ptr<Read>;

  void enqueue(ReadPtr read);
  void flush();
  const model::ServerId* choose_server(const model::Partition& partition) const;
  void send(const std::shared_ptr<Message>& message);
  void receive(const Message& message, const base::Result<std::string_view>& result);
  void note_failure(const Message& message, const base::Error& error);
  std::vector<const model::TxnPosition*> note_partitions(const Message& message, const model::TxnGetReply& reply);
  void note_miss(const model::PartitionId& partition, const model::ServerId& server);
  void reply(Read& read);
  void coordinate(Read& read);

  Client& client_;
  std::map<std::string, std::vector<ReadPtr>> queued_;  // by table
  size_t keys_ = 0;                                     // of unfinished reads
  base::Instant paused_until_;
  proto::txn::SeenPositions seen_;
  std::unordered_map<model::PartitionId, size_t> misses_;  // answers that named no leader
  base::Lifetime lifetime_;
};

}  // namespace cantle::client

// PeerRequests: answers the requests that other servers and replpush send to push replicas.
#pragma once

#include "cmd/partd/requests/scans.h"
#include "cmd/partd/tombstones/horizon_guard.h"
#include "cmd/partd/wire/push_read_batch.h"
#include "lib/common/base/lifetime.h"

namespace cantle::partd {

class PeerRequests {
 public:
  PeerRequests(io::Loop& loop, const store::Identity& identity, store::Engine& engine, ParkedRequests& parked,
               PushHost& push, Scans& scans, HorizonGuard& guard, Repair& repair, std::function<void()> maybe_ready)
      : loop_(loop),
        identity_(identity),
        engine_(engine),
        parked_(parked),
        push_(push),
        scans_(scans),
        guard_(guard),
        repair_(repair),
        maybe_ready_(std::move(maybe_ready)) {}

  void add_handlers(rpc::Server& server);
  uint64_t received_count() const { return received_; }

 private:
  void serve_push_write(const std::shared_ptr<model::PushWrite>& message, rpc::Responder responder);
  void serve_push_read(const std::shared_ptr<model::PushRead>& message, rpc::Responder responder);
  void serve_push_reads(const std::shared_ptr<model::PushReadBatch>& message, const rpc::Responder& responder);
  void push_read(const std::shared_ptr<model::PushRead>& message, const rpc::Responder& responder, bool loaded = false);
  // The groups before `next` have had their records loaded from disk.
  void push_reads(const std::shared_ptr<model::PushReadBatch>& message, const rpc::Responder& responder, size_t next);
  void push_scan(const std::shared_ptr<model::PushScan>& message, const rpc::Responder& responder);
  void serve_bulk_begin(const std::shared_ptr<model::BulkBegin>& message, rpc::Responder responder);
  model::BulkBeginReply begin_reply(const model::BulkBegin& message, const model::PartitionId& log);
  void serve_bulk_block(const std::shared_ptr<model::BulkBlock>& message, rpc::Responder responder);
  void serve_snapshot(std::shared_ptr<model::BulkBlock> message, rpc::Responder responder);
  void serve_bulk_end(const std::shared_ptr<model::BulkEnd>& message, rpc::Responder responder);
  void serve_digest(const std::shared_ptr<model::Digest>& message, rpc::Responder responder);
  void serve_epochs(const std::shared_ptr<model::Epochs>& message, rpc::Responder responder);
  template <class Message>
  void admitted(std::shared_ptr<Message> message, push::Purpose purpose, rpc::Responder responder,
                std::function<void(const model::PartitionId&)> act, bool parked = false);
  // The machine answers by itself; only a map that is missing is waited for here.
  template <class Message, class Feed>
  void received(std::shared_ptr<Message> message, push::Purpose purpose, rpc::Responder responder, Feed feed,
                bool parked = false);

  io::Loop& loop_;
  const store::Identity& identity_;
  store::Engine& engine_;
  ParkedRequests& parked_;
  PushHost& push_;
  Scans& scans_;
  HorizonGuard& guard_;
  Repair& repair_;
  std::function<void()> maybe_ready_;
  uint64_t received_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

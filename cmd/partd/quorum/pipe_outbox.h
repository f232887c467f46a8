// PipeOutbox: collects the replication messages for each peer, and sends them as one pipe.batch before the event loop
// waits again, or earlier if the batch is full.
//
// Batches take the small lane. The caller sends any other message by itself, after the peer's batch.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "cmd/partd/links.h"
#include "cmd/partd/wire/pipe_batch.h"
#include "lib/common/io/loop.h"

namespace cantle::partd::quorum {

class PipeOutbox final : public io::Flushable {
 public:
  // `before_flush` may add entries.
  PipeOutbox(io::Loop& loop, Links& links, std::function<void()> before_flush)
      : loop_(loop), links_(links), before_flush_(std::move(before_flush)) {}
  ~PipeOutbox() { loop_.forget(*this); }
  PipeOutbox(const PipeOutbox&) = delete;
  PipeOutbox& operator=(const PipeOutbox&) = delete;

  // The batch for a message of about this size. Null if the lane needs a separate message; the batch has then been
  // sent.
  wire::PipeBatchWriter* batch_for(const model::ServerId& to, size_t bytes, LinkStream stream);
  void send_now(const model::ServerId& to) { send(peer(to)); }
  void flush() override;

 private:
  struct Peer {
    model::ServerId server;
    const proto::StreamLanes* lanes = nullptr;
    bool unflushed = false;
    wire::PipeBatchWriter batch;
  };
  Peer& peer(const model::ServerId& server);
  void send(Peer& to);

  io::Loop& loop_;
  Links& links_;
  std::function<void()> before_flush_;
  std::map<model::ServerId, Peer> peers_;
  std::vector<Peer*> unflushed_;
};

}  // namespace cantle::partd::quorum

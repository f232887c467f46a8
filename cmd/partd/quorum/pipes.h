// Pipes: both ends of the replication streams (pipe.* messages) between a leader and its followers.
//
// A follower forwards a block in the form in which it arrived.
#pragma once

#include <deque>
#include <map>
#include <unordered_map>

#include "cmd/partd/quorum/delay_reports.h"
#include "cmd/partd/quorum/log_writer.h"
#include "cmd/partd/quorum/logic/block_assembler.h"
#include "cmd/partd/quorum/pipe_outbox.h"
#include "cmd/partd/quorum/transport.h"
#include "lib/common/io/timer.h"

namespace cantle::partd::quorum {

constexpr size_t kOpensMost = 64;  // of pipes to one server, not answered yet

class Pipes {
 public:
  Pipes(io::Loop& loop, ReplicaSet& replicas, Transport& transport, LogWriter& log, DelayReports& reports)
      : loop_(loop), replicas_(replicas), transport_(transport), log_(log), reports_(reports) {}

  void add_handlers(rpc::Server& server);
  void limit_partial_blocks(size_t bytes) { assembler_.limit_bytes(bytes); }

  // Leader.
  void perform(Replica& r, proto::quorum::SendOpen& e);
  void perform(Replica& r, proto::quorum::SendCut& e);
  void perform(Replica& r, proto::quorum::SendBlock& e);
  void perform(Replica& r, proto::quorum::SendCommit& e);
  // Follower.
  void perform(Replica& r, proto::quorum::AnswerOpen& e);
  void perform(Replica& r, proto::quorum::SendAck& e);
  void perform(Replica& r, proto::quorum::Forward& e);

 private:
  struct Opening {
    std::deque<std::pair<model::AssignmentId, proto::quorum::SendOpen>> waiting;
    size_t out = 0;
  };
  struct Notice {
    base::Instant due;
    ReplicaHandle leader = 0;
    proto::quorum::SendCommit commit;
  };
  template <class Message>
  void call_pipe(Replica& r, std::string_view method, const model::Hop& to, model::Epoch epoch, uint64_t generation,
                 const Message& message, const std::function<void()>& answered);
  void open_pipes(const model::ServerId& server);
  bool batch_block(const Replica& r, const proto::quorum::SendBlock& e, const Built& block);
  void send_notice(const Replica& r, const proto::quorum::SendCommit& e);
  void send_due_notices();
  void serve_batch(const rpc::Call& call);
  void serve_commit(Replica& r, const model::PipeCommit& message);
  void serve_ack(Replica& r, const model::PipeAck& message);
  void serve_block(const rpc::Call& call);
  void serve_part(const rpc::Call& call);
  void deliver(Replica& r, Block&& block);

  io::Loop& loop_;
  ReplicaSet& replicas_;
  Transport& transport_;
  LogWriter& log_;
  DelayReports& reports_;
  std::map<model::ServerId, Opening> opening_;  // pipes to it
  std::unordered_map<proto::quorum::CallId, rpc::Responder> opens_;
  proto::quorum::CallId last_id_ = 0;
  proto::quorum::BlockAssembler assembler_;
  bool serving_batch_ = false;
  std::deque<Notice> notices_;  // of the commits of the last few milliseconds
  io::Timer notice_timer_{loop_, [this] { send_due_notices(); }};
  PipeOutbox outbox_{loop_, transport_.links(), [this] { send_due_notices(); }};
};

}  // namespace cantle::partd::quorum

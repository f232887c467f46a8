// Connection: one client's socket, with its flow control and deadlines. Its Pipeline runs the requests.
//
// Invariants
//   * While the client does not read its replies, requests wait. Once kRequestBytesMax of them wait they run anyway,
//     because many clients write a whole pipeline before they read. The gateway's buffer limit then applies.
//   * After the socket has closed, the connection stays in its set until its work has finished, so a drain waits for
//   it.
#pragma once

#include <list>

#include "cmd/respgate/server/pipeline.h"
#include "lib/common/io/connection_set.h"

namespace cantle::respgate {

class Connection final : public io::ConnHandler, public ClientLink, public std::enable_shared_from_this<Connection> {
 public:
  Connection(GatewayState& state, io::BufferBudget& budget, std::unique_ptr<io::Conn> conn,
             std::function<void()> closed, bool refused);

  void use_cluster_protocol() { caller_.cluster = true; }
  void use_cluster_replica_role() { caller_.cluster = caller_.cluster_replica = true; }
  void use_sentinel_protocol() { caller_.sentinel = true; }
  void use_replica_role() { caller_.replica = true; }

  // For io::ConnectionSet.
  void check_deadlines();
  void drain();
  void close() override;
  size_t count_buffered();
  base::Instant last_active() const { return caller_.active; }

 private:
  void on_bytes(io::Conn&, std::string_view bytes) override;
  void on_eof(io::Conn&) override;
  void on_drained(io::Conn&) override { process(); }
  void on_closed(io::Conn&, const base::Error&) override { close(); }

  void send(const Reply& reply, bool resp3) override;
  void push(const Reply& message) override;
  void process() override;
  size_t input_bytes() const override { return pipeline_->unparsed_bytes(); }
  size_t output_bytes() const override { return conn_ ? conn_->unsent() + held_bytes_ : 0; }
  void await_announcement() override;

  void release_output();
  void watch_for_stall();
  bool congested();
  void release_when_done();
  void check_budget();

  GatewayState& gateway_;
  io::BufferBudget& budget_;
  std::unique_ptr<io::Conn> conn_;  // null once closed
  std::function<void()> closed_;
  const std::shared_ptr<Pipeline> pipeline_;
  Caller& caller_;
  size_t buffered_ = 0;          // this connection's share of the budget
  std::list<std::string> held_;  // output, in one part for each announcement that it waits for
  size_t held_bytes_ = 0;
  uint64_t awaited_round_ = 0;
  uint64_t batches_ = 0, stalled_batch_ = UINT64_MAX;  // the latter: the value of batches_ at the last stall
  bool refused_ = false, processing_ = false, eof_ = false;
};

}  // namespace cantle::respgate

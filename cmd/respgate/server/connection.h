// Connection: one client's socket.
//
// Invariants
//   * Requests take effect and are answered in order. The requests that have arrived run together, and the next ones
//     start when those have finished.
//   * While the client does not read its replies, requests wait. Once kRequestBytesMax of them wait they run anyway,
//     because many clients write a whole pipeline before they read. The gateway's buffer limit then applies.
//   * Work in progress keeps the object alive, even after the socket has closed.
#pragma once

#include "cmd/respgate/server/caller.h"
#include "lib/io/connection_set.h"

namespace cantle::respgate {

class Connection final : public io::ConnHandler, public std::enable_shared_from_this<Connection> {
 public:
  Connection(GatewayState& gateway, io::BufferBudget& budget, std::unique_ptr<io::Conn> conn,
             std::function<void()> closed, bool refused);

  // For io::ConnectionSet.
  void check_deadlines();
  void drain();
  void close();
  size_t count_buffered();
  base::Instant last_active() const { return active_; }

 private:
  void on_bytes(io::Conn&, std::string_view bytes) override;
  void on_eof(io::Conn&) override;
  void on_drained(io::Conn&) override { process(); }
  void on_closed(io::Conn&, const base::Error&) override { close(); }

  void process();
  bool congested();
  bool has_work();
  bool read_request();
  void fill_batch();
  void start_async(const Command* command);
  void run_batch();
  void send_replies();

  io::BufferBudget& budget_;
  std::unique_ptr<io::Conn> conn_;  // null once closed
  std::function<void()> closed_;
  Caller caller_;
  Parser parser_;
  std::optional<Args> request_;           // parsed, but not yet started
  std::vector<Unit> batch_;               // admitted, but not yet answered
  std::optional<Table> batch_table_;      // RESET clears the caller's
  size_t window_ = kUnitsPerTransaction;  // units to submit at once; shrinks while they do not fit
  size_t batch_bytes_ = 0;
  size_t buffered_ = 0;  // this connection's share of the budget
  base::Instant active_, batch_start_;
  bool refused_ = false, busy_ = false, processing_ = false, eof_ = false;
};

}  // namespace cantle::respgate

// Server: an HTTP/1.1 server on the event loop, with limits on connections, sizes and time.
//
//   http::Server server(loop, {}, [](const http::ExchangePtr& exchange) { exchange->respond({.body = "{}"}); });
//   TRY(server.listen(address));
//
// The handler must answer every exchange within a deadline of its own. It can treat HEAD like GET.
// Threads: the loop's.
#pragma once

#include <map>

#include "lib/http/exchange.h"
#include "lib/http/options.h"
#include "lib/io/listener.h"
#include "lib/io/log_gate.h"
#include "lib/io/timer.h"

namespace cantle::http {

struct Context;

class Server {
 public:
  Server(io::Loop& loop, Options options, Handler handler);
  ~Server();

  base::Status listen(const io::Address& address);                                // with the loop's TLS settings
  base::Status listen(const io::Address& address, std::shared_ptr<io::Tls> tls);  // null: plaintext
  io::Address address() const { return listeners_.back()->address(); }  // of the last listen(), with its actual port
  size_t connections() const { return connections_.size(); }
  // Stops accepting, answers the requests in progress, cuts streams short and calls `done` when no connection is left.
  void drain(std::function<void()> done);

 private:
  void accept(std::unique_ptr<io::Conn> conn);
  void remove(uint64_t id);
  void tick();
  void shed_output();

  std::unique_ptr<Context> context_;
  std::map<uint64_t, std::shared_ptr<Connection>> connections_;
  uint64_t next_id_ = 0;
  std::vector<std::unique_ptr<io::Listener>> listeners_;
  std::function<void()> drained_;
  io::Timer timer_;  // runs while there are connections
  io::Timer shed_timer_;
  io::LogGate shed_log_;
};

}  // namespace cantle::http

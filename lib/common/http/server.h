// Server: an HTTP/1.1 server on the event loop, with limits on connections, sizes and time.
//
//   http::Server server(loop, {}, [](const http::ExchangePtr& exchange) { exchange->respond({.body = "{}"}); });
//   TRY(server.listen(address, loop.tls()));
//
// The handler must answer every exchange within a deadline of its own. It can treat HEAD like GET.
// Threads: the loop's.
#pragma once

#include "lib/common/http/exchange.h"
#include "lib/common/http/options.h"
#include "lib/common/io/connection_set.h"

namespace cantle::http {

struct Context;

class Server {
 public:
  Server(io::Loop& loop, Options options, Handler handler);
  ~Server();

  base::Status listen(const io::Address& address, std::shared_ptr<io::Tls> tls);  // null: plaintext
  io::Address address() const { return address_; }  // of the last listen(), with its actual port
  size_t connections() const { return connections_.size(); }
  // Stops accepting, answers the requests in progress, cuts streams short and calls `done` when no connection is left.
  void drain(std::function<void()> done);

 private:
  std::unique_ptr<Context> context_;
  io::ConnectionSet<Connection> connections_;
  io::Address address_;
};

}  // namespace cantle::http

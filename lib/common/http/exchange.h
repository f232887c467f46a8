// Exchange: one request and its response. Call respond(), or start_stream(), write() and end_stream(), now or later.
//
// Ownership: may outlive its connection and its server. Once it is closed(), its methods do nothing.
#pragma once

#include <functional>
#include <memory>

#include "lib/common/http/message.h"
#include "lib/common/http/reservation.h"
#include "lib/common/io/sender.h"

namespace cantle::http {

class Connection;

class Exchange {
 public:
  Exchange(Connection& connection, Request request, std::unique_ptr<Reservation> reservation,
           std::shared_ptr<io::Sender> sender)
      : connection_(&connection),
        request_(std::move(request)),
        reservation_(std::move(reservation)),
        sender_(std::move(sender)) {}

  Request& request() { return request_; }
  io::Sender& sender() { return *sender_; }
  // The response is complete, or the client has gone.
  bool closed() const { return connection_ == nullptr; }

  void respond(const Response& response);

  // `shutdown_notice`, a literal, ends the stream if the server cuts it short to shut down.
  void start_stream(const Response& head, std::string_view shutdown_notice = {});
  bool streaming() const { return streaming_; }
  void write(std::string_view bytes);
  void end_stream();
  // Closes the connection without the final chunk or, if the stream has no chunks, with a reset. Either way, the
  // client sees a truncated response.
  void abort_stream();
  // Calls `resume` as soon as there is room for more output, which may be at once. Drops it if the exchange closes.
  void when_writable(std::function<void()> resume);
  // Treats the end of the client's input as a disconnect from now on, as a stream does. TCP reports a client that has
  // gone like one that has only closed its sending side. Returns false if that has already happened.
  bool close_at_eof();
  // Called from the loop after the exchange has closed.
  void on_closed(std::function<void()> closed) { on_closed_ = std::move(closed); }

 private:
  friend class Connection;
  Connection* connection_;
  Request request_;
  std::unique_ptr<Reservation> reservation_;
  std::shared_ptr<io::Sender> sender_;
  bool streaming_ = false, closes_at_eof_ = false;
  std::string_view shutdown_notice_;
  std::function<void()> resume_, on_closed_;
};

using ExchangePtr = std::shared_ptr<Exchange>;
using Handler = std::function<void(const ExchangePtr&)>;

}  // namespace cantle::http

// Connection: the server side of one HTTP connection. Internal to lib/http.
//
// Invariants
//   * One request is handled at a time, so pipelined requests take effect and are answered in order.
//   * No request is started while the output is congested, and reading pauses once kHeaderBytesMax of input wait.
//   * The handler is never called from inside a method of Exchange.
#pragma once

#include "lib/http/exchange.h"
#include "lib/http/options.h"
#include "lib/http/parser.h"
#include "lib/io/conn.h"

namespace cantle::http {

// State shared by the connections of a server.
struct Context {
  io::Loop& loop;
  Options options;
  Handler handler;
  std::shared_ptr<Usage> usage = std::make_shared<Usage>();
  std::string date{};  // for the Date header
};

class Connection final : public io::ConnHandler, public std::enable_shared_from_this<Connection> {
 public:
  // `closed` must release the connection.
  Connection(Context& context, std::unique_ptr<io::Conn> conn, std::function<void()> closed);
  ~Connection();

  void check_deadlines();
  void drain();  // closes after the current response; cuts a stream short
  // Answers the first request with this error. Waiting for the request lets a TLS handshake finish.
  void refuse(Rejection why) { refusal_ = std::move(why); }

  // For Exchange.
  void write_response(const Response& response, bool stream);
  void write_chunk(std::string_view bytes);
  void end_exchange(bool complete);
  bool congested() const { return conn_->unsent() >= io::kOutputHigh; }

 private:
  void on_bytes(io::Conn&, std::string_view bytes) override;
  void on_eof(io::Conn&) override;
  void on_drained(io::Conn&) override;
  void on_closed(io::Conn&, const base::Error&) override { close(); }

  void process();
  bool read_request();
  bool reserve(size_t body_bytes);
  void reject(const Rejection& why);
  void detach();
  void close();

  Context& context_;
  std::unique_ptr<io::Conn> conn_;
  std::function<void()> closed_;
  Parser parser_;
  std::string input_;
  ExchangePtr exchange_;
  std::optional<Rejection> refusal_;
  std::unique_ptr<Reservation> reservation_;  // of the request being received
  uint64_t sent_ = 0;                         // bytes_out() at the last deadline check
  base::Instant request_start_, active_;
  bool receiving_ = false, continued_ = false, processing_ = false, paused_ = false;
  bool eof_ = false, last_request_ = false;
};

}  // namespace cantle::http

// Connection: the server side of one HTTP connection. Internal to lib/common/http.
//
// Invariants
//   * One request is handled at a time, so pipelined requests take effect and are answered in order.
//   * No request is started while the output is congested, and reading pauses once kHeaderBytesMax of input wait.
//   * The handler is never called from inside a method of Exchange.
//   * An incomplete response never looks complete: it lacks announced bytes or its final chunk, or ends with a reset.
//   * A client may read as slowly as it likes, as long as it accepts some output within each idle timeout.
#pragma once

#include "lib/common/http/exchange.h"
#include "lib/common/http/options.h"
#include "lib/common/http/parser.h"
#include "lib/common/io/connection_set.h"

namespace cantle::http {

// State shared by the connections of a server.
struct Context {
  io::Loop& loop;
  Options options;
  Handler handler;
  std::shared_ptr<Usage> usage = std::make_shared<Usage>();
  std::string date{};  // the Date header for date_second
  base::WallMs date_second = 0;
  io::BufferBudget unsent{options.unsent_bytes_max};
};

class Connection final : public io::ConnHandler, public std::enable_shared_from_this<Connection> {
 public:
  // `closed` must release the connection.
  Connection(Context& context, std::unique_ptr<io::Conn> conn, std::function<void()> closed);
  ~Connection();

  void check_deadlines();
  void drain();             // closes after the current response; cuts a stream short
  void close();             // at once
  size_t count_buffered();  // also updates the total in the context
  base::Instant last_active() const { return active_; }
  // Answers the first request with this error. Waiting for the request lets a TLS handshake finish.
  void refuse(Rejection why) { refusal_ = std::move(why); }

  // For Exchange.
  void write_response(const Response& response, bool stream);
  void write_chunk(std::string_view bytes);
  void end_exchange(bool complete);
  bool at_eof() const { return eof_; }
  bool congested();  // if so, on_drained follows
  // Ignores the server's total, and requests no on_drained.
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
  void start_request();
  void wrote();
  void detach();

  Context& context_;
  std::unique_ptr<io::Conn> conn_;
  std::function<void()> closed_;
  Parser parser_;
  std::string input_;
  ExchangePtr exchange_;
  const std::shared_ptr<io::Sender> sender_ = std::make_shared<io::Sender>();
  std::optional<Rejection> refusal_;
  std::unique_ptr<Reservation> reservation_;  // of the request being received
  int64_t delivered_ = 0;                     // bytes_delivered() at the last deadline check
  size_t unsent_ = 0;                         // this connection's part of Context::unsent
  base::Instant request_start_, active_;
  bool receiving_ = false, continued_ = false, processing_ = false, paused_ = false;
  bool eof_ = false, last_request_ = false, draining_ = false;
  bool delivering_ = false;  // the client has not yet accepted all output
  bool unframed_ = false;    // the response ends with the connection
  bool cut_off_ = false;     // the last response is incomplete
};

}  // namespace cantle::http

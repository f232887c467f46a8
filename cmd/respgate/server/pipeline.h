// Pipeline: runs the requests of one connection.
//
// Invariants
//   * Requests take effect and are answered in order. Those that have arrived run together as a batch, and the next
//     ones start when it has finished.
//   * Nothing after a blocked command takes effect until it has been answered.
//   * A client that has stopped sending gets nothing from a blocking command. If the pop has already been committed,
//     its elements are pushed back. Its writes are retried only as long as io::Sender allows.
//   * Work in progress keeps the object alive. The link must live until the pipeline is closed and not busy.
#pragma once

#include "cmd/respgate/server/prerequisites.h"

namespace cantle::respgate {

constexpr size_t kBatchBytes = size_t{1} << 20;  // a batch takes no further request once it has this much

class Pipeline : public std::enable_shared_from_this<Pipeline> {
 public:
  Pipeline(GatewayState& gateway, ClientLink& link, std::string peer);

  void feed(std::string_view bytes) { parser_.feed(bytes); }
  // Starts the next batch, or the rest of the current one. False: there is nothing to start.
  bool advance();
  void end_with(const std::string& error);  // answers this after the current batch, and takes no further request
  void drain();                             // takes no further request, and gives up a blocked one without a reply
  void end_input();
  void close();

  Caller& caller() { return caller_; }
  bool busy() const { return busy_; }
  bool blocked() const { return caller_.ticket != 0; }
  bool idle() const { return !busy_ && batch_.empty(); }
  size_t unparsed_bytes() const { return parser_.buffered(); }
  size_t held_bytes() const;

 private:
  struct Request {
    Request(Unit&& admitted, bool muted) : unit(std::move(admitted)), silent(muted) {}
    Unit unit;
    bool silent = false;
  };

  bool read_request();
  void fill_batch();
  bool may_discover(const Command* command) const;
  void follow_up();
  void add_unit(Unit&& unit);
  Args take_request();
  CallerPtr shared_caller();
  template <class Next>
  auto later(Next next);
  CallerPtr start_async();
  void log_in_without_token(const Command* command);
  void await_rights();
  void run_async(const Command& command);
  void submit(size_t count);
  void batch_ran();
  void send_replies();

  bool block(Unit& unit);
  void await_turn(Unit& unit, const Wait& wait);
  bool still_blocked();
  void discard_batch();

  Caller caller_;
  Parser parser_;
  Args request_;                          // parsed, but not yet started; empty if there is none
  std::vector<Request> batch_;            // admitted, but not yet answered
  size_t window_ = kUnitsPerTransaction;  // units to submit at once; shrinks while they do not fit
  size_t batch_bytes_ = 0;
  base::Instant batch_start_;
  const Command* command_ = nullptr;  // of the last request
  bool large_replies_ = false;        // in the last batch that read keys
  bool busy_ = false;
  bool prerequisite_met_ = false, rights_refreshed_ = false;  // of request_
  bool draining_ = false, input_ended_ = false, closed_ = false;
};

}  // namespace cantle::respgate

// Session: one connection of a Server: finds the frames in what comes, calls the handlers, takes the answers.
// Internal to lib/rpc.
//
// Invariants
//   * `pending_` begins where a frame begins; `scanner` has looked at a prefix of it.
//   * While `held_` nothing is read or parsed; resume() goes on.
// Ownership: the Server's table and the Responders share it; `core` is null once the Server is gone, `conn_`
// once the connection is.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "lib/common/io/conn.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/access/guard.h"
#include "lib/common/rpc/logic/read_progress.h"
#include "lib/common/rpc/reply_budget.h"
#include "lib/common/rpc/server.h"
#include "lib/common/wire/frame.h"

namespace cantle::rpc {

struct Responder::Pending {
  Pending(std::shared_ptr<Session> s, uint32_t id) : session(std::move(s)), msgid(id) {}
  Pending(const Pending&) = delete;
  Pending& operator=(const Pending&) = delete;
  ~Pending();
  void report(size_t bytes_out, const base::Error* error);  // to the server's observer
  std::shared_ptr<Session> session;                         // null once answered
  uint32_t msgid;
  std::string_view method;  // a key of the server's handlers
  base::Instant arrived;
  model::PartitionId partition;
  size_t bytes_in = 0;
  std::shared_ptr<Guard> auditor;  // null unless the request is in the audit log
  uint64_t audit_id = 0;
  std::function<void(base::Result<std::string_view>)> local;  // instead of a session
  std::function<void()> on_answer;
  uint64_t round = 0;  // it counts in Session::active while this is the session's round
  bool refusable = false;
};

struct Session final : io::ConnHandler, std::enable_shared_from_this<Session> {
  Session(Server::Core& server, uint64_t number, std::unique_ptr<io::Conn> connection);

  // Which of the server's connection limits it counts against.
  enum class Slot : uint8_t { reserve, client, unidentified };
  void set_slot(Slot slot);

  base::Instant accepted_at() const { return accepted_at_; }

  void start() { conn_->start(*this); }
  bool connected() const { return conn_ && !conn_->finishing(); }
  void answer(uint32_t msgid, std::string_view result);
  void answer(uint32_t msgid, std::string_view result, std::span<const std::string_view> shared);
  base::Status admit_large_reply(bool refusable);
  void answer_error(uint32_t msgid, const base::Error& error);
  void flush_if_idle();
  void notify(std::string_view method, std::string_view params);
  void sweep(base::Instant now);  // ends it when half a frame, or its answers, took too long
  void finish();                  // answers are sent, then it closes
  void drop();                    // at once
  void shut_if_idle();            // for a drain

  // Corrects its charge in the ReplyBudget, after freeing its empty buffers if `trim` is set.
  void measure_output(bool trim);
  // Also closes the connection if it has stalled while others need the memory.
  void review_output(base::Duration interval, bool demand);

  void policy_changed();
  void serve();  // what it has read in this turn

  void on_bytes(io::Conn& conn, std::string_view bytes) override;
  void on_eof(io::Conn& conn) override;
  void on_drained(io::Conn& conn) override;
  void on_closed(io::Conn& conn, const base::Error& why) override;

  Server::Core* core;
  Caller caller;
  size_t inflight = 0;
  size_t active = 0;   // of those, the ones that count against ServerLimits::inflight
  uint64_t round = 1;  // advances when the active requests have stalled
  void set_active(Responder::Pending& request, bool counts);

 private:
  size_t consume(std::string_view bytes);  // how many bytes of whole frames were taken
  void consume_pending();
  void keep(std::string_view rest);
  bool must_wait();
  void hold();
  void await_answers();
  void resume();
  void resume_later();
  void dispatch(const wire::Frame& frame);
  void request(const wire::Frame& frame);
  void hello(const wire::Frame& frame);
  base::Result<std::string> greet(std::string_view params);
  base::Status log_in(std::string_view token);
  base::Status authorize(const Call& call, bool registered);
  void claim_reserve(bool as_server, bool as_admin);
  base::Status require_slot();
  bool displace(size_t limit, size_t (*usage)(const Session&));
  void reject(std::string_view problem);
  void say_last(const base::Error& error);
  void answered();
  void account();
  void write_blocks(uint32_t msgid, std::string_view result, std::span<const std::string_view> shared);
  void wrote(size_t bytes);

  std::unique_ptr<io::Conn> conn_;
  Slot slot_ = Slot::reserve;
  base::Instant accepted_at_{};
  Login login_;
  bool logged_in_ = false, token_only_ = false;
  const std::pair<const std::string, Server::Handler>* last_handler_ = nullptr;
  const std::pair<const std::string, Server::NotifyHandler>* last_notify_handler_ = nullptr;
  wire::FrameScanner scanner_;
  std::string pending_;
  uint64_t bytes_swept_ = 0;  // in and out at the last sweep: without change the buffers are given back
  size_t accounted_ = 0;      // bytes of pending_ in the server's total
  size_t accounted_capacity_ = 0;
  ReplyBudget::Charge charge_;
  ReadProgress progress_;
  std::optional<io::Timer> stall_timer_;
  base::Instant read_at_{}, eof_since_{};
  base::Instant partial_since_{};  // when the frame in pending_ began to arrive
  bool partial_ = false;
  bool ready_ = false;  // will be served in this turn
  bool held_ = false, consuming_ = false, resume_queued_ = false, eof_ = false;
  uint64_t turn_ = 0;
  size_t turn_calls_ = 0;
};

}  // namespace cantle::rpc

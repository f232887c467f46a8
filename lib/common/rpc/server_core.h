// The inside of a Server, shared by its sessions. Internal to lib/rpc.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "lib/common/io/listener.h"
#include "lib/common/io/log_gate.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/reply_budget.h"
#include "lib/common/rpc/server.h"
#include "lib/common/rpc/session.h"

namespace cantle::rpc {

struct MethodHash {
  using is_transparent = void;
  size_t operator()(std::string_view method) const { return std::hash<std::string_view>{}(method); }
};
template <class T>
using MethodMap = std::unordered_map<std::string, T, MethodHash, std::equal_to<>>;

struct Server::Core {
  Core(io::Loop& l, Identity i, ServerLimits limits_given);
  ~Core();

  io::Loop& loop;
  Identity identity;
  ServerLimits limits;
  Counters counters;
  std::shared_ptr<Guard> guard;
  std::shared_ptr<void> token_watch;
  MethodMap<Handler> handlers;
  MethodMap<NotifyHandler> notify_handlers;
  std::vector<std::function<void(uint64_t)>> gone;
  std::function<void(const Answered&)> observer;
  std::vector<std::unique_ptr<io::Listener>> listeners;
  std::map<uint64_t, std::shared_ptr<Session>> sessions;
  std::shared_ptr<std::vector<std::shared_ptr<Session>>> ready =
      std::make_shared<std::vector<std::shared_ptr<Session>>>();
  size_t clients = 0;               // sessions that count against limits.connections
  std::set<uint64_t> unidentified;  // sessions over that limit that may yet claim the reserve
  uint64_t turn = 0;
  size_t turn_calls = 0;  // of all sessions
  uint64_t next_number = 1;
  size_t inflight = 0;
  size_t input_bytes = 0;  // of unfinished frames
  size_t input_capacity = 0;  // of their buffers
  ReplyBudget replies{limits.output_total, [this] { measure_replies(); }};
  io::Timer review_timer{loop, [this] { review_replies(); }};
  base::Instant review_planned_at{};
  bool memory_limits_clients = false;
  io::Timer sweeper, drain_timer;
  std::function<void()> drained;
  bool draining = false, finished_all = false;
  io::LogGate malformed_gate, hello_gate, full_gate, stall_gate;

  base::Status add_listener(const std::function<base::Status(io::Listener&)>& open);
  void accept(std::unique_ptr<io::Conn> conn);
  size_t client_limit(bool local) const;
  bool has_room(const io::Listener& listener) const;
  Session* evictable() const;
  void count_refusal();
  void closed(Session& session);
  // When all have been read of whom something came. A system call between two requests costs the second what the first
  // had brought near: with 64 connections, a third of a get.
  void serve_later(std::shared_ptr<Session> session);
  bool enforces_roles() const { return guard && guard->enforcing(); }
  void policy_changed();
  void token_replaced();
  std::string access_status() const;
  std::vector<std::shared_ptr<Session>> all_sessions() const;  // a copy, because a session that closes removes itself
  void sweep();
  void measure_replies();
  // While replies take much of their budget, the connections are measured often and checked for progress.
  void plan_review();
  void review_replies();
  void begin_drain(base::Duration limit, std::function<void()> done);
  void answered();  // a request has its answer
  void check_drained();
  void end_drain();
};

}  // namespace cantle::rpc

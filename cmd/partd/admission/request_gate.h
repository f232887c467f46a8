// RequestGate applies table limits, the memory budget and the FairQueue to clients' requests before their handlers.
//
// A request that it refuses has had no effect. A request forwarded by another server has already passed that server's
// gate, so only the memory budget applies. Replication, elections and administration never pass through it.
#pragma once

#include <list>
#include <optional>
#include <string>

#include "cmd/partd/admission/logic/fair_queue.h"
#include "cmd/partd/admission/logic/memory_shortage.h"
#include "cmd/partd/admission/logic/value_budget.h"
#include "cmd/partd/admission/move_gate.h"
#include "cmd/partd/admission/table_limits.h"
#include "cmd/partd/storage.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/quota.h"
#include "lib/common/io/timer.h"

namespace cantle::partd {

class RequestGate {
 public:
  RequestGate(io::Loop& loop, rpc::Server& server, Storage& storage, Peers& peers, const Tables& tables,
              proto::admission::ValueBudget& values);

  // Wraps the handlers of client requests, which must be registered by now.
  void start();
  void map_installed(const std::string& table) { limits_.map_installed(table); }
  TableLimits& limits() { return limits_; }
  void tick();
  void report(model::StatusReply& status) const;
  // overloaded: the server is too close to its memory budget.
  base::Status check_pressure();
  // Set if requests have been refused for so long that the others have ended, and their replies are not the cause.
  // The value is shortage_cause_bytes().
  std::optional<uint64_t> memory_stuck();
  bool lasting_shortage() const { return shortage_.lasting(); }
  // Until that shortage ends, requests that lack memory fail with UNAVAILABLE, so that clients try another server.
  void redirect_clients() { redirecting_ = true; }
  // Clients have recently had to wait, so background work should slow down.
  bool overloaded() const { return loop_.now() < overloaded_until_; }

 private:
  using Queue = proto::admission::FairQueue;
  struct Route {
    proto::admission::RequestKind kind;
    TableLimits::DecodeWrite decode;
    bool txn, batch;
    std::string method;
    rpc::Server::Handler handler;
  };
  struct Waiting;

  bool congested() const { return queue_.size() != 0; }
  void serve(const Route& route, const rpc::Call& call, rpc::Responder&& responder);
  void schedule(const Route& route, const rpc::Call& call, const rpc::Responder& responder);
  // `request` is empty if it bypasses the queue.
  void run(const Route& route, const rpc::Call& call, const rpc::Responder& responder, const Queue::Request& request);
  std::string_view known_table(const Route& route, const rpc::Call& call) const;
  bool is_light(const rpc::Call& call) const;
  void refuse(const Queue::Request& request, const rpc::Responder& responder);
  void resume(const Queue::Popped& popped);
  void pump_soon();
  void pump();
  // check_pressure(), and whether there is room for another reply.
  base::Status check_memory();
  uint64_t traffic() const;  // bytes of requests, replies and held values so far
  void update_memory();
  void note_shortage();
  base::Error memory_refusal(std::string_view cause);
  std::string memory_text() const;
  void update_pacing();
  void ask_peers();

  io::Loop& loop_;
  rpc::Server& server_;
  const Storage& storage_;
  Peers& peers_;
  const Tables& tables_;
  const proto::admission::ValueBudget& values_;
  TableLimits limits_;
  MoveGate moves_{loop_, tables_, [this] { return overloaded() || loop_.now() < peer_overloaded_until_; }};
  std::list<Route> routes_;
  Queue queue_;
  std::optional<base::Quota> request_memory_;  // by table; empty without a budget
  std::string batch_table_;                    // of the last batch, if that was recent
  bool pump_planned_ = false, interactive_ = false, redirecting_ = false;
  uint64_t interactive_requests_ = 0, refused_ = 0;
  base::Instant tick_at_, sample_at_, batch_at_, ask_peers_at_, peer_interactive_until_;
  base::Instant overloaded_until_, peer_overloaded_until_;
  uint64_t memory_used_ = 0, measured_traffic_ = 0, refused_for_memory_ = 0;
  proto::admission::MemoryPressure pressure_ = proto::admission::MemoryPressure::none;
  proto::admission::MemoryShortage shortage_;
  base::Instant measure_at_, had_room_at_, short_of_memory_until_;
  io::Timer pacing_timer_;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

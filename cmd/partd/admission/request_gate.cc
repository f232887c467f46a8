#include "cmd/partd/admission/request_gate.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "cmd/partd/wire/write_methods.h"
#include "lib/common/base/log.h"
#include "lib/common/rpc/reply_budget.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/request_peek.h"

namespace cantle::partd {

using proto::admission::MemoryPressure;

namespace {

// Small requests skip the accounting while the server has no more than this many in progress.
constexpr size_t kUngatedRequests = 2048, kUngatedBytes = size_t{4} << 10;
// A request that was read longer ago has its deadline checked.
constexpr base::Duration kGateFresh = std::chrono::milliseconds(100);
constexpr base::Duration kGateTick = std::chrono::milliseconds(50);
constexpr size_t kGateStartsPerTurn = 2048;
constexpr base::Duration kOverloadMemory = std::chrono::seconds(2);

constexpr size_t kMeasureEveryBytes = size_t{4} << 20;
constexpr base::Duration kMeasureIdle = std::chrono::milliseconds(250);
constexpr base::Duration kShortOfMemoryFor = std::chrono::seconds(10);  // in the status
// Long enough for a flush of the memtable, and shorter than the time for which a large transaction repeats a request.
constexpr base::Duration kStuckAfter = std::chrono::milliseconds(1500);

constexpr base::Duration kActivityPeriod = std::chrono::milliseconds(250);
constexpr base::Duration kActivityPerPeer = std::chrono::milliseconds(25);
constexpr uint64_t kInteractiveRequests = 5;  // per period

// Empty for methods that do not pass through the gate.
std::optional<proto::admission::RequestKind> request_kind(model::Admit admit) {
  using proto::admission::RequestKind;
  switch (admit) {
    case model::Admit::get: return RequestKind::get;
    case model::Admit::scan: return RequestKind::scan;
    case model::Admit::batch: return RequestKind::batch;
    case model::Admit::write:
    case model::Admit::txn:
    case model::Admit::txn_piece: return RequestKind::write;
    case model::Admit::always:
    case model::Admit::move: break;
  }
  return std::nullopt;
}

}  // namespace

struct RequestGate::Waiting final : Queue::Job {
  const Route* route = nullptr;
  std::string params;
  rpc::Responder responder;
  base::Instant deadline;
};

RequestGate::RequestGate(io::Loop& loop, rpc::Server& server, Storage& storage, Peers& peers, const Tables& tables,
                         proto::admission::ValueBudget& values)
    : loop_(loop),
      server_(server),
      storage_(storage),
      peers_(peers),
      tables_(tables),
      values_(values),
      limits_(loop, storage.engine(), peers, tables),
      pacing_timer_(loop, [this] { pump(); }) {
  const auto& memory = storage.config().memory;
  queue_.limit_bytes(memory.request_queues);
  moves_.limit_bytes(memory.delayed_blocks);
  if (memory.budget == 0) return;
  request_memory_.emplace(memory.requests);
  values.limit(memory.values, [this](bool share_is_full) {
    return share_is_full ? base::fail(memory_refusal("values that requests have read fill their share; "))
                         : check_memory();
  });
}

void RequestGate::start() {
  for (const auto& method : model::all_methods()) {
    const auto kind = request_kind(method.admit());
    const auto* handler = server_.handler(method);
    if (!kind || handler == nullptr) continue;
    const auto* write = wire::find_write_method(method);
    const bool txn = method.admit() == model::Admit::txn || method.admit() == model::Admit::txn_piece;
    const bool batch = method.admit() == model::Admit::batch;
    routes_.push_back({*kind, write != nullptr ? write->decode : nullptr, txn, batch, method, *handler});
    const Route *route = &routes_.back(), *for_txn = nullptr;
    // A batch that stands for a transaction has a caller waiting, so it must not be paced as a bulk load.
    if (method == kRpc.batch.name()) {
      routes_.push_back(*route);
      routes_.back().kind = proto::admission::RequestKind::write;
      for_txn = &routes_.back();
    }
    server_.handle(method, [this, route, for_txn](const rpc::Call& call, rpc::Responder&& responder) {
      const bool is_txn = for_txn != nullptr && wire::is_txn_batch(call.params);
      serve(is_txn ? *for_txn : *route, call, std::move(responder));
    });
  }
  limits_.add_handlers(server_);
  moves_.start(server_);
  rpc::serve(server_, kRpc.activity, [this](const auto& reply) { reply.ok({interactive_, overloaded()}); });
}

void RequestGate::serve(const Route& route, const rpc::Call& call, rpc::Responder&& responder) {
  using proto::admission::RequestKind;
  if (auto room = check_memory(); !room) {
    // A client repeats a request on the same server after OVERLOADED, and so would never find the new leader.
    if (redirecting_) room.error().code = base::Code::unavailable;
    return responder.fail(room.error());
  }
  if (!call.caller.server) {
    if (limits_.applies_to(call.caller)) {
      const auto allowed = route.txn ? limits_.admit_txn(call.params)
                                     : limits_.admit(call.params, route.decode, route.kind == RequestKind::scan);
      if (!allowed) return responder.fail(allowed.error());
    }
    // Large transactions have their own budget, and their duration says nothing about the server's load.
    if (route.txn && route.method == kRpc.txn_add) return run(route, call, responder, {});
    if (route.kind == RequestKind::scan || route.kind == RequestKind::batch) return schedule(route, call, responder);
    // A load sends a group of one record as a put, and must not pace itself.
    if (batch_table_.empty() || route.decode == nullptr || wire::peek_table(call.params) != batch_table_)
      interactive_requests_++;
    if (congested() || !is_light(call) || loop_.now() - call.arrived > kGateFresh)
      return schedule(route, call, responder);
  } else if (request_memory_ && !is_light(call)) {
    return run(route, call, responder, {});
  }
  route.handler(call, std::move(responder));
}

bool RequestGate::is_light(const rpc::Call& call) const {
  return call.params.size() <= kUngatedBytes && server_.inflight() <= kUngatedRequests;
}

// Empty for all unknown tables, so that they share one lane and one quota.
std::string_view RequestGate::known_table(const Route& route, const rpc::Call& call) const {
  const auto table = route.txn ? wire::peek_txn_table(call.params) : wire::peek_table(call.params);
  return tables_.installed(table) ? table : "";
}

void RequestGate::schedule(const Route& route, const rpc::Call& call, const rpc::Responder& responder) {
  const auto now = loop_.now();
  const auto table = known_table(route, call);
  auto request = queue_.arrive(table, route.kind, call.params.size(), now);
  if (request.batch) {
    batch_table_ = table;
    batch_at_ = now;
  }
  if (now - call.arrived <= kGateFresh && queue_.try_start(request, now)) return run(route, call, responder, request);
  // A paced batch waits although the server has capacity.
  if (!request.batch || !queue_.pacing()) overloaded_until_ = now + kOverloadMemory;
  // A write that started later would risk an unknown outcome, which is worse for the client than a refusal.
  const auto timeout = wire::peek_deadline(call.params);
  const auto expires = call.arrived + timeout / 2;
  if (!queue_.may_wait(request, expires, now)) return refuse(request, responder);
  auto waiting = std::make_unique<Waiting>();
  waiting->route = &route;
  waiting->params = call.params;
  waiting->responder = responder;
  waiting->deadline = call.arrived + timeout;
  responder.set_queued(true);
  queue_.push(request, std::move(waiting), expires, now);
  pump_soon();
}

void RequestGate::run(const Route& route, const rpc::Call& call, const rpc::Responder& responder,
                      const Queue::Request& request) {
  std::string table;
  size_t charge = 0;
  if (request_memory_) {
    table = known_table(route, call);
    const bool has_list = route.txn || route.batch;
    charge =
        proto::admission::request_memory(call.params.size(), has_list ? wire::peek_list(call.params, "ops").count : 0,
                                         storage_.config().memory.requests);
    if (!request_memory_->take(table, charge)) {
      if (request.lane) queue_.finish(request, loop_.now());
      return responder.fail(memory_refusal("requests in progress fill their share; "));
    }
  }
  responder.on_answer(lifetime_.guard([this, started = request, table = std::move(table), charge] {
    if (charge != 0) request_memory_->release(table, charge);
    if (started.lane) queue_.finish(started, loop_.now());
    pump_soon();
  }));
  route.handler(call, responder);
}

void RequestGate::refuse(const Queue::Request& request, const rpc::Responder& responder) {
  refused_++;
  base::Error error(base::Code::overloaded, "server " + peers_.self().name +
                                                " is too busy to serve the request in time; lower the concurrency");
  // Clients wait exactly this long, so the jitter is added here. A random number would cost a system call.
  const auto least = static_cast<uint64_t>(base::to_ms(Queue::retry_after(request, loop_.now())));
  error.retry_after_ms = static_cast<uint32_t>(least + refused_ * 7919 % (2 * least));
  responder.fail(error);
}

void RequestGate::resume(const Queue::Popped& popped) {
  auto& waiting = static_cast<Waiting&>(*popped.job);
  const auto& responder = waiting.responder;
  responder.set_queued(false);
  if (!popped.started || !responder.alive()) {
    if (popped.started) queue_.finish(popped.request, loop_.now());
    return refuse(popped.request, responder);
  }
  if (const auto room = check_memory(); !room) {
    queue_.finish(popped.request, loop_.now());
    return responder.fail(room.error());
  }
  wire::replace_deadline(waiting.params, waiting.deadline - loop_.now());
  run(*waiting.route, {waiting.route->method, waiting.params, responder.caller(), loop_.now()}, responder,
      popped.request);
}

void RequestGate::pump_soon() {
  if (!congested() || std::exchange(pump_planned_, true)) return;
  loop_.next_turn(lifetime_.guard([this] {
    pump_planned_ = false;
    pump();
  }));
}

void RequestGate::pump() {
  const auto now = loop_.refresh_now();
  for (size_t i = 0; i < kGateStartsPerTurn; i++) {
    const auto popped = queue_.pop(now);
    if (!popped) {
      if (congested() && queue_.pacing() && !pacing_timer_.active()) pacing_timer_.start(std::chrono::milliseconds(1));
      return;
    }
    resume(*popped);
  }
  pump_soon();
}

void RequestGate::tick() {
  if (loop_.now() < tick_at_) return;
  tick_at_ = loop_.now() + kGateTick;
  if (loop_.now() >= measure_at_) update_memory();
  shortage_.observe(loop_.now(), pressure_);
  redirecting_ = redirecting_ && shortage_.lasting();
  limits_.tick();
  for (const auto& expired : queue_.tick(loop_.now())) resume(expired);
  update_pacing();
  ask_peers();
  pump_soon();
}

uint64_t RequestGate::traffic() const {
  const auto counters = server_.counters();
  return counters.bytes_in + counters.bytes_out + values_.charged();
}

void RequestGate::update_memory() {
  const auto& config = storage_.config();
  if (!config.memory_used) return;
  measured_traffic_ = traffic();
  memory_used_ = config.memory_used() + server_.replies().in_kernel();
  pressure_ = proto::admission::memory_pressure(memory_used_, config.memory.budget);
  queue_.set_throttled(pressure_ != MemoryPressure::none);
  measure_at_ = loop_.now() + (server_.inflight() == 0 && pressure_ == MemoryPressure::none ? kMeasureIdle : kGateTick);
  if (pressure_ != MemoryPressure::none) note_shortage();
  if (pressure_ != MemoryPressure::refuse) had_room_at_ = loop_.now();
}

std::optional<uint64_t> RequestGate::memory_stuck() {
  if (pressure_ != MemoryPressure::refuse || loop_.now() - had_room_at_ < kStuckAfter ||
      server_.replies().used() >= server_.replies().limit() / 4)
    return std::nullopt;
  return proto::admission::shortage_cause_bytes(memory_used_, storage_.config().memory.budget);
}

void RequestGate::note_shortage() {
  if (loop_.now() >= short_of_memory_until_)
    base::log(base::Level::warn, "memory-short", {{"used", memory_used_}, {"budget", storage_.config().memory.budget}});
  short_of_memory_until_ = loop_.now() + kShortOfMemoryFor;
  overloaded_until_ = loop_.now() + kOverloadMemory;
}

std::string RequestGate::memory_text() const {
  return std::to_string(memory_used_ >> 20) + " MiB in use, budget " +
         std::to_string(storage_.config().memory.budget >> 20) + " MiB";
}

base::Status RequestGate::check_memory() {
  TRY(check_pressure());
  auto& replies = server_.replies();
  if (replies.has_room(replies.limit())) return base::ok();
  return base::fail(memory_refusal("undelivered replies fill their share; "));
}

base::Status RequestGate::check_pressure() {
  // A burst of requests or replies can take much memory between two ticks.
  if (memory_used_ != 0 && traffic() - measured_traffic_ > kMeasureEveryBytes) update_memory();
  return pressure_ != MemoryPressure::refuse ? base::ok() : base::fail(memory_refusal(""));
}

base::Error RequestGate::memory_refusal(std::string_view cause) {
  constexpr uint64_t kRetryMs = 100;
  note_shortage();
  base::Error error(base::Code::overloaded, "server " + peers_.self().name + " is short of memory (" + memory_text() +
                                                "); " + std::string(cause) +
                                                "lower the concurrency, or raise its --memory-mib");
  error.retry_after_ms = static_cast<uint32_t>(kRetryMs + ++refused_for_memory_ * 7919 % (2 * kRetryMs));
  return error;
}

void RequestGate::update_pacing() {
  const auto now = loop_.now();
  if (now - batch_at_ > kActivityPeriod) batch_table_.clear();
  if (now >= sample_at_) {
    sample_at_ = now + kActivityPeriod;
    interactive_ = std::exchange(interactive_requests_, 0) >= kInteractiveRequests;
  }
  queue_.set_pacing(queue_.loading(now) && (interactive_ || now < peer_interactive_until_));
}

// Bulk loads and moves also occupy other replicas, so they are paced for the clients of those servers too.
void RequestGate::ask_peers() {
  const auto now = loop_.now();
  if (!queue_.loading(now) && !moves_.active()) return;
  if (now < ask_peers_at_) return;
  const auto partners = tables_.partners();
  const auto period = std::max(kActivityPeriod, kActivityPerPeer * std::ssize(partners));
  ask_peers_at_ = now + period;
  for (const auto& server : partners)
    rpc::call(peers_.links(), server, kRpc.activity, {}, 2 * period,
              lifetime_.guard([this, period](const base::Result<model::ActivityReply>& activity) {
                if (activity && activity->interactive) peer_interactive_until_ = loop_.now() + 2 * period;
                if (activity && activity->overloaded) peer_overloaded_until_ = loop_.now() + 2 * period;
              }));
}

void RequestGate::report(model::StatusReply& status) const {
  status.counts.push_back({"requests_queued", queue_.size()});
  status.counts.push_back({"requests_shed", refused_});
  status.counts.push_back({"move_parts_delayed", moves_.delayed()});
  status.counts.push_back({"memory_budget_bytes", storage_.config().memory.budget});
  status.counts.push_back({"memory_used_bytes", memory_used_});
  status.counts.push_back({"memory_refusals", refused_for_memory_});
  status.counts.push_back({"memory_reply_bytes", server_.replies().used()});
  limits_.report(status);
  if (loop_.now() < short_of_memory_until_ || shortage_.lasting())
    status.problems.push_back(
        {"memory-short",
         {},
         {},
         "the server has slowed or refused requests for lack of memory (" + memory_text() + ")" +
             (shortage_.lasting() ? ", and gives its leaderships to fit servers until its memory use stays low" : ""),
         "raise its --memory-mib or its cgroup's limit, or move replicas to other servers"});
  if (server_.full())
    status.problems.push_back(
        {"connections-full",
         {},
         {},
         "the server has reached its limit of client connections and refuses new ones",
         "close idle clients, or restart it with a higher --max-connections and open file limit"});
}

}  // namespace cantle::partd

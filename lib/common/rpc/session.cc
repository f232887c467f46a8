#include "lib/common/rpc/session.h"

#include "lib/common/base/check.h"
#include "lib/common/base/compare.h"
#include "lib/common/base/log.h"
#include "lib/common/io/tls.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/server_core.h"

namespace cantle::rpc {
namespace {

// Beside the fixed time for a frame: what the slowest acceptable sender gets through in a second.
constexpr size_t kSlowestBytesPerSecond = size_t{64} << 10;
// What came at once and is larger is not a bundle of small requests, and is served where it lies.
constexpr size_t kGatheredMax = size_t{16} << 10;
// Once a loop iteration has served this many calls, each client gets only a few, so that heartbeats stay on time.
constexpr size_t kLongTurnCalls = 8192, kCallsPerLongTurn = 16;
constexpr size_t kHelloBytesMax = 1024;
constexpr size_t kFrameOverhead = 8;
constexpr size_t kOutputPiece = size_t{2} << 20;
// What TLS and the kernel may copy of a large reply before the connection is next measured.
constexpr size_t kTransitBytes = size_t{256} << 10;
constexpr base::Duration kIdentifyWithin = std::chrono::seconds(3);
// For half of a connection's requests to be answered. Far below the time for which a transaction reserves its keys.
constexpr base::Duration kStalledAfter = std::chrono::milliseconds(25);

// A connection usually repeats its last method. Handlers are never removed, so `last` stays valid.
template <class Map>
auto* find_handler(const Map& handlers, std::string_view method, const typename Map::value_type*& last) {
  if (last != nullptr && base::equal_bytes(last->first, method)) return last;
  const auto found = handlers.find(method);
  return last = found == handlers.end() ? nullptr : &*found;
}

}  // namespace

Responder::Pending::~Pending() {
  if (!session) return;
  const base::Error error(base::Code::faulted, "the request was dropped without an answer");
  report(0, &error);
  session->answer_error(msgid, error);
}

void Responder::Pending::report(size_t bytes_out, const base::Error* error) {
  session->set_active(*this, false);
  if (on_answer) on_answer();
  if (auditor) auditor->audit_result(audit_id, error);
  if (session->core && session->core->observer)
    session->core->observer({method, session->caller, arrived, partition, bytes_in, bytes_out, error});
}

void Responder::set_partition(const model::PartitionId& partition) const {
  if (pending_) pending_->partition = partition;
}

const Caller& Responder::caller() const { return pending_->session->caller; }
void Responder::on_answer(std::function<void()> fn) const { pending_->on_answer = std::move(fn); }

void Responder::set_queued(bool queued) const { pending_->session->set_active(*pending_, !queued); }

Responder Responder::local(std::function<void(base::Status)> done) {
  return local_with_result([done = std::move(done)](const base::Result<std::string_view>& result) {
    done(result ? base::ok() : base::fail(result.error()));
  });
}

Responder Responder::local_with_result(std::function<void(base::Result<std::string_view>)> done) {
  auto pending = std::make_shared<Pending>(nullptr, 0U);
  pending->local = std::move(done);
  return Responder(std::move(pending));
}

void Responder::set_refusable() const {
  if (pending_) pending_->refusable = true;
}

void Responder::ok(std::string_view result) const { ok_shared(result, {}); }

void Responder::ok_shared(std::string_view result, std::span<const std::string_view> parts) const {
  if (pending_ && pending_->local) return std::exchange(pending_->local, nullptr)(result);
  if (!pending_ || !pending_->session) return;
  if (result.size() >= kLargeReply)
    if (const auto room = pending_->session->admit_large_reply(pending_->refusable); !room) return fail(room.error());
  pending_->report(result.size(), nullptr);
  std::exchange(pending_->session, nullptr)->answer(pending_->msgid, result, parts);
}

void Responder::ok_and_flush(std::string_view result) const {
  const auto session = pending_ ? pending_->session : nullptr;
  ok(result);
  if (session) session->flush_if_idle();
}

void Responder::fail(const base::Error& error) const {
  if (pending_ && pending_->local) return std::exchange(pending_->local, nullptr)(base::fail(error));
  if (!pending_ || !pending_->session) return;
  pending_->report(0, &error);
  std::exchange(pending_->session, nullptr)->answer_error(pending_->msgid, error);
}

bool Responder::alive() const {
  return pending_ && (pending_->local || (pending_->session && pending_->session->connected()));
}

Session::Session(Server::Core& server, uint64_t number, std::unique_ptr<io::Conn> connection)
    : core(&server), conn_(std::move(connection)) {
  caller.connection = number;
  caller.local = conn_->kind() == io::Address::Kind::local;
  caller.peer = conn_->peer();
  accepted_at_ = core->loop.now();
}

void Session::set_active(Responder::Pending& request, bool counts) {
  if (request.round == round) --active;
  request.round = counts ? round : 0;
  if (counts) ++active;
}

void Session::set_slot(Slot slot) {
  if (slot_ == Slot::client) --core->clients;
  if (slot_ == Slot::unidentified) core->unidentified.erase(caller.connection);
  slot_ = slot;
  if (slot_ == Slot::client) ++core->clients;
  if (slot_ == Slot::unidentified) core->unidentified.insert(caller.connection);
}

// Without roles every caller may do everything, so its word is enough.
void Session::claim_reserve(bool as_server, bool as_admin) {
  const bool trusted = !core->enforces_roles() || login_.principal->permissive || login_.principal->is_server;
  caller.server = as_server && trusted;
  if (caller.server || (as_admin && (trusted || login_.principal->is_operator))) set_slot(Slot::reserve);
}

// If another principal's clients use more than half of a limit, closes the connection that uses most, or the newest.
bool Session::displace(size_t limit, size_t (*usage)(const Session&)) {
  if (!login_.principal || login_.principal->anonymous()) return false;
  struct Share {
    size_t used = 0;
    Session* largest = nullptr;
  };
  std::map<std::string_view, Share> shares;
  for (const auto& [number, other] : core->sessions) {
    if (other->slot_ != Slot::client) continue;
    const auto& who = other->login_.principal;
    auto& share = shares[who ? std::string_view(who->name) : model::access::kAnonymous];
    share.used += usage(*other);
    if (share.largest == nullptr || usage(*other) >= usage(*share.largest)) share.largest = other.get();
  }
  // Two busy principals would otherwise keep closing each other's connections.
  if (shares[login_.principal->name].used > limit / 4) return false;
  for (const auto& [name, share] : shares) {
    if (share.used <= limit / 2) continue;
    if (core->full_gate.open(core->loop.now()))
      base::log(base::Level::warn, "connection-displaced", {{"principal", name}, {"peer", share.largest->caller.peer}});
    share.largest->drop();
    return true;
  }
  return false;
}

base::Status Session::require_slot() {
  if (slot_ != Slot::unidentified) return base::ok();
  if (core->clients >= core->client_limit(caller.local) &&
      !displace(core->limits.connections, [](const Session&) { return size_t{1}; }))
    return base::fail(base::Code::unavailable, "server " + core->identity.id + " has too many connections (limit " +
                                                   std::to_string(core->limits.connections) +
                                                   "); close idle clients or raise " +
                                                   (core->memory_limits_clients ? "--memory-mib" : "--max-connections"));
  set_slot(Slot::client);
  return base::ok();
}

// A handler can close the connection, which removes the session from the server. Whoever calls consume() therefore
// holds a reference: on_bytes(), resume() and, for serve(), the server's list of ready sessions.
void Session::on_bytes(io::Conn&, std::string_view bytes) {
  auto alive = shared_from_this();
  core->counters.bytes_in += bytes.size();
  read_at_ = core->loop.now();
  if (ready_ || (pending_.empty() && bytes.size() <= kGatheredMax)) {
    keep(bytes);
    if (core && !std::exchange(ready_, true)) core->serve_later(std::move(alive));
    return;
  }
  if (pending_.empty()) {
    const auto taken = consume(bytes);
    if (conn_ && taken < bytes.size()) keep(bytes.substr(taken));
  } else {
    keep(bytes);
    if (conn_ && !held_) consume_pending();
  }
  if (core) account();
  // What could be answered at once is: this peer reads it while the next one's requests are served.
  if (conn_) conn_->send_now();
}

void Session::serve() {
  ready_ = false;
  if (core && conn_ && !held_) consume_pending();
  if (core) account();
}

// Half a frame, or frames that must wait.
void Session::keep(std::string_view rest) {
  // Clients must not be able to break the links between servers.
  // A new connection may exceed the limit by the size of a hello, to say who it is.
  const bool greeting = !logged_in_ && pending_.size() + rest.size() <= kHelloBytesMax && core->enforces_roles();
  while (!greeting && core->input_bytes + rest.size() > core->limits.input_total * (caller.server ? 2 : 1)) {
    if (displace(core->limits.input_total, [](const Session& other) { return other.accounted_; })) continue;
    ++core->counters.refused;
    return say_last({base::Code::overloaded, "too many unfinished requests on this server; retry later"});
  }
  pending_.append(rest);
}

void Session::account() {
  core->input_bytes += pending_.size() - accounted_;
  accounted_ = pending_.size();
  // A buffer keeps its size for the next large request, but not if many connections do so.
  if (core->input_capacity > core->limits.input_total / 2 && pending_.capacity() > 2 * pending_.size() + kHelloBytesMax)
    pending_.shrink_to_fit();
  core->input_capacity += pending_.capacity() - accounted_capacity_;
  accounted_capacity_ = pending_.capacity();
}

void Session::consume_pending() {
  const auto taken = consume(pending_);
  pending_.erase(0, taken);
}

size_t Session::consume(std::string_view bytes) {
  consuming_ = true;
  size_t taken = 0;
  wire::Frame frame;
  while (connected()) {
    if (must_wait()) {
      hold();
      break;
    }
    if (taken == bytes.size()) break;
    const auto outcome = scanner_.scan(bytes.substr(taken), &frame);
    if (outcome == wire::Scan::incomplete) break;
    if (outcome == wire::Scan::malformed) {
      reject(scanner_.problem());
      break;
    }
    taken += frame.size;
    scanner_.reset();
    partial_ = false;
    dispatch(frame);
  }
  consuming_ = false;
  if (!core || !connected()) return bytes.size();  // nothing more is wanted of it
  if (!partial_ && taken < bytes.size()) {
    partial_ = true;
    partial_since_ = core->loop.now();
  }
  if (eof_) shut_if_idle();
  return taken;
}

// Backpressure: the limits of one connection.
bool Session::must_wait() {
  if (active >= core->limits.inflight) {
    await_answers();
    return true;
  }
  if (conn_->unsent() >= io::kOutputHigh) return true;
  // Even its errors would pile up. review_output() resumes it.
  if (progress_.unread() >= kLargeReply && !caller.server && !core->replies.has_room(core->replies.limit())) {
    core->plan_review();
    return true;
  }
  if (turn_ != core->loop.turns()) {
    turn_ = core->loop.turns();
    turn_calls_ = 0;
    if (std::exchange(core->turn, turn_) != turn_) core->turn_calls = 0;
  }
  // Deferred calls stay buffered, so they are not deferred if the buffers are filling up.
  const bool long_turn =
      core->turn_calls >= kLongTurnCalls && !caller.server && core->input_bytes < core->limits.input_total / 2;
  if (turn_calls_ < (long_turn ? kCallsPerLongTurn : kCallsPerTurn)) return false;
  resume_later();
  return true;
}

void Session::hold() {
  if (held_) return;
  held_ = true;
  conn_->pause();
}

// Requests that wait for a lock, a leader or another server are limited where they wait.
void Session::await_answers() {
  if (core->limits.waiting == 0) return;
  if (!stall_timer_)
    stall_timer_.emplace(core->loop, [this] {
      if (inflight < core->limits.waiting) {
        ++round;
        active = 0;
      }
      resume_later();
    });
  if (!stall_timer_->active()) stall_timer_->start(kStalledAfter);
}

void Session::resume() {
  if (!held_ || consuming_ || !core || !connected()) return;
  if (active > core->limits.inflight / 2) return await_answers();
  if (stall_timer_) stall_timer_->stop();
  if (conn_->unsent() >= io::kOutputHigh) return;
  held_ = false;
  const auto alive = shared_from_this();
  consume_pending();
  if (!core) return;
  account();
  if (!held_ && connected()) conn_->resume();
}

void Session::resume_later() {
  if (resume_queued_) return;
  resume_queued_ = true;
  core->loop.next_turn([weak = weak_from_this()] {
    const auto session = weak.lock();
    if (!session) return;
    session->resume_queued_ = false;
    session->resume();
  });
}

void Session::dispatch(const wire::Frame& frame) {
  ++turn_calls_;
  ++core->turn_calls;
  switch (frame.type) {
    case wire::Frame::Type::request: return request(frame);
    case wire::Frame::Type::response: return reject("unexpected response message");
    case wire::Frame::Type::notification: break;
  }
  ++core->counters.notifications;
  const auto* found = find_handler(core->notify_handlers, frame.method, last_notify_handler_);
  if (found == nullptr || !frame.params_ok) return;
  const Call call{frame.method, frame.params, caller};
  if (authorize(call, true)) found->second(call);
}

base::Status Session::log_in(std::string_view token) {
  logged_in_ = true;
  if (!core->guard) return base::ok();
  model::access::Credentials credentials{.token_hash = model::access::hash_token(token)};
  if (!token_only_) {
    credentials.certificate = conn_->credentials().name;
    credentials.uid = conn_->credentials().uid;
  }
  return core->guard->log_in(login_, std::move(credentials), caller, core->loop.now());
}

base::Status Session::authorize(const Call& call, bool registered) {
  if (!logged_in_) TRY(log_in(""));
  auto status = base::ok();
  if (core->enforces_roles()) {
    status = core->guard->check(login_, call, registered, core->loop.now());
    caller.table_scoped = !login_.principal->is_server && !login_.principal->is_operator;
    caller.principal = login_.principal;
  } else if (!core->identity.token.empty() && !caller.greeted) {
    status = base::fail(base::Code::denied, "not authenticated; call hello with the cluster token first");
    status.error().detail = kUnauthenticated;
  }
  if (!status) ++core->counters.denied;
  return status;
}

void Session::policy_changed() {
  if (!connected() || core->guard->refresh(login_)) return;
  base::log(base::Level::notice, "access-revoked", {{"peer", caller.peer}});
  finish();
}

void Session::request(const wire::Frame& frame) {
  ++core->counters.requests;
  ++inflight;
  ++core->inflight;
  if (frame.method == "hello") return hello(frame);
  const Responder responder(std::make_shared<Responder::Pending>(shared_from_this(), frame.msgid));
  set_active(*responder.pending_, true);
  responder.pending_->arrived = read_at_;
  responder.pending_->bytes_in = frame.size;
  const Call call{frame.method, frame.params, caller, read_at_};
  const auto* found = find_handler(core->handlers, frame.method, last_handler_);
  const bool registered = found != nullptr;
  if (registered) responder.pending_->method = found->first;
  if (const auto allowed = authorize(call, registered); !allowed) return responder.fail(allowed.error());
  if (slot_ == Slot::unidentified)
    if (const auto room = require_slot(); !room) return responder.fail(room.error());
  if (core->draining) return responder.fail({base::Code::unavailable, "shutting down"});
  if (!registered) {
    ++core->counters.unknown_methods;
    return responder.fail({base::Code::invalid, "unknown method '" + base::escape(frame.method) + "'"});
  }
  if (!frame.params_ok) return responder.fail({base::Code::invalid, "params must be an array of one map"});
  if (const auto id = core->guard ? core->guard->audit_request(login_, call) : 0; id != 0) {
    responder.pending_->auditor = core->guard;
    responder.pending_->audit_id = id;
  }
  found->second(call, responder);
}

base::Result<std::string> Session::greet(std::string_view params) {
  TRY_ASSIGN(const auto said, wire::decode<Hello>(params));
  auto identity = core->identity;
  const bool probe = said.probe.value_or(false);
  if (probe && !caller.local) return wire::encode(HelloReply{});  // shows only that this port takes plaintext
  if (core->enforces_roles() || probe) identity.token.clear();  // the policy lists the valid tokens
  TRY_ASSIGN(auto reply, answer_hello(identity, said));
  if (probe) return wire::encode(reply);  // the caller stays unauthenticated
  token_only_ = token_only_ || said.token_only.value_or(false);
  const auto& tls = core->loop.tls();
  if (token_only_ && !core->enforces_roles() && identity.token.empty() && tls && tls->requires_client_certificate()) {
    base::Error error(base::Code::denied,
                      "this cluster admits clients by certificate only; a gateway needs roles or a cluster token");
    error.detail = kUnauthenticated;
    return base::fail(std::move(error));
  }
  if (said.exposed.value_or(false) && !core->enforces_roles() && identity.token.empty()) {
    base::Error error(base::Code::denied,
                      "other hosts or users can reach this gateway, but the cluster requires no token; give the "
                      "servers --roles-file or --token-file, or restart the gateway on loopback or with "
                      "--trusted-network");
    error.detail = kForbidden;
    return base::fail(std::move(error));
  }
  TRY(log_in(said.token));
  if (core->enforces_roles() && login_.principal->anonymous()) reply.anonymous = true;
  claim_reserve(!said.from.value.empty(), said.admin.value_or(false));
  // A local caller that only a certificate can identify needs this reply to try TCP.
  if (!caller.local || !reply.anonymous) TRY(require_slot());
  caller.greeted = true;
  caller.from = said.from.value;
  caller.upkeep = said.upkeep.value_or(false);
  return wire::encode(reply);
}

void Session::hello(const wire::Frame& frame) {
  const auto reply = greet(frame.params);
  if (reply) return answer(frame.msgid, *reply);
  if (reply.error().code != base::Code::unavailable) ++core->counters.denied;
  if (core->hello_gate.open(core->loop.now()))
    base::log(base::Level::notice, "hello-refused",
              {{"peer", caller.peer}, {"error", reply.error().text}, {"missed", core->hello_gate.take_missed()}});
  answer_error(frame.msgid, reply.error());
  if (connected()) finish();
}

// What cannot be understood ends this connection, and nothing else.
void Session::reject(std::string_view problem) {
  ++core->counters.malformed;
  if (core->malformed_gate.open(core->loop.now()))
    base::log(base::Level::notice, "malformed",
              {{"peer", caller.peer}, {"problem", problem}, {"missed", core->malformed_gate.take_missed()}});
  say_last({base::Code::malformed, std::string(problem)});
}

// An error for what never became a request, and then the end.
void Session::say_last(const base::Error& error) {
  wire::append_error(conn_->output(), scanner_.msgid(), error);
  conn_->wrote();
  finish();
}

base::Status Session::admit_large_reply(bool refusable) {
  if (!core) return base::ok();
  const auto code = refusable ? base::Code::overloaded : base::Code::outcome_unknown;
  // Many requests can finish at once. Closing the connection would fail all the others too.
  if (conn_->unsent() >= core->limits.output)
    return base::fail(code, "server " + core->identity.id + " dropped the reply: this connection has " +
                                std::to_string(core->limits.output >> 20) + " MiB unread; lower the concurrency");
  if (!core->replies.limited() || (!refusable && slot_ == Slot::reserve)) return base::ok();
  if (core->replies.has_room(core->replies.limit() * (refusable ? 1 : 2))) return base::ok();
  return base::fail(code, "server " + core->identity.id + " is short of memory and dropped the reply; " +
                              "lower the concurrency, or raise its --memory-mib");
}

void Session::answer(uint32_t msgid, std::string_view result) { answer(msgid, result, {}); }

void Session::answer(uint32_t msgid, std::string_view result, std::span<const std::string_view> shared) {
  if (core) {
    ++core->counters.answers;
    core->counters.bytes_out += result.size();
  }
  if (conn_ && !conn_->finishing()) {
    // Queue a backlog in pieces: doubling one large buffer would briefly take twice its memory.
    if (conn_->output().size() >= kOutputPiece)
      conn_->write_shared(core->replies.adopt(std::exchange(conn_->output(), {})));
    if (!shared.empty() || (result.size() >= kLargeReply && core->replies.limited()))
      write_blocks(msgid, result, shared);
    else
      wire::append_result(conn_->output(), msgid, result);
    wrote(result.size());
  }
  answered();
}

// A block is freed when it has been sent, unlike the connection's buffer.
void Session::write_blocks(uint32_t msgid, std::string_view result, std::span<const std::string_view> shared) {
  const auto write_own = [this](std::string_view bytes) {
    bytes.size() < kLargeReply ? conn_->write(bytes) : conn_->write_shared(core->replies.adopt(std::string(bytes)));
  };
  wire::append_result(conn_->output(), msgid, result.substr(0, 1));  // the result is the last element of its frame
  const char* next = result.data() + 1;
  for (const auto part : shared) {
    CHECK(part.data() >= next);
    write_own({next, part.data()});
    auto block = core->replies.share(part);
    if (block.use_count() > 1 && core->replies.limited()) conn_->limit_kernel_backlog();
    conn_->write_shared(std::move(block));
    next = part.data() + part.size();
  }
  write_own({next, result.data() + result.size()});
}

void Session::wrote(size_t bytes) {
  conn_->wrote();
  if (!core->replies.limited()) return;
  bytes += kFrameOverhead;
  progress_.wrote(bytes);
  core->replies.recharge(charge_, {charge_.buffers + std::min(bytes, kTransitBytes), charge_.kernel});
  core->plan_review();
}

void Session::measure_output(bool trim) {
  if (!core || !core->replies.limited()) return;
  if (trim) conn_->trim();
  const size_t unsent = conn_->unsent();
  const size_t undelivered = progress_.unread() == 0 ? unsent : conn_->undelivered();
  progress_.measured(undelivered);
  core->replies.recharge(charge_, {conn_->held(), undelivered - unsent});
}

void Session::review_output(base::Duration interval, bool demand) {
  if (!core) return;
  progress_.waited(interval);
  measure_output(true);
  if (!demand || !progress_.stalled() || caller.server) {
    if (held_) resume_later();
    return;
  }
  ++core->counters.slow_readers;
  if (core->stall_gate.open(core->loop.now()))
    base::log(base::Level::warn, "slow-reader",
              {{"peer", caller.peer}, {"unsent", progress_.unread()}, {"missed", core->stall_gate.take_missed()}});
  conn_->reset_unless_finished();  // or the kernel would keep its queue
  drop();
}

void Session::answer_error(uint32_t msgid, const base::Error& error) {
  if (core) ++core->counters.errors;
  if (conn_ && !conn_->finishing()) {
    wire::append_error(conn_->output(), msgid, error);
    wrote(error.text.size() + error.detail.size());
  }
  answered();
}

void Session::answered() {
  if (!core) return;
  --inflight;
  if (connected() && conn_->unsent() > 2 * core->limits.output) {
    ++core->counters.slow_readers;
    base::log(base::Level::warn, "slow-reader", {{"peer", caller.peer}, {"unsent", conn_->unsent()}});
    core->loop.defer([weak = weak_from_this()] {
      if (const auto session = weak.lock()) session->drop();
    });
  } else if (held_ && !consuming_ && active <= core->limits.inflight / 2) {
    resume_later();
  }
  core->answered();
  if (eof_ && !consuming_) shut_if_idle();
}

void Session::flush_if_idle() {
  if (inflight == 0 && !consuming_ && connected()) conn_->send_now();
}

void Session::notify(std::string_view method, std::string_view params) {
  if (!connected()) return;
  wire::append_notification(conn_->output(), method, params);
  wrote(method.size() + params.size());
}

void Session::sweep(base::Instant now) {
  if (!connected()) return;
  if (now - accepted_at_ >= kIdentifyWithin && !require_slot()) return finish();
  const auto bytes = conn_->bytes_in() + conn_->bytes_out();
  if (std::exchange(bytes_swept_, bytes) == bytes) {
    conn_->trim();
    if (pending_.empty()) pending_.shrink_to_fit();
    account();
  }
  measure_output(false);
  if (eof_ && now - eof_since_ >= core->limits.eof_grace) return finish();
  if (!partial_ || held_) return;
  const auto grace = std::chrono::seconds(pending_.size() / kSlowestBytesPerSecond);
  if (now - partial_since_ < core->limits.frame_timeout + grace) return;
  ++core->counters.timeouts;
  reject("the frame was not completed in time");
}

void Session::finish() {
  if (conn_) conn_->finish();
}

void Session::drop() {
  if (!conn_) return;
  conn_.reset();
  stall_timer_.reset();
  if (core && slot_ == Slot::unidentified) core->count_refusal();
  if (core) set_slot(Slot::reserve);
  auto* server = std::exchange(core, nullptr);
  if (!server) return;
  server->input_bytes -= accounted_;
  server->input_capacity -= accounted_capacity_;
  server->replies.recharge(charge_, {});
  server->closed(*this);  // may destroy this session
}

void Session::shut_if_idle() {
  if (conn_ && inflight == 0 && !held_) finish();
}

// A peer that has only shut down its sending side gets what it asked for; one that is gone looks the same.
void Session::on_eof(io::Conn&) {
  if (ready_) serve();
  if (!core || !conn_) return;
  eof_ = true;
  eof_since_ = core->loop.now();
  if (core->limits.eof_grace == base::Duration::zero()) return finish();
  shut_if_idle();
}

void Session::on_drained(io::Conn&) {
  if (core) read_at_ = core->loop.now();  // its requests waited for the link, not for this server
  resume();
}

void Session::on_closed(io::Conn&, const base::Error&) { drop(); }

}  // namespace cantle::rpc

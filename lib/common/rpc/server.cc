#include "lib/common/rpc/server.h"

#include "lib/common/base/check.h"
#include "lib/common/io/tls.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/access/own_token.h"
#include "lib/common/rpc/server_core.h"
#include "lib/common/wire/codec.h"

namespace cantle::rpc {
namespace {

constexpr size_t kLocalExtra = 16;  // connections over a Unix socket beyond the limit: an operator gets in
constexpr base::Duration kSweepEvery = std::chrono::seconds(1);
constexpr base::Duration kHelloGrace = std::chrono::seconds(1);  // for a distant peer's TLS handshake and hello
constexpr base::Duration kReviewEvery = std::chrono::milliseconds(10);
constexpr base::Duration kReviewPerSession = std::chrono::microseconds(10);
constexpr size_t kConnectionBytes = size_t{3} << 10, kTlsConnectionBytes = size_t{28} << 10;  // when idle
}  // namespace

Server::Core::Core(io::Loop& l, Identity i, ServerLimits limits_given)
    : loop(l), identity(std::move(i)), limits(limits_given), sweeper(l, [this] { sweep(); }), drain_timer(l, [this] {
        end_drain();
      }) {
  token_watch = watch_own_token(loop, [this] { token_replaced(); });
}

Server::Core::~Core() {
  if (guard) guard->on_policy_change(nullptr);
  listeners.clear();
  for (auto& [number, session] : sessions) {
    session->core = nullptr;
    session->drop();
  }
}

base::Status Server::Core::add_listener(const std::function<base::Status(io::Listener&)>& open) {
  auto listener =
      std::make_unique<io::Listener>(loop, [this](std::unique_ptr<io::Conn> conn) { accept(std::move(conn)); });
  // A peer looks like a client until its hello, so neither a new connection nor a recent one is closed to make room.
  listener->set_may_accept(
      [this, one = listener.get()] { return unidentified.empty() || has_room(*one) || evictable() != nullptr; });
  listener->set_room([this, one = listener.get()] {
    if (has_room(*one)) return true;
    auto* oldest = evictable();
    if (oldest != nullptr) oldest->drop();
    return oldest != nullptr;
  });
  TRY(open(*listener));
  const auto address = listener->address();
  if (guard && !guard->enforcing() && address.kind == io::Address::Kind::tcp && !io::is_loopback(address))
    base::log(base::Level::warn, "roles-off",
              {{"listen", to_string(address)}, {"fix", "set roles-file; see cantle-security(7)"}});
  listeners.push_back(std::move(listener));
  if (!sweeper.active()) sweeper.start(kSweepEvery, kSweepEvery);
  return base::ok();
}

void Server::Core::accept(std::unique_ptr<io::Conn> conn) {
  const auto number = next_number++;
  ++counters.accepted;
  auto session = std::make_shared<Session>(*this, number, std::move(conn));
  sessions.emplace(number, session);
  session->set_slot(clients < client_limit(session->caller.local) ? Session::Slot::client : Session::Slot::unidentified);
  session->start();
}

bool Server::Core::has_room(const io::Listener& listener) const {
  return sessions.size() < client_limit(listener.address().kind == io::Address::Kind::local) + limits.reserve;
}

Session* Server::Core::evictable() const {
  auto* oldest = unidentified.empty() ? nullptr : sessions.at(*unidentified.begin()).get();
  return oldest != nullptr && loop.now() - oldest->accepted_at() >= kHelloGrace ? oldest : nullptr;
}

size_t Server::Core::client_limit(bool local) const { return limits.connections + (local ? kLocalExtra : 0); }

void Server::Core::count_refusal() {
  ++counters.refused;
  if (full_gate.open(loop.now()))
    base::log(base::Level::warn, "connections-full",
              {{"limit", limits.connections}, {"refused", counters.refused}, {"missed", full_gate.take_missed()}});
}

void Server::Core::serve_later(std::shared_ptr<Session> session) {
  ready->push_back(std::move(session));
  if (ready->size() > 1) return;
  loop.defer([ready = ready] {
    // Serving adds nothing here: sockets are read in another phase.
    for (const auto& each : *ready) each->serve();
    ready->clear();
  });
}

void Server::Core::closed(Session& session) {
  ++counters.closed;
  // What it still waited for will be answered to nobody, and no longer holds up a drain.
  inflight -= session.inflight;
  const auto number = session.caller.connection;
  const auto entry = sessions.extract(number);  // keeps the session until the callbacks have run
  for (const auto& fn : gone) fn(number);
  check_drained();
}

std::vector<std::shared_ptr<Session>> Server::Core::all_sessions() const {
  std::vector<std::shared_ptr<Session>> all;
  all.reserve(sessions.size());
  for (const auto& [number, session] : sessions) all.push_back(session);
  return all;
}

void Server::Core::sweep() {
  for (const auto& session : all_sessions()) session->sweep(loop.now());
}

void Server::Core::measure_replies() {
  for (const auto& [number, session] : sessions) session->measure_output(true);
}

void Server::Core::plan_review() {
  if (replies.used() < replies.limit() / 4 || review_timer.active()) return;
  review_planned_at = loop.now();
  review_timer.start(kReviewEvery + kReviewPerSession * std::ssize(sessions));
}

void Server::Core::review_replies() {
  const bool demand = replies.take_demand();
  for (const auto& session : all_sessions()) session->review_output(loop.now() - review_planned_at, demand);
  plan_review();
}

void Server::Core::policy_changed() {
  for (const auto& session : all_sessions()) session->policy_changed();
}

// With roles, the roles file lists the tokens that are accepted.
void Server::Core::token_replaced() {
  if (!update_token(identity) || enforces_roles()) return;
  for (const auto& session : all_sessions()) session->finish();
}

std::string Server::Core::access_status() const {
  auto status = guard->status();
  status.denied = counters.denied;
  if (const auto& tls = loop.tls()) {
    status.certificate_expiry = tls->expiry();
    status.ca_expiry = tls->ca_expiry();
  }
  for (const auto& [method, handler] : handlers) status.methods.push_back(method);
  for (const auto& [method, handler] : notify_handlers) status.notifications.push_back(method);
  return wire::encode(status);
}

void Server::Core::answered() {
  --inflight;
  check_drained();
}

void Server::Core::begin_drain(base::Duration limit, std::function<void()> done) {
  draining = true;
  drained = std::move(done);
  for (const auto& listener : listeners) listener->close();
  drain_timer.start(limit);
  check_drained();
}

void Server::Core::check_drained() {
  if (!draining) return;
  if (inflight > 0) return;
  if (!std::exchange(finished_all, true))
    for (const auto& session : all_sessions()) session->finish();
  if (sessions.empty()) end_drain();
}

void Server::Core::end_drain() {
  drain_timer.stop();
  if (auto done = std::exchange(drained, nullptr)) loop.defer(std::move(done));
}

Server::Server(io::Loop& loop, Identity identity, ServerLimits limits)
    : core_(std::make_shared<Core>(loop, std::move(identity), limits)) {}
Server::~Server() = default;

base::Status Server::listen(const io::Address& address) {
  return core_->add_listener([&](io::Listener& listener) { return listener.listen(address); });
}

base::Status Server::listen_fd(int fd) {
  return core_->add_listener([&](io::Listener& listener) { return listener.listen_fd(fd); });
}

std::vector<io::Address> Server::addresses() const {
  std::vector<io::Address> result;
  for (const auto& listener : core_->listeners) result.push_back(listener->address());
  return result;
}

void Server::handle(std::string method, Handler handler) { core_->handlers[std::move(method)] = std::move(handler); }
const Server::Handler* Server::handler(std::string_view method) const {
  const auto found = core_->handlers.find(method);
  return found == core_->handlers.end() ? nullptr : &found->second;
}
void Server::handle_notify(std::string method, NotifyHandler handler) {
  core_->notify_handlers[std::move(method)] = std::move(handler);
}
void Server::on_gone(std::function<void(uint64_t)> fn) { core_->gone.push_back(std::move(fn)); }
void Server::observe(std::function<void(const Answered&)> fn) { core_->observer = std::move(fn); }
void Server::set_identity(Identity identity) {
  core_->token_replaced();  // one may be pending
  update_token(identity);
  core_->identity = std::move(identity);
}
bool Server::enforces_roles() const { return core_->enforces_roles(); }

void Server::set_guard(std::shared_ptr<Guard> guard) {
  if (!guard) return;
  CHECK(!core_->guard && core_->sessions.empty());
  core_->guard = std::move(guard);
  core_->guard->on_policy_change([this] { core_->policy_changed(); });
  handle(kRpc.access_status, [this](const Call&, const Responder& responder) { responder.ok(core_->access_status()); });
}

bool Server::notify(uint64_t connection, std::string_view method, std::string_view params) {
  const auto found = core_->sessions.find(connection);
  if (found == core_->sessions.end() || !found->second->connected()) return false;
  found->second->notify(method, params);
  return true;
}

void Server::drain(base::Duration limit, std::function<void()> done) { core_->begin_drain(limit, std::move(done)); }
void Server::stop_accepting() {
  for (const auto& listener : core_->listeners) listener->close();
}

void Server::limit_connections(size_t clients, size_t reserve) {
  const size_t fitting = core_->limits.connection_memory / (core_->loop.tls() ? kTlsConnectionBytes : kConnectionBytes);
  core_->memory_limits_clients = fitting < clients;
  if (fitting < clients)
    base::log(base::Level::notice, "max-connections-lowered", {{"to", fitting}, {"fix", "raise --memory-mib"}});
  core_->limits.connections = std::min(clients, fitting);
  core_->limits.reserve = reserve;
}

bool Server::full() const { return core_->clients >= core_->limits.connections; }
size_t Server::connections() const { return core_->sessions.size(); }
size_t Server::inflight() const { return core_->inflight; }

ReplyBudget& Server::replies() { return core_->replies; }

Counters Server::counters() const {
  auto counters = core_->counters;
  for (const auto& listener : core_->listeners) counters.refused += listener->refused() + listener->starved();
  return counters;
}

}  // namespace cantle::rpc

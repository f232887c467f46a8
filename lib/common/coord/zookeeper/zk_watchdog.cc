#include "lib/common/coord/zookeeper/zk_watchdog.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "lib/common/io/loop.h"

namespace cantle::coord::zk {
namespace {

constexpr base::Duration kEstablishedTick = std::chrono::milliseconds(100);
constexpr base::Duration kConnectingTick = std::chrono::milliseconds(40);
constexpr unsigned kProbeTick = 2, kGraceTicks = 2, kReprobeTicks = 4, kRoundTicks = 20;
// Each probe then costs a server a handshake, and repeating them would keep an overloaded one from catching up.
constexpr unsigned kTlsRoundTicks = 100;

bool refuses_sessions(std::string_view srvr_reply) {
  return srvr_reply.contains("not currently serving") || srvr_reply.contains("Mode: read-only");
}

}  // namespace

// The library writes an IPv6 address with or without brackets.
io::Address server_address(std::string text) {
  std::erase_if(text, [](char c) { return c == '[' || c == ']'; });
  const auto colon = text.rfind(':');
  return {.kind = io::Address::Kind::tcp,
          .host = text.substr(0, colon),
          .port = static_cast<uint16_t>(std::strtoul(text.substr(colon + 1).c_str(), nullptr, 10)),
          .path = {}};
}

Watchdog::Watchdog(io::Loop& loop, std::function<void()> silent, MakeTls make_tls)
    : loop_(loop), silent_(std::move(silent)), make_tls_(std::move(make_tls)), timer_(loop, [this] { tick(); }) {}

void Watchdog::set_servers(const std::string& list) {
  servers_.clear();
  std::istringstream items(list);
  for (std::string item; std::getline(items, item, ',');)
    if (auto address = server_address(item); std::ranges::count(servers_, address) == 0)
      servers_.push_back(std::move(address));
}

void Watchdog::expect(const char* server, bool established) {
  if (servers_.size() < 2 || timer_.active()) return;
  current_ = server;
  const auto interval = established ? kEstablishedTick : kConnectingTick;
  timer_.start(interval, interval);
}

void Watchdog::reset() {
  timer_.stop();
  probes_.clear();
  ticks_ = silent_at_ = 0;
}

void Watchdog::tick() {
  if (++ticks_ == silent_at_ && !responded_) {
    reset();
    return silent_();
  }
  const bool tls = !probes_.empty() && probes_.front().tls;
  if (ticks_ >= std::max(tls ? kTlsRoundTicks : kRoundTicks, silent_at_)) ticks_ = silent_at_ = 0;
  for (auto& probe : probes_)
    if (!responded_ && probe.not_serving && ticks_ >= probe.sent_at + kReprobeTicks) send(probe);
  if (ticks_ != kProbeTick) return;
  probes_.clear();
  silent_at_ = 0;
  responded_ = false;
  current_probe_ = nullptr;
  for (const auto& server : servers_) {
    send(probes_.emplace_back(Probe{server}));
    if (server == server_address(current_)) current_probe_ = probes_.back().conn.get();
  }
}

void Watchdog::send(Probe& probe) {
  probe = {probe.server, io::Conn::connect(loop_, probe.server, *this, nullptr), ticks_, make_tls_(probe.server)};
}

Watchdog::Probe& Watchdog::probe_of(const io::Conn& conn) {
  return *std::ranges::find(probes_, &conn, [](const Probe& probe) { return probe.conn.get(); });
}

// Also drives the handshake, and sends the request after it.
std::string_view Watchdog::decrypt(Probe& probe, std::string_view bytes) {
  auto& tls = *probe.tls;
  const bool asked = tls.established();
  const auto reply = tls.decrypt(bytes, {loop_.decrypt_buffer(), io::kDecryptBuffer});
  const bool failed = !reply || (!asked && tls.established() && !tls.encrypt("srvr"));
  probe.conn->write(std::exchange(tls.output(), {}));
  if (failed) probe.conn->finish();
  return reply.value_or("");
}

void Watchdog::on_connected(io::Conn& conn) {
  if (auto& probe = probe_of(conn); probe.tls)
    decrypt(probe, {});
  else
    conn.write("srvr");
}

// The server in use gets twice the time that the fastest serving one took.
void Watchdog::on_bytes(io::Conn& conn, std::string_view reply) {
  if (&conn == current_probe_) responded_ = true;
  auto& probe = probe_of(conn);
  if (probe.tls) reply = decrypt(probe, reply);
  if (reply.empty()) return;
  probe.not_serving = probe.not_serving || refuses_sessions(reply);
  if (!probe.not_serving && silent_at_ == 0 && ticks_ >= probe.sent_at)
    silent_at_ = 2 * ticks_ - probe.sent_at + kProbeTick + kGraceTicks;
}

// A server at its connection limit accepts and closes. So does one with TLS while it has no leader.
void Watchdog::on_closed(io::Conn& conn, const base::Error&) {
  if (conn.bytes_out() == 0) return;
  if (&conn == current_probe_) responded_ = true;
  if (auto& probe = probe_of(conn); probe.tls && !probe.tls->established()) probe.not_serving = true;
}

}  // namespace cantle::coord::zk

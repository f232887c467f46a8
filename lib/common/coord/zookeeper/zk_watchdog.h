// Watchdog: notices that the ZooKeeper server in use is silent while another one serves.
//
// The client library waits two thirds of the session timeout for each silent server, which can cost the session.
// A late reply is no evidence, because a session's replies queue behind the ensemble's disks. So the watchdog sends
// `srvr` to every server on a new connection. A running server answers that at once, even if the word is disabled.
// A member that would refuse the session is no reason to leave a distant one, so it is asked again until it serves.
#pragma once

#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "lib/common/io/conn.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls_stream.h"

namespace cantle::coord::zk {

// "ip:port", as the client library writes it.
io::Address server_address(std::string text);

class Watchdog final : private io::ConnHandler {
 public:
  // Returns null for a server that is reached without TLS.
  using MakeTls = std::function<std::unique_ptr<io::TlsStream>(const io::Address& server)>;
  Watchdog(io::Loop& loop, std::function<void()> silent, MakeTls make_tls);

  void set_servers(const std::string& list);  // "ip:port,ip:port"
  // Input from `server` is due. Unless `established`, leaving it loses nothing, so it gets less time.
  void expect(const char* server, bool established);
  void reset();  // input has arrived, or the connection has ended

 private:
  struct Probe {
    io::Address server;
    std::unique_ptr<io::Conn> conn{};
    unsigned sent_at = 0;
    std::unique_ptr<io::TlsStream> tls{};  // not the Conn's own, which would have to resolve the name again
    bool not_serving = false;
  };

  void send(Probe& probe);
  Probe& probe_of(const io::Conn& conn);
  std::string_view decrypt(Probe& probe, std::string_view bytes);
  void on_connected(io::Conn& conn) override;
  void on_bytes(io::Conn& conn, std::string_view reply) override;
  void on_closed(io::Conn& conn, const base::Error&) override;
  void tick();

  io::Loop& loop_;
  std::function<void()> silent_;
  MakeTls make_tls_;
  std::vector<io::Address> servers_;
  std::string current_;
  std::list<Probe> probes_;
  const io::Conn* current_probe_ = nullptr;
  // Ticks rather than time, so that a pause of this process is not mistaken for silence.
  unsigned ticks_ = 0, silent_at_ = 0;
  bool responded_ = false;
  io::Timer timer_;
};

}  // namespace cantle::coord::zk

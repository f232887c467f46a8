// Link: one ZooKeeper client handle on the loop: the library's single-threaded client says what it waits
// for (interest) and is told when it may go on (process).
//
// Invariants
//   * The library's socket is never watched while the library runs: it may close and reopen it.
//   * The owner hears of the session only between calls of the library, where it may restart or stop.
//   * Requests handed over through handle() are followed by kick().
//   * With zks://, the library never writes to a TCP socket: each one goes to a TlsRelay first.
//   * With zk:// and TLS settings, a new handle tries TLS on a server that has closed a plaintext connection, so that
//     a stored URL keeps working when its ensemble starts to require TLS. It keeps the mode that first works.
// Threads: the loop's. Ownership: the owner, `security` and the loop outlive it. Destroying it ends the session if
// it is connected, and answers every outstanding request with ZCLOSING; not from inside a callback of
// the library.
#pragma once

#include <zookeeper/zookeeper.h>

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/common/base/lifetime.h"
#include "lib/common/base/time.h"
#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/common/coord/zookeeper/zk_relay.h"
#include "lib/common/coord/zookeeper/zk_watchdog.h"
#include "lib/common/io/timer.h"

struct uv_poll_s;

namespace cantle::io {
class Loop;
}

namespace cantle::coord::zk {

// What the library last logged, in this process: why there is no connection. May be empty.
std::string library_said();
base::Code problem_code();  // of that text: denied if ZooKeeper has refused the certificate
void note_problem(std::string text, base::Code code = base::Code::unavailable);  // replaces both

class LinkOwner {
 public:
  virtual void link_connected() = 0;
  virtual void link_lost() = 0;
  virtual void link_expired() = 0;                    // the handle is dead: start() again
  virtual void link_watch_fired(uint64_t watch) = 0;  // inside the library: no call into it

 protected:
  ~LinkOwner() = default;
};

struct LinkSecurity {
  std::shared_ptr<io::Tls> tls;  // null: plaintext only
  bool required = false;
  HostNames names{};
};

class Link {
 public:
  Link(io::Loop& loop, LinkOwner& owner, const LinkSecurity& security);
  ~Link();
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;

  // Ends what was before. `resume`: the session to go on with, or null. False: the library refused the list.
  bool start(const std::string& addresses, base::Duration timeout, const clientid_t* resume);
  // Without telling the server, when it is not connected.
  void stop();
  // Stops without ending the session, so that start() can resume it.
  void detach();
  // Asks the server to end the session, and does not wait for its reply.
  void hang_up();
  // From a completion: a server has answered that the session has expired, but has kept the connection open.
  void note_expired();
  zhandle_t* handle() const { return handle_; }  // null between stop() and start()
  bool connected() const;
  bool encrypted() const { return relay_ != nullptr; }
  void kick();  // soon: requests were handed over

  // For the library's watch context.
  static void on_watch(zhandle_t*, int type, int state, const char* path, void* context);

 private:
  enum class Change : uint8_t { connected, lost, expired };
  static void on_session(zhandle_t*, int type, int state, const char* path, void* context);
  void note(int state);
  void close(base::Duration patience);
  bool uses_tls(const io::Address& server) const;
  std::string name_of(const io::Address& server) const;
  void add_tls(int fd);
  void connection_ended();
  void pump();
  void ready(int status, int events);
  void process(int events);
  void tell_owner();
  void leave_server();
  void drop_poll();
  void watch_socket(int fd, int interest);

  io::Loop& loop_;
  LinkOwner& owner_;
  const LinkSecurity& security_;
  std::optional<bool> tls_mode_;    // of this handle, once it is certain
  std::set<std::string> try_tls_;   // until then, the servers on which to try it next
  std::string greeted_;             // the server that has accepted the present connection
  std::unique_ptr<TlsRelay> relay_;
  zhandle_t* handle_ = nullptr;
  uv_poll_s* poll_ = nullptr;
  int poll_fd_ = -1;
  bool in_library_ = false;
  bool kicked_ = false;
  std::vector<Change> changes_;  // seen inside the library, not yet told
  io::Timer timer_;
  Watchdog watchdog_{loop_, [this] { leave_server(); },
                     [this](const io::Address& server) {
                       if (!uses_tls(server)) return std::unique_ptr<io::TlsStream>();
                       return std::make_unique<io::TlsStream>(*security_.tls, name_of(server));
                     }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::coord::zk

#include "lib/common/io/listener.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/base/fd.h"
#include "lib/common/base/log.h"
#include "lib/common/io/connection_origin.h"
#include "lib/common/io/log_gate.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/network_policy.h"
#include "lib/common/io/resolver.h"
#include "lib/common/io/socket_owner.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls.h"

namespace cantle::io {
namespace {

constexpr base::Duration kAcceptRecheck = std::chrono::milliseconds(5);

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = 0;
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
};

SocketAddress socket_address(const Address& address) {
  SocketAddress result;
  if (address.kind == Address::Kind::local) {
    auto* local = reinterpret_cast<sockaddr_un*>(&result.storage);
    local->sun_family = AF_UNIX;
    std::memcpy(local->sun_path, address.path.data(), address.path.size());
    result.size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + address.path.size() + 1);
  } else {
    result.storage = ip_socket_address(address.host, address.port);
    result.size = sizeof result.storage;
  }
  return result;
}

base::Error listen_error(const Address& address, std::string_view what, int err) {
  auto error = base::errno_error(to_string(address) + ": " + std::string(what), err);
  if (err == EADDRINUSE) error.code = base::Code::conflict;
  if (err == EACCES || err == EPERM) error.code = base::Code::denied;
  if (err == EADDRNOTAVAIL || err == ENOENT || err == ENOTDIR) error.code = base::Code::invalid;
  return error;
}

Address bound_address(int fd) {
  SocketAddress at;
  at.size = sizeof at.storage;
  Address address;
  if (getsockname(fd, at.get(), &at.size) != 0) return address;
  if (const auto tcp = tcp_address(at.storage)) return *tcp;
  address.kind = Address::Kind::local;
  address.path = reinterpret_cast<const sockaddr_un*>(&at.storage)->sun_path;
  return address;
}

// A socket file with nobody behind it is removed; a live one, or another kind of file, is left alone.
base::Status remove_stale_socket(const Address& address) {
  struct stat st {};
  if (lstat(address.path.c_str(), &st) != 0)
    return errno == ENOENT ? base::ok() : base::fail(listen_error(address, "stat", errno));
  if (!S_ISSOCK(st.st_mode)) return base::fail(base::Code::conflict, address.path + " exists and is not a socket");
  const base::Fd probe(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (probe.get() < 0) return base::fail(listen_error(address, "socket", errno));
  auto to = socket_address(address);
  if (connect(probe.get(), to.get(), to.size) == 0 || errno == EAGAIN || errno == EINPROGRESS)
    return base::fail(base::Code::conflict, address.path + ": another process is listening on this socket");
  if (errno != ECONNREFUSED && errno != ENOENT) return base::fail(listen_error(address, "probe", errno));
  if (unlink(address.path.c_str()) != 0 && errno != ENOENT) return base::fail(listen_error(address, "remove", errno));
  return base::ok();
}

// uv_poll_t lives until it is closed; the listener may be gone by then.
struct Poll {
  uv_poll_t handle{};
  std::function<void()> ready;
};

// The kernel gives the lowest number that is free: a high one says how many are in use, by whomever.
bool running_short(int fd, Address::Kind kind) {
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur == RLIM_INFINITY) return false;
  const auto limit = static_cast<int64_t>(std::min<rlim_t>(files.rlim_cur, INT32_MAX));
  const auto reserved = std::clamp<int64_t>(limit / 4, kReservedDescriptorsMin, kReservedDescriptors);
  return fd >= limit - (kind == Address::Kind::local ? reserved / 2 : reserved);
}

bool out_of_resources(int err) { return err == EMFILE || err == ENFILE || err == ENOMEM || err == ENOBUFS; }

}  // namespace

struct Listener::Core {
  Core(Loop& l, Accept a) : loop(l), accept(std::move(a)), pause(l, [this] { want(true); }) {}
  ~Core() { close(); }

  Loop& loop;
  Accept accept;
  std::function<bool()> room, may_accept;
  std::shared_ptr<Tls> tls = loop.tls();
  Timer pause;
  base::Fd fd, reserve, lock;
  Poll* poll = nullptr;
  Address address;
  dev_t socket_dev = 0;  // of the socket file that we made
  ino_t socket_ino = 0;
  uint64_t refused = 0, starved = 0;
  bool holds_fins = false;
  LogGate gate, user_gate;

  base::Status bind_local(const Address& to);
  base::Status bind_tcp(const Address& to);
  base::Status bind_host(const Address& to);
  base::Status check_tls();
  bool serves_only_owner() const;
  base::Status restrict_to_owner();
  bool admits(int connection);
  base::Status begin();
  void want(bool on);
  void ready();
  bool take_one();
  void take(int connection);
  void starve(int err);
  void close();
};

base::Status Listener::Core::bind_local(const Address& to) {
  lock.reset(open((to.path + ".lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0660));
  if (lock.get() < 0) {
    const int err = errno;
    auto error = listen_error(to, "lock file", err);
    if (err == ENOENT) error.text += "; create the directory " + to.path.substr(0, to.path.rfind('/'));
    return base::fail(std::move(error));
  }
  if (flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
    return base::fail(base::Code::conflict, to.path + ": another process holds its lock file");
  TRY(remove_stale_socket(to));
  fd.reset(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (fd.get() < 0) return base::fail(listen_error(to, "socket", errno));
  auto at = socket_address(to);
  if (bind(fd.get(), at.get(), at.size) != 0) return base::fail(listen_error(to, "bind", errno));
  // Nobody can connect before listen(), so the mode is right in time.
  struct stat st {};
  if (chmod(to.path.c_str(), 0660) != 0 || lstat(to.path.c_str(), &st) != 0)
    return base::fail(listen_error(to, "mode", errno));
  socket_dev = st.st_dev;
  socket_ino = st.st_ino;
  return base::ok();
}

base::Status Listener::Core::bind_tcp(const Address& to) {
  auto at = socket_address(to);
  fd.reset(socket(at.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (fd.get() < 0 && errno == EAFNOSUPPORT && to.host == "::") {  // the kernel has no IPv6
    auto ipv4 = to;
    ipv4.host = "0.0.0.0";
    return bind_tcp(ipv4);
  }
  if (fd.get() < 0) return base::fail(listen_error(to, "socket", errno));
  const int on = 1;
  setsockopt(fd.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(fd.get(), at.get(), at.size) != 0) return base::fail(listen_error(to, "bind", errno));
  return base::ok();
}

// Binds the first of the host's addresses that belongs to this machine.
base::Status Listener::Core::bind_host(const Address& to) {
  const auto ips = resolve_host(to.host);
  if (!ips) return base::fail(base::Error(ips.error()).wrap("cannot listen on " + to_string(to)));
  base::Status status;
  auto numeric = to;
  for (const auto& ip : *ips) {
    numeric.host = ip;
    status = bind_tcp(numeric);
    if (status || status.error().code != base::Code::invalid) break;
  }
  if (status || numeric == to) return status;
  return base::fail(std::move(status).error().wrap("host " + to.host));
}

base::Status Listener::Core::check_tls() {
  if (address.kind == Address::Kind::local) return base::ok();
  const bool required = tls && tls->mode() == Tls::Mode::require;
  if (required && !tls->has_certificate())
    return base::fail(base::Code::usage, "listening on " + to_string(address) + " needs --tls-cert and --tls-key");
  if (!required && !is_loopback(address))
    base::log(base::Level::warn, "plaintext-listener",
              {{"at", to_string(address)}, {"problem", "other hosts can connect without TLS; see cantle-security(7)"}});
  return base::ok();
}

bool Listener::Core::serves_only_owner() const {
  const auto& policy = network_policy();
  const bool local = address.kind == Address::Kind::local;
  if (policy.all_users) return false;
  if (policy.owner_only && (local || is_loopback(address))) return true;
  return policy.lacks_credentials && (local || !tls || !tls->requires_client_certificate());
}

base::Status Listener::Core::restrict_to_owner() {
  if (address.kind == Address::Kind::local || !serves_only_owner()) return base::ok();
  if (!socket_owner(ip_socket_address(address.host, address.port), nullptr))
    return base::fail(base::Code::identity,
                      "cannot keep other users away from " + to_string(address) +
                          ", because this kernel or sandbox lacks sock_diag(7); pass --all-users, and set "
                          "--roles-file or --token-file if other users share this host");
  holds_fins = hold_fins(fd.get());
  return base::ok();
}

bool Listener::Core::admits(int connection) {
  if (!serves_only_owner()) return true;
  const auto [other_host, user] = connection_origin(connection);
  if (other_host || (user && is_self_or_root(*user))) return true;
  // A port check closes without sending anything, so nothing is lost.
  if (char byte = 0; !user && ::recv(connection, &byte, 1, MSG_PEEK | MSG_DONTWAIT) <= 0) return false;
  if (!user_gate.open(loop.now())) return false;
  base::log(base::Level::warn, "other-user-refused",
            {{"at", to_string(address)},
             {"user", user ? std::to_string(*user) : "unknown"},
             {"fix", user ? "to admit other users, set up roles or a token and omit --owner-only, or pass --all-users"
                          : "the client closed before its user could be checked, and its input was dropped; make it "
                            "wait for the reply, or pass --all-users"},
             {"missed", user_gate.take_missed()}});
  if (const auto& notify = network_policy().on_user_refused) notify();
  return false;
}

base::Status Listener::Core::begin() {
  if (::listen(fd.get(), kBacklog) != 0) return base::fail(listen_error(address, "listen", errno));
  address = bound_address(fd.get());
  TRY(check_tls());
  TRY(restrict_to_owner());
  reserve.reset(open("/dev/null", O_RDONLY | O_CLOEXEC));
  poll = new Poll;
  poll->ready = [this] { ready(); };
  if (const int rc = uv_poll_init(loop.raw(), &poll->handle, fd.get()); rc != 0) {
    delete std::exchange(poll, nullptr);
    return base::fail(base::Code::io_error, to_string(address) + ": " + uv_strerror(rc));
  }
  poll->handle.data = poll;
  want(true);
  return base::ok();
}

void Listener::Core::want(bool on) {
  if (!poll) return;
  if (!on) {
    uv_poll_stop(&poll->handle);
    return;
  }
  const auto fire = [](uv_poll_t* h, int, int) {
    auto* self = static_cast<Poll*>(h->data);
    if (self->ready) self->ready();
  };
  CHECK(uv_poll_start(&poll->handle, UV_READABLE, fire) == 0);
}

void Listener::Core::ready() {
  const auto refused_before = refused;
  for (int i = 0; i < kAcceptsPerTurn && poll; ++i)
    if (!take_one()) return;
  // A turn full of connections that nobody has room for: let them wait in the backlog.
  if (poll && refused != refused_before) {
    want(false);
    pause.start(kAcceptPause);
  }
}

bool Listener::Core::take_one() {
  if (may_accept && !may_accept()) {
    want(false);
    pause.start(kAcceptRecheck);
    return false;
  }
  const int connection = accept4(fd.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
  if (connection >= 0) {
    take(connection);
    return true;
  }
  if (errno == EINTR || errno == ECONNABORTED || errno == EPERM || errno == EPROTO) return true;
  if (errno == EAGAIN || errno == EWOULDBLOCK) return false;
  starve(errno);
  return false;
}

void Listener::Core::take(int connection) {
  // First, because making room may close another connection.
  if (!admits(connection)) {
    ::close(connection);
    return;
  }
  if (holds_fins) release_fin(connection);
  if ((room && !room()) || running_short(connection, address.kind)) {
    ++refused;
    ::close(connection);
    if (gate.open(loop.now()))
      base::log(base::Level::warn, "connections-full",
                {{"at", to_string(address)}, {"refused", refused}, {"missed", gate.take_missed()}});
    return;
  }
  accept(std::make_unique<Conn>(loop, address.kind, connection, tls));
}

void Listener::Core::starve(int err) {
  ++starved;
  if (out_of_resources(err) && reserve.get() >= 0) {
    // One of those who wait learns that it is in vain; that also makes the event go away for one of them.
    reserve.reset();
    const int connection = accept4(fd.get(), nullptr, nullptr, SOCK_CLOEXEC);
    if (connection >= 0) ::close(connection);
    reserve.reset(open("/dev/null", O_RDONLY | O_CLOEXEC));
  }
  if (reserve.get() < 0) reserve.reset(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (gate.open(loop.now()))
    base::log(base::Level::warn, "accept-starved",
              {{"at", to_string(address)}, {"error", std::strerror(err)}, {"missed", gate.take_missed()}});
  want(false);
  pause.start(kAcceptPause);
}

void Listener::Core::close() {
  pause.stop();
  if (auto* old = std::exchange(poll, nullptr)) {
    old->ready = nullptr;
    uv_close(reinterpret_cast<uv_handle_t*>(&old->handle), [](uv_handle_t* h) { delete static_cast<Poll*>(h->data); });
  }
  fd.reset();
  reserve.reset();
  if (socket_ino != 0) {
    struct stat st {};
    const bool ours = lstat(address.path.c_str(), &st) == 0 && st.st_dev == socket_dev && st.st_ino == socket_ino;
    if (ours) unlink(address.path.c_str());
    socket_ino = 0;
  }
  lock.reset();
}

Listener::Listener(Loop& loop, Accept accept) : core_(std::make_unique<Core>(loop, std::move(accept))) {}
Listener::~Listener() = default;

base::Status Listener::listen(const Address& address) {
  auto& core = *core_;
  CHECK(!core.poll);
  core.address = address;
  auto status = address.kind == Address::Kind::local ? core.bind_local(address) : core.bind_host(address);
  if (status) status = core.begin();
  if (!status) core.close();
  return status;
}

base::Status Listener::listen_fd(int fd) {
  auto& core = *core_;
  CHECK(!core.poll);
  int type = 0;
  socklen_t size = sizeof type;
  if (getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &size) != 0 || type != SOCK_STREAM)
    return base::fail(base::Code::invalid, "descriptor " + std::to_string(fd) + " is not a stream socket");
  if (fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK) != 0 || fcntl(fd, F_SETFD, FD_CLOEXEC) != 0)
    return base::fail(base::errno_error("descriptor " + std::to_string(fd), errno));
  core.fd.reset(fd);
  core.address = bound_address(fd);
  auto status = core.begin();
  if (!status) core.close();
  return status;
}

void Listener::close() { core_->close(); }
void Listener::set_tls(std::shared_ptr<Tls> tls) { core_->tls = std::move(tls); }
void Listener::set_room(std::function<bool()> room) { core_->room = std::move(room); }
void Listener::set_may_accept(std::function<bool()> may_accept) { core_->may_accept = std::move(may_accept); }
Address Listener::address() const { return core_->address; }
uint64_t Listener::refused() const { return core_->refused; }
uint64_t Listener::starved() const { return core_->starved; }

}  // namespace cantle::io

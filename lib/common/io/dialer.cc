#include "lib/common/io/dialer.h"

#include <unistd.h>
#include <uv.h>

#include <cerrno>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/io/log_gate.h"
#include "lib/common/io/loop.h"

namespace cantle::io {

struct Dialer::Attempt {
  Attempt(Dialer& owner, std::string target, int socket) : dialer(owner), ip(std::move(target)), fd(socket) {
    CHECK(uv_poll_init(dialer.loop_.raw(), poll, fd) == 0);
    poll->data = this;
    uv_poll_start(poll, UV_WRITABLE, [](uv_poll_t* handle, int, int) {
      auto& self = *static_cast<Attempt*>(handle->data);
      self.dialer.completed(self);
    });
  }
  ~Attempt() {
    uv_close(reinterpret_cast<uv_handle_t*>(poll), [](uv_handle_t* h) { delete reinterpret_cast<uv_poll_t*>(h); });
    if (fd >= 0) ::close(fd);
  }
  Attempt(const Attempt&) = delete;
  Attempt& operator=(const Attempt&) = delete;

  Dialer& dialer;
  std::string ip;
  int fd;
  uv_poll_t* poll = new uv_poll_t{};  // freed by the loop
};

Dialer::Dialer(Loop& loop, const Address& address, Done done)
    : loop_(loop),
      address_(address),
      done_(std::move(done)),
      stagger_(loop, [this] { try_next(); }),
      lookup_(loop, address.host, [this](const Resolved& ips) { resolved(ips); }) {}

Dialer::~Dialer() = default;

void Dialer::resolved(const Resolved& ips) {
  thread_local LogGate gate;
  if (!ips && gate.open(loop_.now()))
    base::log(base::Level::warn, "resolve-failed", {{"error", ips.error().text}, {"missed", gate.take_missed()}});
  if (!ips) return finish(base::fail(ips.error()));
  ips_ = *ips;
  try_next();
}

void Dialer::try_next() {
  while (next_ < ips_.size())
    if (start(ips_[next_++])) return stagger_.start(kDialStagger);
  if (attempts_.empty())
    finish(base::fail(base::Code::unavailable, "connect to " + to_string(address_) + ": " + failures_));
}

bool Dialer::start(const std::string& ip) {
  const auto to = ip_socket_address(ip, address_.port);
  const int fd = socket(to.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd >= 0 && (connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0 || errno == EINPROGRESS)) {
    attempts_.emplace_back(*this, ip, fd);
    return true;
  }
  note_failure(ip, errno);
  if (fd >= 0) ::close(fd);
  return false;
}

void Dialer::completed(Attempt& attempt) {
  int error = 0;
  socklen_t size = sizeof error;
  if (getsockopt(attempt.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
  if (error == 0) return finish(std::exchange(attempt.fd, -1));
  note_failure(attempt.ip, error);
  attempts_.remove_if([&](const Attempt& other) { return &other == &attempt; });
  try_next();
}

void Dialer::note_failure(const std::string& ip, int error) {
  failures_ += (failures_.empty() ? "" : ", ") + std::string(uv_strerror(-error)) + " (" + ip + ")";
}

void Dialer::finish(const base::Result<int>& fd) {
  stagger_.stop();
  attempts_.clear();
  std::exchange(done_, nullptr)(fd);
}

}  // namespace cantle::io

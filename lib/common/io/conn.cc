#include "lib/common/io/conn.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <list>
#include <optional>
#include <utility>
#include <vector>

#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/io/dialer.h"
#include "lib/common/io/file_range.h"
#include "lib/common/io/log_gate.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/resolver.h"
#include "lib/common/io/timer.h"
#include "lib/common/io/tls_stream.h"

namespace cantle::io {
namespace {

constexpr size_t kKeepBuffer = size_t{16} << 20;   // a buffer that grew beyond this is given back once it is sent
constexpr size_t kLingerBytes = size_t{16} << 20;  // discarded of what a peer sends behind our last word
constexpr size_t kFileCopy = size_t{16} << 10;     // of a file range, copied when sendfile() takes nothing
constexpr size_t kEncryptMax = size_t{256} << 10;  // encrypted at a time, so that a backlog is not held twice
constexpr int kKernelBacklog = 32 << 10;

base::Error broken(std::string_view what, int uv_error) {
  return {base::Code::unavailable, std::string(what) + ": " + uv_strerror(uv_error)};
}

void set_option(int fd, int level, int name, int value) {
  // Each is a safeguard of its own; a kernel that refuses one keeps the connection.
  (void)setsockopt(fd, level, name, &value, sizeof value);
}

int seconds(base::Duration d) { return static_cast<int>(std::chrono::duration_cast<std::chrono::seconds>(d).count()); }

void tune_tcp(int fd) {
  set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, seconds(kKeepaliveIdle));
  set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, seconds(kKeepaliveInterval));
  set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, kKeepaliveCount);
  set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(base::to_ms(kUserTimeout)));
}

std::string name_of_peer(int fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  if (getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return "?";
  if (const auto tcp = tcp_address(address)) return to_string(*tcp);
  ucred who{};
  size = sizeof who;
  if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &size) != 0) return "unix:?";
  return "unix:pid=" + std::to_string(who.pid) + ",uid=" + std::to_string(who.uid);
}

Credentials unix_credentials(int fd) {
  ucred who{};
  socklen_t size = sizeof who;
  if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &size) != 0) return {};
  return {.uid = who.uid, .gid = who.gid};
}

// A message that is sent from where it lies, and what was written before it.
struct Large {
  std::string before;
  std::shared_ptr<const std::string> bytes;

  size_t size() const { return before.size() + bytes->size(); }
};

// Frees the messages that lie wholly in the first n bytes. Returns how many of those bytes remain.
size_t erase_leading(std::vector<Large>& messages, size_t n) {
  auto kept = messages.begin();
  for (; kept != messages.end() && n >= kept->size(); ++kept) n -= kept->size();
  messages.erase(messages.begin(), kept);
  return n;
}

struct QueuedFile {
  std::string before;
  FileRange range;
};

}  // namespace

void ConnHandler::on_eof(Conn& conn) { conn.finish(); }

// What the loop knows of a connection. It outlives the Conn until the handle is closed.
struct Conn::Core final : Flushable {
  Core(Loop& l, Address::Kind k) : loop(l), kind(k) {}

  Loop& loop;
  Address::Kind kind;
  union {
    uv_handle_t handle;
    uv_stream_t stream;
    uv_tcp_t tcp;
    uv_pipe_t pipe;
  } uv{};
  std::shared_ptr<Core> self;  // dropped when the handle is closed; the Conn has another
  Conn* owner = nullptr;
  ConnHandler* handler = nullptr;
  std::string peer;
  Credentials credentials;

  std::string out;                          // goes out at the next flush, behind `large`
  std::string sending;                      // held by the one uv_write under way
  std::vector<Large> large, sending_large;  // likewise
  size_t large_bytes = 0;
  size_t large_encrypted = 0;   // bytes at the start of `large` that large_bytes no longer counts
  std::list<QueuedFile> files;  // go out before `large`
  size_t file_bytes = 0;
  std::vector<uv_buf_t> pieces;  // of one system call
  uv_write_t write_request{};
  uv_connect_t connect_request{};
  uv_shutdown_t shutdown_request{};
  std::optional<Timer> linger;
  std::unique_ptr<Dialer> dialer;  // while connecting to a host name

  std::shared_ptr<Tls> tls_policy;
  std::unique_ptr<TlsStream> tls;  // null: plaintext, or accepted and waiting for the first byte
  std::string host;                // empty on an accepted connection
  std::optional<Timer> handshake_timer;
  std::optional<base::Error> tls_error;  // reported when the alert has been sent
  bool negotiating = false;              // the owner's output is held back

  bool connecting = false, closed = false, eof = false;
  bool wants_bytes = false, paused = false, throttled = false, reading = false;
  bool writing = false, above_high = false;
  bool finishing = false, shut = false, close_notified = false;
  bool slow_reader = false, resets = false;
  uint64_t bytes_in = 0, bytes_out = 0;
  uint64_t wire_bytes = 0;  // passed to libuv, after encryption
  uint64_t turn = 0;
  size_t turn_bytes = 0, discarded = 0;

  void init();
  void opened(int fd);
  void update_reading();
  void received(ssize_t n, const char* bytes);
  void received_eof();
  void deliver(std::string_view bytes);
  void connected();
  void start_handshake_timer();
  void detect_tls(std::string_view first);
  void decrypt(std::string_view bytes);
  bool encrypt_output();
  void drop_plaintext(size_t n);
  void fail_tls(base::Error why);
  void clear_output();
  void throttle(size_t n);
  void cut(const std::vector<Large>& before, std::string_view last, size_t done);
  void flush() override;
  bool flush_files();
  bool flush_buffers();
  void start_write();
  void sent(int status);
  void check_drained();
  void finish_if_sent();
  void end(const base::Error& why);
  void end_later(const base::Error& why);
  void release();
  int descriptor() const {
    uv_os_fd_t fd = -1;
    return uv_fileno(&uv.handle, &fd) == 0 ? fd : -1;
  }
  int kernel_queue() const {
    int bytes = 0;
    return ioctl(descriptor(), SIOCOUTQ, &bytes) == 0 ? bytes : 0;
  }
  void set_reset_on_close(bool on) {
    const ::linger option{.l_onoff = on ? 1 : 0, .l_linger = 0};
    if (std::exchange(resets, on) != on) (void)setsockopt(descriptor(), SOL_SOCKET, SO_LINGER, &option, sizeof option);
  }
  bool has_output() const {
    return (!negotiating && (!out.empty() || !large.empty() || !files.empty())) || (tls && !tls->output().empty());
  }
  size_t unsent() const {
    return out.size() + large_bytes + file_bytes + (writing ? uv_stream_get_write_queue_size(&uv.stream) : 0);
  }

  static Core& of(uv_handle_t* h) { return *static_cast<Core*>(h->data); }
  static Core& of(uv_stream_t* s) { return *static_cast<Core*>(s->data); }
};

void Conn::Core::init() {
  if (kind == Address::Kind::tcp)
    CHECK(uv_tcp_init(loop.raw(), &uv.tcp) == 0);
  else
    CHECK(uv_pipe_init(loop.raw(), &uv.pipe, 0) == 0);
  uv.handle.data = this;
}

void Conn::Core::opened(int fd) {
  if (kind == Address::Kind::tcp) tune_tcp(fd);
  peer = name_of_peer(fd);
  if (kind == Address::Kind::local) credentials = unix_credentials(fd);
}

void Conn::Core::update_reading() {
  const bool want = !closed && !connecting && !eof && !throttled && handler && ((wants_bytes && !paused) || finishing);
  if (want == reading) return;
  reading = want;
  if (!want) {
    uv_read_stop(&uv.stream);
    return;
  }
  const auto lend = [](uv_handle_t* h, size_t, uv_buf_t* buf) {
    *buf = uv_buf_init(of(h).loop.read_buffer(), kReadBuffer);
  };
  const auto got = [](uv_stream_t* s, ssize_t n, const uv_buf_t* buf) { of(s).received(n, buf->base); };
  if (const int rc = uv_read_start(&uv.stream, lend, got); rc != 0) end_later(broken("read", rc));
  if (!tls || !tls->peer_closed()) return;
  // The peer's close_notify came with the data that made the owner pause.
  loop.defer([weak = std::weak_ptr(self)] {
    if (const auto core = weak.lock(); core && core->reading) core->received_eof();
  });
}

void Conn::Core::received(ssize_t n, const char* bytes) {
  if (n == 0) return;  // EAGAIN
  if (n == UV_EOF) return received_eof();
  if (n < 0) return end(broken("read", static_cast<int>(n)));
  const auto size = static_cast<size_t>(n);
  throttle(size);
  if (finishing) {
    bytes_in += size;
    discarded += size;
    if (discarded > kLingerBytes) end({base::Code::cancelled, "closed locally"});
    return;
  }
  if (tls) return decrypt({bytes, size});
  if (negotiating) return detect_tls({bytes, size});
  deliver({bytes, size});
}

void Conn::Core::received_eof() {
  eof = true;
  update_reading();
  if (finishing) return finish_if_sent();
  if (negotiating) return end({base::Code::unavailable, peer + " closed the connection during the TLS handshake"});
  handler->on_eof(*owner);
}

void Conn::Core::deliver(std::string_view bytes) {
  bytes_in += bytes.size();
  handler->on_bytes(*owner, bytes);
}

void Conn::Core::connected() {
  connecting = false;
  const auto name = peer;
  if (uv_os_fd_t fd = -1; uv_fileno(&uv.handle, &fd) == 0) opened(fd);
  peer = name;
  wants_bytes = true;
  update_reading();
  if (negotiating) {
    tls = std::make_unique<TlsStream>(*tls_policy, host);
    start_handshake_timer();
    return decrypt({});
  }
  if (has_output()) loop.flush_soon(*this);
  handler->on_connected(*owner);
}

void Conn::Core::start_handshake_timer() {
  if (handshake_timer) return;
  handshake_timer.emplace(loop, [this] {
    const auto limit = std::to_string(base::to_ms(tls_policy->handshake_timeout()));
    fail_tls({base::Code::unavailable, "the handshake timed out after " + limit + " ms"});
  });
  handshake_timer->start(tls_policy->handshake_timeout());
}

// Neither an RPC frame nor an HTTP request starts like a TLS handshake, so one port can serve both.
void Conn::Core::detect_tls(std::string_view first) {
  const bool plaintext = first[0] != kTlsHandshakeRecord;
  if (plaintext && tls_policy->mode() != Tls::Mode::require) {
    negotiating = false;
    if (has_output()) loop.flush_soon(*this);
    return deliver(first);
  }
  tls = std::make_unique<TlsStream>(*tls_policy, host);
  if (plaintext) {
    tls->output() = plaintext_refusal(first);
    return fail_tls({base::Code::denied, "the peer sent plaintext, but --tls-mode is require"});
  }
  start_handshake_timer();
  decrypt(first);
}

void Conn::Core::decrypt(std::string_view bytes) {
  const auto plaintext = tls->decrypt(bytes, {loop.decrypt_buffer(), kDecryptBuffer});
  if (!plaintext) return fail_tls(plaintext.error());
  if (negotiating && tls->established()) {
    negotiating = false;
    handshake_timer.reset();
    credentials = {.tls = true, .name = tls->peer_name()};
    if (!host.empty()) handler->on_connected(*owner);
  }
  if (closed) return;
  if (has_output()) loop.flush_soon(*this);
  if (!plaintext->empty() && !finishing) deliver(*plaintext);
  if (reading && tls->peer_closed()) received_eof();
}

// Encrypting at the flush puts all small messages of a loop iteration into one record.
bool Conn::Core::encrypt_output() {
  if (negotiating) return true;
  cut(large, out, large_encrypted);
  size_t done = 0;
  for (const auto& piece : pieces) {
    const size_t n = std::min(piece.len, kEncryptMax - done);
    if (n == 0) break;
    done += n;
    bytes_out += n;
    if (const auto status = tls->encrypt({piece.base, n}); !status) {
      end(base::Error(status.error()).wrap("TLS with " + peer));
      return false;
    }
  }
  drop_plaintext(done);
  return true;
}

// Removes the first n bytes of the output. The rest moves to `large`, whose entries can be freed one at a time.
void Conn::Core::drop_plaintext(size_t n) {
  if (n == large_bytes + out.size()) return clear_output();
  large_bytes = large_bytes + out.size() - n;
  if (!out.empty()) large.push_back({std::exchange(out, {}), std::make_shared<const std::string>()});
  large_encrypted = erase_leading(large, large_encrypted + n);
}

void Conn::Core::fail_tls(base::Error why) {
  thread_local LogGate gate;
  const bool accepted = host.empty();
  // Clients log too: one that turns to another server would otherwise hide the reason.
  if (gate.open(loop.now()))
    base::log(base::Level::warn, "tls-failed", {{"peer", peer}, {"error", why.text}, {"missed", gate.take_missed()}});
  tls_error = std::move(why).wrap("TLS with " + peer);
  negotiating = true;
  handshake_timer.reset();
  flush();
  if (closed) return;
  // A server lingers: closing with unread requests would reset the connection before the client reads the alert.
  if (accepted) return owner->finish();
  end(*tls_error);
}

void Conn::Core::clear_output() {
  out.clear();
  large.clear();
  large_bytes = large_encrypted = 0;
  files.clear();
  file_bytes = 0;
  if (out.capacity() > kKeepBuffer) out.shrink_to_fit();
}

// Whoever sends without pause waits for the others once he had his share of a turn.
void Conn::Core::throttle(size_t n) {
  if (turn != loop.turns()) {
    turn = loop.turns();
    turn_bytes = 0;
  }
  turn_bytes += n;
  if (turn_bytes < kBytesPerTurn || throttled) return;
  throttled = true;
  update_reading();
  loop.next_turn([weak = std::weak_ptr(self)] {
    if (const auto core = weak.lock()) {
      core->throttled = false;
      core->update_reading();
    }
  });
}

// Into the pieces of one system call, from byte `done` on.
void Conn::Core::cut(const std::vector<Large>& before, std::string_view last, size_t done) {
  pieces.clear();
  const auto add = [&](std::string_view bytes) {
    const size_t passed = std::min(done, bytes.size());
    done -= passed;
    bytes.remove_prefix(passed);
    if (!bytes.empty())
      pieces.push_back(uv_buf_init(const_cast<char*>(bytes.data()), static_cast<unsigned>(bytes.size())));
  };
  for (const auto& l : before) {
    add(l.before);
    add(*l.bytes);
  }
  add(last);
}

// False: the socket is full, or the connection has ended. libuv reports a writable socket only by completing a write,
// so a full socket is given a small copied piece.
bool Conn::Core::flush_files() {
  const auto handed_over = [this](size_t n) {
    file_bytes -= n;
    bytes_out += n;
    wire_bytes += n;
  };
  while (!files.empty()) {
    auto& [before, range] = files.front();
    if (!before.empty()) {
      handed_over(before.size());
      sending = std::exchange(before, {});
      const int more = range.size != 0 ? MSG_MORE : 0;
      const ssize_t n = ::send(descriptor(), sending.data(), sending.size(), MSG_DONTWAIT | MSG_NOSIGNAL | more);
      if (n != std::ssize(sending)) {
        cut({}, sending, static_cast<size_t>(std::max<ssize_t>(n, 0)));
        start_write();
        return false;
      }
      sending.clear();
    }
    if (range.size == 0) {
      files.pop_front();
      continue;
    }
    auto offset = static_cast<off_t>(range.offset);
    ssize_t n = ::sendfile(descriptor(), range.descriptor, &offset, range.size);
    if (n > 0) {
      handed_over(static_cast<size_t>(n));
    } else {
      before.resize(std::min(range.size, kFileCopy));
      n = ::pread(range.descriptor, before.data(), before.size(), offset);
      if (n <= 0) {
        end(broken("read a file to send", n == 0 ? UV_EOF : uv_translate_sys_error(errno)));
        return false;
      }
      before.resize(static_cast<size_t>(n));
    }
    range.offset += static_cast<uint64_t>(n);
    range.size -= static_cast<size_t>(n);
  }
  return true;
}

void Conn::Core::flush() {
  if (closed || connecting || writing || !has_output()) return;
  if (!flush_files()) return;
  while (has_output())
    if (!flush_buffers()) return;
  check_drained();
  finish_if_sent();
}

// Makes one system call. False: the socket is full, or the connection has ended.
bool Conn::Core::flush_buffers() {
  if (tls && !encrypt_output()) return false;
  std::vector<Large> none;
  auto& head = tls ? none : large;
  auto& tail = tls ? tls->output() : out;
  cut(head, tail, 0);
  const size_t whole = tail.size() + (tls ? 0 : large_bytes);
  int n = whole == 0 ? 0 : uv_try_write(&uv.stream, pieces.data(), static_cast<unsigned>(pieces.size()));
  if (n == UV_EAGAIN) n = 0;
  if (n < 0) {
    end(broken("write", n));
    return false;
  }
  const auto done = static_cast<size_t>(n);
  wire_bytes += whole;
  if (!tls) {
    bytes_out += whole;
    large_bytes = 0;
  }
  if (done == whole) {
    tail.clear();
    head.clear();
    if (tail.capacity() > kKeepBuffer) tail.shrink_to_fit();
    return true;
  }
  tail.swap(sending);
  head.swap(sending_large);
  cut(sending_large, sending, erase_leading(sending_large, done));
  start_write();
  return false;
}

void Conn::Core::start_write() {
  writing = true;
  write_request.data = this;
  const auto written = [](uv_write_t* r, int status) { static_cast<Core*>(r->data)->sent(status); };
  if (const int rc = uv_write(&write_request, &uv.stream, pieces.data(), static_cast<unsigned>(pieces.size()), written);
      rc != 0) {
    writing = false;
    end(broken("write", rc));
  }
}

void Conn::Core::sent(int status) {
  writing = false;
  sending.clear();
  sending_large.clear();
  if (sending.capacity() > kKeepBuffer) sending.shrink_to_fit();
  if (closed || !owner) return;
  if (status != 0) return end(broken("write", status));
  flush();
  check_drained();
  finish_if_sent();
}

void Conn::Core::check_drained() {
  if (!above_high || closed || !owner || unsent() > kOutputLow) return;
  above_high = false;
  if (!finishing) handler->on_drained(*owner);
}

void Conn::Core::finish_if_sent() {
  if (!finishing || closed || connecting || writing || has_output()) return;
  if (tls && !negotiating && !std::exchange(close_notified, true)) {
    tls->shutdown();
    if (has_output()) return loop.flush_soon(*this);
  }
  set_reset_on_close(false);
  if (eof) return end_later({base::Code::cancelled, "closed locally"});
  if (shut) return;
  shut = true;
  if (uv_shutdown(&shutdown_request, &uv.stream, [](uv_shutdown_t*, int) {}) != 0)
    return end_later({base::Code::cancelled, "closed locally"});
  linger->start(kLinger);
}

void Conn::Core::end(const base::Error& why) {
  if (closed) return;
  const auto keep = self;
  release();
  if (owner) handler->on_closed(*owner, tls_error.value_or(why));
}

void Conn::Core::end_later(const base::Error& why) {
  loop.defer([weak = std::weak_ptr(self), why] {
    if (const auto core = weak.lock()) core->end(why);
  });
}

void Conn::Core::release() {
  if (closed) return;
  closed = true;
  reading = false;
  loop.forget(*this);
  linger.reset();
  handshake_timer.reset();
  dialer.reset();
  uv_close(&uv.handle, [](uv_handle_t* h) {
    auto keep = std::move(of(h).self);
    keep.reset();
  });
}

std::unique_ptr<Conn> Conn::connect(Loop& loop, const Address& address, ConnHandler& handler) {
  return connect(loop, address, handler, loop.tls());
}

std::unique_ptr<Conn> Conn::connect(Loop& loop, const Address& address, ConnHandler& handler,
                                    const std::shared_ptr<Tls>& tls) {
  const auto core = std::make_shared<Core>(loop, address.kind);
  core->self = core;
  core->init();
  auto conn = std::unique_ptr<Conn>(new Conn(core));
  core->handler = &handler;
  core->peer = to_string(address);
  core->connecting = true;
  core->host = address.host;
  core->tls_policy = tls;
  core->negotiating = address.kind == Address::Kind::tcp && tls && tls->mode() != Tls::Mode::allow;
  core->connect_request.data = core.get();
  const auto done = [](uv_connect_t* r, int status) {
    auto& self = *static_cast<Core*>(r->data);
    if (self.closed || !self.owner) return;
    if (status != 0) return self.end(broken("connect to " + self.peer, status));
    self.connected();
  };
  int rc = 0;
  if (address.kind == Address::Kind::local) {
    CHECK(address.path.size() <= kSocketPathMax);  // parse_address() refused it
    uv_pipe_connect(&core->connect_request, &core->uv.pipe, address.path.c_str(), done);
  } else if (is_numeric_host(address.host)) {
    const auto to = ip_socket_address(address.host, address.port);
    rc = uv_tcp_connect(&core->connect_request, &core->uv.tcp, reinterpret_cast<const sockaddr*>(&to), done);
  } else {
    core->dialer = std::make_unique<Dialer>(loop, address, [&self = *core](const base::Result<int>& fd) {
      self.dialer.reset();
      if (!fd) return self.end(fd.error());
      CHECK(uv_tcp_open(&self.uv.tcp, *fd) == 0);
      self.connected();
    });
  }
  if (rc != 0) core->end_later(broken("connect to " + core->peer, rc));
  return conn;
}

Conn::Conn(std::shared_ptr<Core> core) : core_(std::move(core)) { core_->owner = this; }

Conn::Conn(Loop& loop, Address::Kind kind, int fd) : Conn(loop, kind, fd, loop.tls()) {}

Conn::Conn(Loop& loop, Address::Kind kind, int fd, std::shared_ptr<Tls> tls)
    : core_(std::make_shared<Core>(loop, kind)) {
  core_->self = core_;
  core_->init();
  core_->owner = this;
  const int rc = kind == Address::Kind::tcp ? uv_tcp_open(&core_->uv.tcp, fd) : uv_pipe_open(&core_->uv.pipe, fd);
  CHECK(rc == 0);
  core_->opened(fd);
  if (kind != Address::Kind::tcp || !tls) return;
  core_->tls_policy = std::move(tls);
  core_->negotiating = true;
}

Conn::~Conn() {
  core_->owner = nullptr;
  core_->handler = nullptr;
  core_->release();
}

void Conn::start(ConnHandler& handler) {
  core_->handler = &handler;
  core_->wants_bytes = true;
  if (core_->negotiating && core_->tls_policy->mode() == Tls::Mode::require) core_->start_handshake_timer();
  core_->update_reading();
}

void Conn::write(std::string_view bytes) {
  if (core_->closed || core_->finishing) return;
  core_->out.append(bytes);
  wrote();
}

void Conn::write_shared(std::shared_ptr<const std::string> bytes) {
  if (core_->closed || core_->finishing) return;
  core_->large_bytes += core_->out.size() + bytes->size();
  core_->large.push_back({std::exchange(core_->out, {}), std::move(bytes)});
  wrote();
}

bool Conn::sends_files() const { return !core_->connecting && !core_->negotiating && !core_->tls; }

void Conn::write_file(FileRange range) {
  CHECK(sends_files());
  auto& core = *core_;
  if (core.closed || core.finishing) return;
  std::string before;
  for (const auto& l : core.large) before.append(l.before).append(*l.bytes);
  before += core.out;
  core.out.clear();
  core.large.clear();
  core.large_bytes = 0;
  core.file_bytes += before.size() + range.size;
  core.files.push_back({std::move(before), std::move(range)});
  wrote();
}

std::string& Conn::output() { return core_->out; }

void Conn::wrote() {
  if (core_->closed || core_->tls_error) return core_->clear_output();
  if (!core_->connecting && !core_->writing) core_->loop.flush_soon(*core_);
  if (!core_->above_high && core_->unsent() >= kOutputHigh) core_->above_high = true;
}

void Conn::send_now() {
  const auto core = core_;
  if (core->closed || core->connecting || core->writing || !core->has_output()) return;
  core->loop.forget(*core);
  core->flush();
}

size_t Conn::unsent() const { return core_->unsent(); }

void Conn::trim() {
  if (core_->out.empty()) core_->out.shrink_to_fit();
  if (core_->sending.empty()) core_->sending.shrink_to_fit();
  if (core_->tls && core_->tls->output().empty()) core_->tls->output().shrink_to_fit();
}

size_t Conn::held() const {
  size_t bytes = core_->out.capacity() + core_->sending.capacity() + (core_->tls ? core_->tls->output().capacity() : 0);
  for (const auto* messages : {&core_->large, &core_->sending_large})
    for (const auto& message : *messages) bytes += message.before.capacity();
  return bytes;
}

void Conn::limit_kernel_backlog() {
  if (core_->kind == Address::Kind::tcp)
    set_option(core_->descriptor(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, kKernelBacklog);
}

void Conn::pause() {
  core_->paused = true;
  core_->update_reading();
}

void Conn::resume() {
  core_->paused = false;
  core_->update_reading();
}

bool Conn::paused() const { return core_->paused; }

void Conn::finish() {
  auto& core = *core_;
  if (core.closed || core.finishing) return;
  core.finishing = true;
  core.linger.emplace(core.loop, [&core] {
    if (core.slow_reader && !core.owner->all_delivered()) return core.linger->start(kLinger);
    core.end({base::Code::cancelled, "closed locally"});
  });
  core.linger->start(kUserTimeout);  // for a peer that does not read what is still to be sent
  if (core.connecting || (core.negotiating && !core.tls_error))
    return core.end_later({base::Code::cancelled, "closed locally"});
  core.update_reading();
  core.finish_if_sent();
}

void Conn::allow_slow_reader() {
  core_->slow_reader = true;
  if (core_->kind == Address::Kind::tcp) set_option(core_->descriptor(), IPPROTO_TCP, TCP_USER_TIMEOUT, 0);
}

int64_t Conn::bytes_delivered() const {
  return static_cast<int64_t>(core_->wire_bytes - uv_stream_get_write_queue_size(&core_->uv.stream)) -
         core_->kernel_queue();
}

bool Conn::all_delivered() const { return !core_->writing && !core_->has_output() && core_->kernel_queue() == 0; }
size_t Conn::undelivered() const { return core_->unsent() + static_cast<size_t>(core_->kernel_queue()); }
void Conn::request_drained() { core_->above_high = true; }
void Conn::reset_unless_finished() { core_->set_reset_on_close(true); }
bool Conn::finishing() const { return core_->finishing; }
Address::Kind Conn::kind() const { return core_->kind; }
const std::string& Conn::peer() const { return core_->peer; }
const Credentials& Conn::credentials() const { return core_->credentials; }
uint64_t Conn::bytes_in() const { return core_->bytes_in; }
uint64_t Conn::bytes_out() const { return core_->bytes_out; }

}  // namespace cantle::io

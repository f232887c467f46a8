// Conn: one stream connection, TCP or Unix: bytes in, coalesced bytes out, backpressure.
//
//   auto conn = io::Conn::connect(loop, address, handler);   // or one from a Listener
//   conn->write(bytes);           // appended; sent with everything else of this turn in one system call
//
// Invariants
//   * Bytes are sent in the order of write() and write_shared(); what waits goes with one system call, one at a time.
//   * on_closed is called exactly once, unless the owner destroys the Conn first; nothing is called after it.
//   * A connection that keeps sending gets kBytesPerTurn a turn, so that others get theirs.
//   * TCP follows the loop's TLS settings (tls.h). The handler and the byte counts see only plaintext, and only after
//     the handshake. on_closed(denied): the peer refused our certificate and has read nothing.
//   * A host name is resolved for every connection, off the loop's thread.
// Ownership: the owner may destroy the Conn in any callback, that Conn's own included. The handler outlives it.
// Threads: the loop's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/io/address.h"
#include "lib/common/io/credentials.h"

namespace cantle::io {

class Conn;
struct FileRange;
class Loop;
class Tls;

class ConnHandler {
 public:
  virtual void on_connected(Conn&) {}
  virtual void on_bytes(Conn& conn, std::string_view bytes) = 0;  // the view ends with the call
  // The peer will send no more; it may still read. Default: the connection ends.
  virtual void on_eof(Conn& conn);
  virtual void on_drained(Conn&) {}  // output fell to kOutputLow after it had passed kOutputHigh
  virtual void on_closed(Conn& conn, const base::Error& why) = 0;

 protected:
  ~ConnHandler() = default;
};

// The first byte of the reply that a listener which requires TLS sends to a plaintext client.
constexpr char kTlsAlertRecord = 0x15;

constexpr size_t kOutputHigh = size_t{1} << 20;  // bytes waiting: time to stop reading
constexpr size_t kOutputLow = size_t{256} << 10;
constexpr size_t kBytesPerTurn = size_t{256} << 10;
constexpr base::Duration kKeepaliveIdle = std::chrono::seconds(10);
constexpr base::Duration kKeepaliveInterval = std::chrono::seconds(3);
constexpr int kKeepaliveCount = 3;
constexpr base::Duration kUserTimeout = std::chrono::seconds(20);  // unacknowledged data ends a connection
constexpr base::Duration kLinger = std::chrono::seconds(1);        // finish(): how long the peer may go on sending

class Conn {
 public:
  // Never fails at once: on_connected or on_closed follows from the loop.
  static std::unique_ptr<Conn> connect(Loop& loop, const Address& address, ConnHandler& handler);
  static std::unique_ptr<Conn> connect(Loop& loop, const Address& address, ConnHandler& handler,
                                       const std::shared_ptr<Tls>& tls);  // in place of the loop's settings
  // Takes over an accepted socket. Reading starts with start().
  Conn(Loop& loop, Address::Kind kind, int fd);
  Conn(Loop& loop, Address::Kind kind, int fd, std::shared_ptr<Tls> tls);  // in place of the loop's settings
  ~Conn();
  Conn(const Conn&) = delete;
  Conn& operator=(const Conn&) = delete;

  void start(ConnHandler& handler);
  void write(std::string_view bytes);
  // A large message that is kept elsewhere and does not change: sent from there, behind what was written before.
  void write_shared(std::shared_ptr<const std::string> bytes);
  // Requires sends_files(). If the file cannot be read, the connection ends.
  void write_file(FileRange range);
  bool sends_files() const;  // connected, and without TLS
  // The buffer that is sent next: append to it, then call wrote(). Saves a copy of what is encoded in place.
  std::string& output();
  void wrote();
  // Sends now what would be sent at the end of the turn: for a peer who can go on while others are served. May close.
  void send_now();
  size_t unsent() const;  // bytes written and not yet taken by the kernel
  // Buffers keep the size they grew to, for the next large message. An owner gives them back when it is quiet.
  void trim();
  size_t held() const;  // bytes of memory in them, without the messages of write_shared()
  // TCP: the kernel takes little more output than it can send at once, so it does not copy a whole shared message.
  void limit_kernel_backlog();

  // Stops and resumes on_bytes; the kernel's window then holds the peer back.
  void pause();
  void resume();
  bool paused() const;

  // Sends what is written, tells the peer that no more comes, discards what it still sends for at most
  // kLinger (so that it can read the answer before a reset reaches it), then on_closed(cancelled).
  void finish();
  bool finishing() const;

  // Lifts kUserTimeout, also from finish(). The owner must then enforce its own deadline with bytes_delivered().
  void allow_slow_reader();
  // Grows as the peer accepts output, including output that waited in the kernel. Only differences are meaningful.
  int64_t bytes_delivered() const;
  bool all_delivered() const;
  size_t undelivered() const;  // unsent(), plus what the kernel has not delivered yet
  void request_drained();  // asks for on_drained although the output has not passed kOutputHigh
  // TCP: unless finish() sends all output, the connection ends with a reset, even if the process is killed.
  void reset_unless_finished();

  Address::Kind kind() const;
  const std::string& peer() const;  // "127.0.0.1:4711", "unix:pid=12,uid=0"
  // Final from on_connected or, on an accepted connection, from the first on_bytes.
  const Credentials& credentials() const;
  uint64_t bytes_in() const;
  uint64_t bytes_out() const;

 private:
  struct Core;
  explicit Conn(std::shared_ptr<Core> core);
  std::shared_ptr<Core> core_;
};

}  // namespace cantle::io

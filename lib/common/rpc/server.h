// Server: answers MessagePack-RPC on any number of addresses.
//
//   rpc::Server server(loop, {.role = "partd", .id = "p1"});
//   server.handle("get", [&](const rpc::Call& call, rpc::Responder responder) {
//     auto request = wire::decode<GetRequest>(call.params);
//     if (!request) return responder.fail(request.error());
//     engine.get(*request, [responder](Result<GetReply> r) { ... responder.ok(wire::encode(*r)); });
//   });
//   TRY(server.listen(address));
//
// Invariants
//   * Every request gets exactly one answer, in any order: the first of ok() and fail() counts, and a request
//     whose last Responder is dropped without one is answered FAULTED.
//   * A malformed frame is answered MALFORMED and ends that connection only. An unknown method, or params that
//     are not one map, is answered INVALID.
//   * Reading from a connection stops while it has `inflight` requests or kOutputHigh bytes of answers waiting.
//   * Requests that stay unanswered stop counting, up to `waiting`: the next request may be the one that releases them.
//   * Nothing is allocated on the word of a peer; half a frame ends its connection after frame_timeout.
// Ownership: destroy it before the loop; Responders may outlive it and then do nothing.
// Threads: the loop's. A Responder may travel through another thread, but is used, copied and dropped on the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/io/address.h"
#include "lib/common/rpc/identity.h"

namespace cantle::io {
class Loop;
}

namespace cantle::model::access {
struct Principal;
}

namespace cantle::rpc {

class Guard;
class ReplyBudget;
struct Session;

struct ServerLimits {
  size_t connections = 10000;              // of clients; fewer where descriptors run short (io/listener.h)
  size_t inflight = 1024;                  // requests of one connection not yet answered
  size_t waiting = 0;                      // up to this many, a stalled connection is read beyond `inflight`
  size_t output = size_t{64} << 20;        // unsent answers of one connection: large ones fail; closed at twice this
  size_t input_total = size_t{128} << 20;  // bytes of unfinished frames, all connections together
  base::Duration frame_timeout = std::chrono::seconds(30);  // for a frame to arrive, plus a second for each 64 KiB
  base::Duration eof_grace = std::chrono::seconds(3);       // for answers, once a peer has shut down its sending side
  // Further connections, for servers and administrators. They must say who they are in hello, or are closed again.
  size_t reserve = 0;
  size_t output_total = SIZE_MAX;  // bytes of undelivered replies, all connections together; see reply_budget.h
  size_t connection_memory = SIZE_MAX;  // for the state of idle clients; it lowers the limit of limit_connections()
};
constexpr size_t kCallsPerTurn = 256;  // of one connection

struct Counters {
  uint64_t accepted = 0, refused = 0, closed = 0;
  uint64_t requests = 0, notifications = 0, answers = 0, errors = 0;
  uint64_t malformed = 0, unknown_methods = 0, denied = 0, timeouts = 0, slow_readers = 0;
  uint64_t bytes_in = 0, bytes_out = 0;
};

// Who sent it.
struct Caller {
  uint64_t connection = 0;    // a number that no other connection of this server has had
  bool local = false;         // over a Unix socket
  bool greeted = false;       // `hello` succeeded
  std::string peer;           // for logs
  std::string from;           // what hello said: "p1"
  bool table_scoped = false;  // its roles may not cover tables other than the one that the request names
  // Set if roles are enforced.
  std::shared_ptr<const model::access::Principal> principal{};
  bool server = false;  // a daemon of the cluster
  bool upkeep = false;  // as claimed in hello, whatever its roles
};

struct Call {
  std::string_view method;
  std::string_view params;  // the encoded map, empty for none; ends with the handler
  const Caller& caller;
  base::Instant arrived{};  // of a request: when it was read from the socket
};

// A request that has just been answered, for metrics and the slow-request log.
struct Answered {
  std::string_view method;  // the handler's name; empty if the request reached no handler
  const Caller& caller;
  base::Instant arrived;
  model::PartitionId partition;  // see Responder::set_partition()
  size_t bytes_in, bytes_out;    // of the request frame and of the result
  const base::Error* error;      // null on success
};

class Responder {
 public:
  Responder() = default;  // answers nobody
  // For a request that the process makes to itself. `done` runs inside ok() or fail(), and never without them.
  static Responder local(std::function<void(base::Status)> done);
  static Responder local_with_result(std::function<void(base::Result<std::string_view>)> done);
  // `result` is an encoded map; empty stands for an empty one.
  void ok(std::string_view result = {}) const;
  // Like ok(), but if the connection waits for no other answer, sends without waiting for the end of the turn. If that
  // fails, the connection may close inside the call.
  void ok_and_flush(std::string_view result) const;
  // Like ok(), for a result that many clients get at once. `parts` are views into `result`, in order and without
  // overlap. The server keeps one copy of equal parts, however many connections are waiting to send them.
  void ok_shared(std::string_view result, std::span<const std::string_view> parts) const;
  void fail(const base::Error& error) const;
  // Declares that the request has no effect, so ok() may answer OVERLOADED if there is no memory for a large result.
  void set_refusable() const;
  // False when the answer would reach nobody: answered, or the connection is gone.
  bool alive() const;
  // Attributes the request to the local replica that serves it.
  void set_partition(const model::PartitionId& partition) const;

  // These three need an unanswered request that came over a connection.
  const Caller& caller() const;
  // Calls `fn` once, from inside whatever answers the request.
  void on_answer(std::function<void()> fn) const;
  // A request in a queue with its own limits does not count against ServerLimits::inflight. Otherwise the requests
  // after it would wait in the socket, where nothing checks their deadlines.
  void set_queued(bool queued) const;

 private:
  friend class Server;
  friend struct Session;
  struct Pending;
  explicit Responder(std::shared_ptr<Pending> pending) : pending_(std::move(pending)) {}
  std::shared_ptr<Pending> pending_;
};

class Server {
 public:
  using Handler = std::function<void(const Call&, Responder)>;
  using NotifyHandler = std::function<void(const Call&)>;

  explicit Server(io::Loop& loop, Identity identity = {}, ServerLimits limits = {});
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  base::Status listen(const io::Address& address);
  base::Status listen_fd(int fd);              // from the service manager
  std::vector<io::Address> addresses() const;  // as bound

  void handle(std::string method, Handler handler);
  const Handler* handler(std::string_view method) const;          // null: none
  void handle_notify(std::string method, NotifyHandler handler);  // unknown notifications are ignored
  // Adds a function that is called when a connection is gone, to drop what was kept for it.
  void on_gone(std::function<void(uint64_t connection)> fn);
  // Called for every answered request except hello. One observer; null removes it.
  void observe(std::function<void(const Answered&)> fn);
  void set_identity(Identity identity);
  // Authorizes and audits every call (access/guard.h). Null: only the cluster token is checked.
  void set_guard(std::shared_ptr<Guard> guard);
  bool enforces_roles() const;

  // Sends a notification to every connection / to one; false when it is gone.
  bool notify(uint64_t connection, std::string_view method, std::string_view params);

  // Stops accepting and reading, answers what is in hand, closes; then, or when `limit` has passed, done().
  void drain(base::Duration limit, std::function<void()> done);
  void stop_accepting();

  void limit_connections(size_t clients, size_t reserve);
  bool full() const;  // new clients are refused
  size_t connections() const;
  size_t inflight() const;
  Counters counters() const;
  ReplyBudget& replies();

 private:
  friend struct Session;
  struct Core;
  std::shared_ptr<Core> core_;
};

}  // namespace cantle::rpc

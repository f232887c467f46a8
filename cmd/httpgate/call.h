// Call: one API request in progress. The callbacks that it waits for keep it alive, and it keeps its session open.
#pragma once

#include "cmd/httpgate/command.h"
#include "lib/client/cancellation.h"
#include "lib/client/retry_scope.h"
#include "lib/common/http/exchange.h"
#include "lib/common/io/task.h"
#include "lib/gateway/sessions.h"

namespace cantle::httpgate {

using Discovery = gateway::Discovery;

// Called once for each response, when its head is sent. `operation` is a literal.
using Observer =
    std::function<void(std::string_view operation, int status, base::Duration elapsed, std::string_view table)>;

int status_of(const base::Error& error);

class Call {
 public:
  Call(io::Loop& loop, http::ExchangePtr exchange, const Observer& observer);

  void attach(gateway::Session& session);
  client::Client& client() { return session_->client(); }
  http::Exchange& exchange() { return *exchange_; }
  size_t dimensions() const;
  // The key to send to the servers: `name`, joined with the command's point in a spatial table.
  base::Result<std::string> stored_key(std::string_view name) const;

  // Writes that start in this scope are retried only as long as io::Sender allows.
  client::RetryScope limit_retries();

  void respond(const http::Response& response);
  // Sends JSON lines, or part of one object. The first call starts a response with status 200.
  void stream(std::string_view lines);
  // Await it until the connection has room for more output. If the client has gone, the task is cancelled.
  auto writable() {
    return io::wait([this](const io::Wake& wake) { exchange_->when_writable(client::Cancellation::carry(wake)); });
  }
  // Responds with the error, or ends a stream with an error line.
  void fail(base::Error error);

  Command command;
  client::MapPtr map;

 private:
  void observe(int status);

  io::Loop& loop_;
  http::ExchangePtr exchange_;
  const Observer& observer_;
  base::Instant start_;
  gateway::Session* session_ = nullptr;
  gateway::Session::Lease lease_;
  std::shared_ptr<const client::RetryCheck> retry_check_;
};

using CallPtr = std::shared_ptr<Call>;

// Runs a task that streams the response, and keeps the call alive for it. Its result ends the stream or fails the call.
void run_stream(const CallPtr& call, io::Task<> task);

}  // namespace cantle::httpgate

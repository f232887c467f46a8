// ClientLink: a client's socket, as the rest of the gateway uses it.
#pragma once

#include "cmd/respgate/protocol/reply.h"

namespace cantle::respgate {

class ClientLink {
 public:
  virtual void send(const Reply& reply, bool resp3) = 0;
  // Sends a published message, or closes the connection if its backlog is too large.
  virtual void push(const Reply& message) = 0;
  // The pipeline has stopped waiting for something.
  virtual void process() = 0;
  virtual void close() = 0;  // may destroy the link and its Caller
  virtual size_t input_bytes() const = 0;
  virtual size_t output_bytes() const = 0;
  // Holds back later output until the gateway has announced its census.
  virtual void await_announcement() {}

 protected:
  ~ClientLink() = default;
};

}  // namespace cantle::respgate

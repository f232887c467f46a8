// RedisClient: a blocking connection to a Redis server or a gateway, with its own event loop.
//
// A read fails if the server is silent for the timeout. The client never reconnects.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/protocol/parser.h"
#include "cmd/respgate/protocol/reply.h"
#include "cmd/respgate/rdb/input.h"
#include "lib/common/io/conn.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/tls_settings.h"

namespace cantle::respgate::transfer {

struct Endpoint {
  std::string url{}, user{}, password{};
  io::TlsSettings tls{};  // for rediss://
  std::string password_flag{}, timeout{};
};

bool is_url(std::string_view text);
bool is_error(const Reply& reply, std::string_view prefix = "");

class RedisClient final : private io::ConnHandler {
 public:
  static base::Result<std::unique_ptr<RedisClient>> connect(const Endpoint& endpoint);

  // Returns error replies as replies. It repeats commands that get TRYAGAIN, so they must be independent.
  base::Result<std::vector<Reply>> pipeline(std::span<const Args> commands);
  base::Result<Reply> call(const Args& command);  // the same for one command, but an error reply is an error
  base::Status check(const Reply& reply) const;
  base::Status select(uint64_t db);

  void send(const Args& command);
  base::Result<Reply> receive();
  rdb::Input& input() { return input_; }
  const std::string& name() const { return endpoint_.url; }

  bool has_snapshot = false;  // it has sent DUMPSNAPSHOT

 private:
  RedisClient(Endpoint endpoint, base::Duration timeout);
  base::Result<std::string> wait_for_bytes();
  void on_bytes(io::Conn& conn, std::string_view bytes) override;
  void on_closed(io::Conn& conn, const base::Error& why) override;

  Endpoint endpoint_;
  base::Duration timeout_;
  io::Loop loop_;
  std::unique_ptr<io::Conn> conn_;  // null once closed
  std::string received_, closed_because_;
  rdb::Input input_;
  uint64_t db_ = 0;
};

}  // namespace cantle::respgate::transfer

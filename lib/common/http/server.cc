#include "lib/common/http/server.h"

#include "lib/common/http/connection.h"

namespace cantle::http {

Server::Server(io::Loop& loop, Options options, Handler handler)
    : context_(std::make_unique<Context>(Context{loop, std::move(options), std::move(handler)})),
      connections_(
          loop, context_->options.connections_max, context_->unsent, [this](auto conn, auto closed, bool refuse) {
            auto connection = std::make_shared<Connection>(*context_, std::move(conn), std::move(closed));
            const auto limit = context_->options.connections_max;
            if (refuse)
              connection->refuse({503, "too many connections (limit " + std::to_string(limit) + "); retry later"});
            return connection;
          }) {}
Server::~Server() = default;

base::Status Server::listen(const io::Address& address, std::shared_ptr<io::Tls> tls) {
  TRY_ASSIGN(address_, connections_.listen(address, std::move(tls)));
  return base::ok();
}

void Server::drain(std::function<void()> done) { connections_.drain(std::move(done)); }

}  // namespace cantle::http

#include "cmd/httpgate/token_check.h"

#include "lib/client/transport/hedge.h"
#include "lib/common/io/loop.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/wire/codec.h"
#include "lib/gateway/setup.h"

namespace cantle::httpgate {

void TokenCheck::is_secret(const std::string& token, base::Duration timeout, const Done& done) {
  const auto hash = base::sha256(token);
  if (secrets_.contains(hash)) return done(true);
  const auto servers = gateway::partition_servers(discovery_);
  client::Hedge hedge{.servers = servers.size(), .deadline = loop_.now() + timeout};
  // A server's reply is DENIED unless the token is a secret.
  hedge.ask = [this, servers, token](size_t i, base::Duration time_left, const client::Hedge::Done& reply) {
    const auto no_secret = base::Error(base::Code::denied, "");
    knows_caller(servers[i], token, time_left, [=, this](const base::Result<bool>& with) {
      if (!with.value_or(false)) return reply(base::fail(with ? no_secret : with.error()));
      knows_caller(servers[i], "", time_left, [=](const base::Result<bool>& without) {
        if (without.value_or(true)) return reply(base::fail(without ? no_secret : without.error()));
        reply(std::string_view());
      });
    });
  };
  hedge.settles = [this, hash, done](size_t, const client::Hedge::Reply& reply) {
    if (!reply && reply.error().code != base::Code::denied) return false;
    if (reply) secrets_.insert(hash);
    done(reply.has_value());
    return true;
  };
  hedge.exhausted = [this, done] {
    if (discovery_.endpoints.empty()) discovery_.servers->refresh([] {});
    done(base::fail(base::Code::unavailable, "cannot check the token because no partition server answers; retry"));
  };
  if (servers.empty()) return hedge.exhausted();
  client::run_hedged(timers_, std::move(hedge));
}

// False if the server refuses the token, or treats its caller as anonymous.
void TokenCheck::knows_caller(const io::Address& server, const std::string& token, base::Duration timeout,
                              const Done& done) {
  const rpc::Identity identity{.cluster = discovery_.cluster, .token = token, .role = "client", .token_only = true};
  const auto peer = peers_.emplace(peers_.end(), loop_, server, rpc::PeerOptions{.identity = identity});
  const auto answered = [this, peer, done](const base::Result<std::string_view>& reply) {
    const auto hello = reply.and_then(wire::decode<rpc::HelloReply>);
    if (!hello && hello.error().detail != rpc::kUnauthenticated)
      done(base::fail(hello.error()));
    else
      done(hello && !hello->anonymous.value_or(false));
    peers_.erase(peer);
  };
  peer->call("hello", wire::encode(rpc::hello_of(identity)), timeout, answered);
}

}  // namespace cantle::httpgate

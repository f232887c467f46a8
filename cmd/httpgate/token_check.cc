#include "cmd/httpgate/token_check.h"

#include "lib/client/transport/hedge.h"
#include "lib/common/io/loop.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/wire/codec.h"
#include "lib/gateway/setup.h"

namespace cantle::httpgate {

void TokenCheck::is_secret(const std::string& token, base::Duration timeout, const Done& done) {
  const auto hash = base::sha256(token);
  if (secrets_.contains(hash)) return done(true);
  const auto servers = gateway::partition_servers(discovery_);
  client::Hedge hedge{.servers = servers.size(), .deadline = loop_.now() + timeout};
  hedge.ask = [this, servers, token](size_t i, base::Duration time_left, const client::Hedge::Done& reply) {
    tasks_.run(test_token(servers[i], token, time_left), reply);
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

// One server's reply for the hedge: empty if the token is a secret, and DENIED if it is not.
io::Task<std::string_view> TokenCheck::test_token(io::Address server, std::string token, base::Duration timeout) {
  CO_TRY_ASSIGN(const bool with_token, co_await knows_caller(server, token, timeout));
  if (!with_token) co_return base::fail(base::Code::denied, "");
  CO_TRY_ASSIGN(const bool without_token, co_await knows_caller(server, "", timeout));
  if (without_token) co_return base::fail(base::Code::denied, "");
  co_return std::string_view();
}

// False if the server refuses the token, or treats its caller as anonymous.
io::Task<bool> TokenCheck::knows_caller(io::Address server, std::string token, base::Duration timeout) {
  const rpc::Identity identity{.cluster = discovery_.cluster, .token = token, .role = "client", .token_only = true};
  rpc::Peer peer(loop_, server, {.identity = identity});
  // The view is valid, because a peer never answers inside call(), so the task continues inside the callback.
  const auto reply = co_await io::await_result<std::string_view>(
      [&](const auto& done) { peer.call("hello", wire::encode(rpc::hello_of(identity)), timeout, done); });
  const auto hello = reply.and_then(wire::decode<rpc::HelloReply>);
  if (!hello && hello.error().detail != rpc::kUnauthenticated) co_return base::fail(hello.error());
  co_return hello && !hello->anonymous.value_or(false);
}

}  // namespace cantle::httpgate

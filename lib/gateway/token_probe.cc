#include "lib/gateway/token_probe.h"

#include <functional>
#include <list>
#include <utility>

#include "lib/common/io/loop.h"
#include "lib/common/io/network_policy.h"
#include "lib/common/io/task_deadline.h"
#include "lib/common/rpc/hello.h"
#include "lib/common/rpc/peer.h"
#include "lib/gateway/setup.h"

namespace cantle::gateway {

namespace {

constexpr base::Duration kTokenProbeTimeout = std::chrono::seconds(2), kTokenProbeRetry = std::chrono::seconds(1);

// The hello had no token.
base::Result<bool> hello_requires_token(const base::Result<std::string_view>& reply) {
  const auto hello = reply.and_then(wire::decode<rpc::HelloReply>);
  if (hello) return hello->anonymous.value_or(false);
  if (hello.error().detail == rpc::kUnauthenticated) return true;
  if (hello.error().detail == rpc::kForbidden) return false;  // the answer to an exposed gateway
  return base::fail(hello.error());
}

}  // namespace

TokenProbe::TokenProbe(io::Loop& loop, Discovery discovery) : loop_(loop), discovery_(std::move(discovery)) {
  io::network_policy().on_user_refused = [this] {
    if (io::network_policy().lacks_credentials) start();
  };
}

TokenProbe::~TokenProbe() { io::network_policy().on_user_refused = nullptr; }

std::optional<bool> TokenProbe::run_once() {
  const auto deadline = loop_.refresh_now() + (2 * kTokenProbeTimeout);
  start();
  loop_.run_until([this] { return !running_; }, deadline);
  return requires_token_;
}

void TokenProbe::start() {
  if (std::exchange(running_, true)) return;
  attempt_.run(io::with_timeout(loop_, kTokenProbeTimeout, greet_servers()),
               std::bind_front(&TokenProbe::finish, this));
}

// Returns the first answer that shows whether a token is required.
io::Task<bool> TokenProbe::greet_servers() {
  if (discovery_.servers != nullptr)
    co_await io::wait([this](const io::Wake& wake) { discovery_.servers->refresh(wake); });
  const auto servers = partition_servers(discovery_);
  if (servers.empty()) co_return base::fail(base::Code::unavailable, "no partition server is registered");
  const rpc::Identity identity{.cluster = discovery_.cluster, .role = "client", .token_only = true};
  std::list<rpc::Peer> peers;
  size_t unanswered = servers.size();
  co_return co_await io::await_result<bool>([&](const auto& done) {
    const auto answered = [&unanswered, done](const base::Result<std::string_view>& reply) {
      if (const auto required = hello_requires_token(reply); required || --unanswered == 0) done(required);
    };
    for (const auto& address : servers)
      peers.emplace_back(loop_, address, rpc::PeerOptions{.identity = identity})
          .call("hello", wire::encode(rpc::hello_of(identity)), kTokenProbeTimeout, answered);
  });
}

void TokenProbe::finish(const base::Result<bool>& requires_token) {
  running_ = false;
  requires_token_ = requires_token ? std::optional(*requires_token) : std::nullopt;
  auto& policy = io::network_policy();
  if (!policy.lacks_credentials) return;
  if (!requires_token_) return retry_timer_.start(kTokenProbeRetry);
  if (!*requires_token_) return;
  policy.lacks_credentials = false;
  policy.exposed_gateway = true;  // servers that restart without credentials will refuse its callers
}

}  // namespace cantle::gateway

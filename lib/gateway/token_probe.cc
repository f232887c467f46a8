#include "lib/gateway/token_probe.h"

#include <utility>

#include "lib/common/io/loop.h"
#include "lib/common/io/network_policy.h"
#include "lib/common/rpc/hello.h"
#include "lib/gateway/setup.h"

namespace cantle::gateway {

namespace {

constexpr base::Duration kTokenProbeTimeout = std::chrono::seconds(2), kTokenProbeRetry = std::chrono::seconds(1);

// The hello had no token.
std::optional<bool> hello_requires_token(const base::Result<std::string_view>& reply) {
  const auto hello = reply.and_then(wire::decode<rpc::HelloReply>);
  if (hello) return hello->anonymous.value_or(false);
  if (hello.error().detail == rpc::kUnauthenticated) return true;
  if (hello.error().detail == rpc::kForbidden) return false;  // the answer to an exposed gateway
  return std::nullopt;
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
  answers_ = 0;
  requires_token_.reset();
  finish_timer_.start(kTokenProbeTimeout);
  if (discovery_.servers == nullptr) return greet_servers();
  discovery_.servers->refresh(attempt_.guard([this] { greet_servers(); }));
}

void TokenProbe::greet_servers() {
  const rpc::Identity identity{.cluster = discovery_.cluster, .role = "client", .token_only = true};
  const auto servers = partition_servers(discovery_);
  const auto answered = attempt_.guard([this, asked = servers.size()](const base::Result<std::string_view>& reply) {
    if (!requires_token_) requires_token_ = hello_requires_token(reply);
    if (++answers_ == asked || requires_token_) finish_timer_.start({});
  });
  if (servers.empty()) finish_timer_.start({});
  for (const auto& address : servers)
    peers_.emplace_back(loop_, address, rpc::PeerOptions{.identity = identity})
        .call("hello", wire::encode(rpc::hello_of(identity)), kTokenProbeTimeout, answered);
}

void TokenProbe::finish() {
  attempt_.renew();
  peers_.clear();
  running_ = false;
  auto& policy = io::network_policy();
  if (!policy.lacks_credentials) return;
  if (!requires_token_) return retry_timer_.start(kTokenProbeRetry);
  if (!*requires_token_) return;
  policy.lacks_credentials = false;
  policy.exposed_gateway = true;  // servers that restart without credentials will refuse its callers
}

}  // namespace cantle::gateway

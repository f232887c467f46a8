#include "lib/gateway/readiness.h"

#include <algorithm>
#include <utility>

#include "lib/client/transport/hedge.h"
#include "lib/common/base/log.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/error_phrases.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/rpc/advertised_socket.h"
#include "lib/common/wire/codec.h"
#include "lib/gateway/setup.h"

namespace cantle::gateway {

namespace {

constexpr base::Duration kReadinessTimeout = std::chrono::milliseconds(1500);
constexpr base::Duration kReadinessReconnect = std::chrono::milliseconds(500);
constexpr base::Duration kRecentCheck = std::chrono::minutes(1);

// A server that requires the cluster token can show only that it is running.
bool shows_usable_server(const client::Hedge::Reply& reply) {
  if (reply) return true;
  const auto& error = reply.error();
  return error.detail == rpc::kUnauthenticated && !model::phrase::has(error.text, model::phrase::kCertificateOnly);
}

}  // namespace

void Readiness::check(Done done) {
  if (shutting_down_) return done(base::fail(base::Code::unavailable, "the gateway is shutting down"));
  checked_at_ = loop_.now();
  waiting_.push_back(std::move(done));
  if (waiting_.size() == 1) timers_.after({}, [this] { probe(); });
}

void Readiness::shut_down(base::Duration delay, std::function<void()> drain) {
  shutting_down_ = true;
  if (!checked_at_ || loop_.now() - *checked_at_ > kRecentCheck) return drain();
  base::log(base::Level::notice, "drain_delayed", {{"ms", base::to_ms(delay)}});
  timers_.after(delay, std::move(drain));
}

// Uses the list as last read, because requests do not need the coordination service either.
void Readiness::update_addresses() {
  if (!std::exchange(refreshing_, true)) discovery_.servers->refresh(lifetime_.guard([this] { refreshing_ = false; }));
  const auto known = partition_servers(discovery_);
  const auto unknown = [&](const io::Address& address) { return std::ranges::count(known, address) == 0; };
  std::erase_if(addresses_, unknown);
  std::erase_if(peers_, [&](const auto& peer) { return unknown(peer.second.address()); });
  for (const auto& address : known)
    if (std::ranges::count(addresses_, address) == 0) addresses_.push_back(address);
}

void Readiness::probe() {
  if (discovery_.endpoints.empty()) update_addresses();
  failure_ = "no partition server is registered";
  if (addresses_.empty()) return finish(false);
  client::Hedge hedge{.servers = addresses_.size(), .deadline = loop_.now() + kReadinessTimeout};
  hedge.ask = [this, order = addresses_](size_t i, base::Duration time_left, client::Hedge::Done done) {
    // A probe may time out before it has tried all.
    std::rotate(addresses_.begin(), addresses_.begin() + 1, addresses_.end());
    const rpc::PeerOptions options{.identity = {.cluster = discovery_.cluster, .role = "client", .token_only = true},
                                   .backoff_max = kReadinessReconnect};
    auto& peer = peers_.try_emplace(rpc::address_key(order[i]), loop_, order[i], options).first->second;
    peer.call(kRpc.gateway_ready, wire::encode(base::Nothing{}), time_left, std::move(done));
  };
  hedge.settles = [this, order = addresses_](size_t i, const client::Hedge::Reply& reply) {
    if (!shows_usable_server(reply)) {
      failure_ = to_string(order[i]) + ": " + reply.error().text;
      return false;
    }
    std::rotate(addresses_.begin(), std::ranges::find(addresses_, order[i]), addresses_.end());
    finish(true);
    return true;
  };
  hedge.exhausted = [this] { finish(false); };
  client::run_hedged(timers_, std::move(hedge));
}

void Readiness::finish(bool ready) {
  if (ready_ && !ready) base::log(base::Level::warn, "cluster_unreachable", {{"error", failure_}});
  if (!ready_ && ready) base::log(base::Level::notice, "cluster_reachable", {});
  ready_ = ready;
  const base::Error error(base::Code::unavailable, "the gateway cannot reach the cluster; see its log");
  for (const auto& done : std::exchange(waiting_, {})) done(ready ? base::ok() : base::fail(error));
}

}  // namespace cantle::gateway

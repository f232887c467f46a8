#include "lib/client/endpoints/address_pool.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/unknown_method.h"
#include "lib/common/rpc/advertised_socket.h"

namespace cantle::client {

using base::Code;

namespace {

// One server may be wrong about a table or a token, but asking all of a large cluster would be slow.
constexpr size_t kRefusalsMax = 3;
constexpr size_t kFailuresShown = 3;

// The errors of one request, from up to `servers` addresses.
struct AddressFailures {
  size_t servers = 0, failed = 0, refusals = 0, unsupported = 0;
  std::optional<base::Error> refusal{};
  std::string text{};

  void add(const io::Address& address, const base::Error& error) {
    if (failed++ < kFailuresShown) {
      const auto name = to_string(address);
      text += "; " + (!error.text.contains(name) ? name + ": " : "") + error.text;
    }
    // A server of another role knows nothing about the request, so its error counts only if all servers give it.
    if (model::is_unknown_method(error)) {
      if (++unsupported == servers) refusal = error;
    } else if (!base::is_server_retryable(error.code)) {
      if (!refusal) refusal = error;
      ++refusals;
    }
  }
};

}  // namespace

void AddressPool::assign(const std::vector<io::Address>& addresses) {
  const auto has = [](const auto& list, const io::Address& a) { return std::ranges::count(list, a) != 0; };
  std::erase_if(order_, [&](const auto& a) { return !has(addresses, a); });
  for (const auto& address : addresses)
    if (!has(order_, address)) order_.push_back(address);
  std::erase_if(links_, [&](const auto& link) {
    return link.second.peer->inflight() == 0 && !has(order_, link.second.peer->address());
  });
}

void AddressPool::rotate() {
  if (!order_.empty()) std::rotate(order_.begin(), order_.begin() + 1, order_.end());
}

io::Task<> AddressPool::ask(std::string method, std::string params, base::Duration timeout, Accept accept) {
  const auto addresses = order_;
  AddressFailures failures{.servers = addresses.size()};
  Hedge hedge{.servers = addresses.size(), .deadline = loop_.now() + timeout};
  hedge.ask = [&](size_t i, base::Duration time_left, Hedge::Done done) {
    peer(addresses[i]).request(method, params, {kLargeReplyTimeout, time_left, true}, std::move(done));
  };
  hedge.settles = [&](size_t i, const Hedge::Reply& reply) {
    const auto status = reply.and_then(accept);
    if (!status) failures.add(addresses[i], status.error());
    return status || failures.refusals == kRefusalsMax;
  };
  hedge.receiving = [&](size_t i) { return peer(addresses[i]).receiving(); };
  co_await io::sleep(timers_, {});
  const auto settled = co_await ask_hedged(timers_, std::move(hedge));
  if (!settled || failures.refusals == kRefusalsMax)
    co_return base::fail(
        failures.refusal.value_or(base::Error(Code::unavailable, "no endpoint is available" + failures.text)));
  std::stable_partition(order_.begin(), order_.end(), [&](const auto& a) { return a == addresses[*settled]; });
  co_return base::ok();
}

rpc::Peer& AddressPool::peer(const io::Address& address) {
  auto& link = links_[rpc::address_key(address)];
  if (!link.peer || (link.cluster != cluster() && link.peer->inflight() == 0))
    link = {std::make_unique<rpc::Peer>(loop_, address, rpc::PeerOptions{.identity = identity_}), cluster()};
  return *link.peer;
}

}  // namespace cantle::client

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

}  // namespace

struct AddressPool::Search {
  Request request;
  std::vector<io::Address> addresses;
  size_t failed = 0, refusals = 0, unsupported = 0;
  std::optional<base::Error> refusal;
  std::string failures;

  void finish(base::Status status) { std::exchange(request, {}).done(std::move(status)); }
  void give_up() {
    finish(base::fail(refusal.value_or(base::Error(Code::unavailable, "no endpoint is available" + failures))));
  }
};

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

void AddressPool::ask(Request request) {
  auto search = std::make_shared<Search>();
  search->request = std::move(request);
  search->addresses = order_;
  Hedge hedge{.servers = order_.size(), .deadline = loop_.now() + search->request.timeout};
  hedge.ask = [this, search](size_t i, base::Duration time_left, Hedge::Done done) {
    peer(search->addresses[i])
        .request(search->request.method, search->request.params, {kLargeReplyTimeout, time_left, true},
                 std::move(done));
  };
  hedge.settles = [this, search](size_t i, const Hedge::Reply& reply) {
    return settles(*search, search->addresses[i], reply.and_then(search->request.accept));
  };
  hedge.exhausted = [search] { search->give_up(); };
  hedge.receiving = [this, search](size_t i) { return peer(search->addresses[i]).receiving(); };
  timers_.after({}, [this, hedge] { run_hedged(timers_, hedge); });
}

rpc::Peer& AddressPool::peer(const io::Address& address) {
  auto& link = links_[rpc::address_key(address)];
  if (!link.peer || (link.cluster != cluster() && link.peer->inflight() == 0))
    link = {std::make_unique<rpc::Peer>(loop_, address, rpc::PeerOptions{.identity = identity_}), cluster()};
  return *link.peer;
}

bool AddressPool::settles(Search& search, const io::Address& address, const base::Status& status) {
  if (status) {
    std::stable_partition(order_.begin(), order_.end(), [&](const auto& a) { return a == address; });
    search.finish(base::ok());
    return true;
  }
  const auto& error = status.error();
  if (search.failed++ < kFailuresShown) {
    const auto name = to_string(address);
    search.failures += "; " + (!error.text.contains(name) ? name + ": " : "") + error.text;
  }
  // A server of another role knows nothing about the request, so its error counts only if all servers give it.
  if (model::is_unknown_method(error)) {
    if (++search.unsupported == search.addresses.size()) search.refusal = error;
  } else if (!base::is_server_retryable(error.code)) {
    if (!search.refusal) search.refusal = error;
    if (++search.refusals == kRefusalsMax) search.give_up();
  }
  return search.refusals == kRefusalsMax;
}

}  // namespace cantle::client

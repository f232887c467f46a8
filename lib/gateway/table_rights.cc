#include "lib/gateway/table_rights.h"

#include <algorithm>
#include <utility>

#include "lib/client/transport/connections.h"
#include "lib/client/transport/hedge.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::gateway {

namespace {

constexpr base::Duration kRightsRefresh = std::chrono::seconds(1), kRightsAgeMax = std::chrono::seconds(5);
constexpr base::Duration kRefusalAgeMax = std::chrono::milliseconds(250);
constexpr base::Duration kWitnessDelay = std::chrono::milliseconds(500);  // before other servers are asked too
constexpr size_t kRefusalsNeeded = 2;                                     // one server may have an old roles file

}  // namespace

TableRights::TableRights(client::Client& client, rpc::Identity identity, std::string table, base::Duration timeout)
    : client_(client),
      identity_(std::move(identity)),
      table_(std::move(table)),
      timeout_(std::max(timeout, 2 * kWitnessDelay)) {}

bool TableRights::ready(Need need) {
  if (!checked_ || (witness_ && !witness_->connected())) return false;
  const auto age = client_.loop().now() - *checked_;
  if (!allows(need)) return age < kRefusalAgeMax;
  if (need == Need::login) return witness_ && age < kRightsRefresh;
  if (age >= kRightsRefresh) start_check();
  return true;
}

void TableRights::refresh(std::function<void()> done) {
  waiting_.push_back(std::move(done));
  start_check();
}

base::Status TableRights::allows(Need need) const {
  if (refusal_) return base::fail(*refusal_);
  if (need != Need::reader || access_.may_read != false) return base::ok();
  base::Error error(base::Code::denied, "permission denied for " + principal() +
                                            ": the command requires the reader role on table '" + table_ + "'");
  error.detail = rpc::kForbidden;
  return base::fail(std::move(error));
}

bool TableRights::confirmed() const {
  return witness_ && witness_->connected() && checked_ && client_.loop().now() - *checked_ < kRightsAgeMax &&
         access_.may_read == true;
}

void TableRights::start_check() {
  if (std::exchange(checking_, true)) return;
  refusals_ = 0;
  if (identity_.cluster.none()) identity_.cluster = client_.servers().cluster();
  const bool reuse = witness_ && witness_->connected();
  std::vector<io::Address> addresses;
  for (const auto& server : client_.connections().partition_servers())
    if (auto address = client_.servers().find(server)->address()) addresses.push_back(std::move(*address));
  if (addresses.empty()) return client_.defer([this] { finish(nullptr); });
  // A check may time out before it has tried all servers.
  const auto first = static_cast<ptrdiff_t>(unanswered_checks_ % addresses.size());
  std::rotate(addresses.begin(), addresses.begin() + first, addresses.end());
  if (reuse) {
    std::stable_partition(addresses.begin(), addresses.end(),
                          [this](const auto& address) { return address != witness_->address(); });
    addresses.insert(addresses.begin(), witness_->address());
    candidates_.push_back(witness_);
  }
  client::Hedge hedge{.servers = addresses.size(),
                      .deadline = client_.loop().now() + timeout_,
                      .delay = reuse ? kWitnessDelay : client::kHedgeDelay};
  hedge.ask = [this, addresses](size_t i, base::Duration time_left, const client::Hedge::Done& done) {
    if (i == candidates_.size())
      candidates_.push_back(
          std::make_shared<rpc::Peer>(client_.loop(), addresses[i], rpc::PeerOptions{.identity = identity_}));
    candidates_[i]->request(kRpc.table_access, wire::encode(model::TableAccessRequest{table_}),
                            {.timeout = time_left, .read_only = true}, done);
  };
  hedge.settles = std::bind_front(&TableRights::settles, this);
  hedge.exhausted = [this] {
    ++unanswered_checks_;
    client_.connections().review_servers();
    finish(nullptr);
  };
  client::run_hedged(client_.connections().timers(), std::move(hedge));
}

bool TableRights::settles(size_t candidate, const base::Result<std::string_view>& reply) {
  auto access = reply.and_then(wire::decode<model::TableAccess>);
  if (access) {
    access_ = std::move(*access);
    refusal_.reset();
    finish(candidates_[candidate]);
    return true;
  }
  if (access.error().detail != rpc::kUnauthenticated && access.error().detail != rpc::kForbidden) return false;
  refusal_ = access.error();
  witness_.reset();
  checked_.reset();  // callers wait for the end of this check
  if (++refusals_ < kRefusalsNeeded) return false;
  finish(nullptr);
  return true;
}

void TableRights::finish(std::shared_ptr<rpc::Peer> accepting) {
  witness_ = std::move(accepting);
  checked_ = client_.loop().now();
  checking_ = false;
  candidates_.clear();
  for (const auto& done : std::exchange(waiting_, {})) done();
}

}  // namespace cantle::gateway

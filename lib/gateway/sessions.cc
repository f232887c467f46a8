#include "lib/gateway/sessions.h"

#include <algorithm>
#include <tuple>

#include "lib/client/endpoints/endpoints.h"
#include "lib/client/route_maps.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"
#include "lib/gateway/table_rights.h"

namespace cantle::gateway {

namespace {

constexpr base::Duration kSessionIdle = std::chrono::minutes(1);

// One session's view of the shared server list. Maps come from the partition servers, which check the token.
class SharedDirectory final : public client::Servers, public client::MapSource {
 public:
  SharedDirectory(client::Servers& servers, model::ClusterUuid cluster) : servers_(servers), cluster_(cluster) {}
  void attach(client::Client& client) { maps_.attach(client); }

  const client::ServerEntry* find(const model::ServerId& id) const override { return servers_.find(id); }
  // Each fetch starts with another server, so that one with an old map cannot hold the client back.
  std::vector<client::ServerEntry> all() const override {
    auto all = servers_.all();
    if (!all.empty()) std::rotate(all.begin(), all.begin() + static_cast<ptrdiff_t>(fetches_ % all.size()), all.end());
    return all;
  }
  model::ClusterUuid cluster() const override { return cluster_; }
  void refresh(std::function<void()> done) override { servers_.refresh(lifetime_.guard(std::move(done))); }
  // The cached map is withheld: it would win over that of a recreated table, which counts from 1 again.
  void fetch(const std::string& table, client::MapPtr, model::TxnSeq at_least, base::Duration timeout,
             client::Done<client::MapPtr> done) override {
    ++fetches_;
    maps_.fetch(table, nullptr, at_least, timeout, std::move(done));
  }

 private:
  client::Servers& servers_;
  model::ClusterUuid cluster_;
  client::RouteMaps maps_;
  size_t fetches_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace

Session::Session(io::Loop& loop, const Discovery& discovery, std::string_view token, std::optional<Own> own)
    : identity_{.cluster = discovery.cluster,
                .token = std::string(token),
                .role = own ? "upkeep" : "client",
                .token_only = !own} {
  client::ClientOptions options;
  options.identity = identity_;
  if (discovery.endpoints.empty()) {
    auto directory = std::make_unique<SharedDirectory>(*discovery.servers, discovery.cluster);
    client_ = std::make_unique<client::Client>(loop, *directory, *directory, options);
    directory->attach(*client_);
    directory_ = std::move(directory);
  } else {
    auto directory = std::make_unique<client::Endpoints>(loop, discovery.endpoints, options.identity);
    client_ = std::make_unique<client::Client>(loop, *directory, *directory, options);
    directory_ = std::move(directory);
  }
}

void Session::track_rights(const std::string& table, base::Duration timeout) {
  if (!rights_) rights_ = std::make_shared<TableRights>(*client_, identity_, table, timeout);
}

Sessions::Sessions(io::Loop& loop, Discovery discovery, size_t limit)
    : loop_(loop), discovery_(std::move(discovery)), limit_(limit), timer_(loop, [this] { close_idle(); }) {
  timer_.start(kSessionIdle, kSessionIdle);
}

base::Result<Session*> Sessions::open(std::string_view token) {
  const auto hash = token.empty() ? base::Sha256{} : base::sha256(token);
  // Its connections would repeat the rejection until they reconnect, although the token may be valid by now.
  if (const auto old = sessions_.find(hash);
      old != sessions_.end() && old->second.rejected && old->second.leases() == 0)
    sessions_.erase(old);
  if (sessions_.size() >= limit_ && !sessions_.contains(hash) && !evict())
    return base::fail(base::Code::overloaded,
                      "too many different tokens in use (--max-tokens " + std::to_string(limit_) + "); retry later");
  auto& session = sessions_.try_emplace(hash, loop_, discovery_, token).first->second;
  session.last_used = loop_.now();
  return &session;
}

bool Sessions::evict() {
  const auto rank = [](const auto& entry) {
    return std::tuple(entry.second.leases(), !entry.second.rejected, entry.second.last_used);
  };
  const auto oldest = std::min_element(sessions_.begin(), sessions_.end(),
                                       [&](const auto& a, const auto& b) { return rank(a) < rank(b); });
  if (oldest == sessions_.end() || oldest->second.leases() > 0) return false;
  sessions_.erase(oldest);
  return true;
}

void Sessions::close_idle() {
  std::erase_if(sessions_, [&](const auto& entry) {
    return entry.second.leases() == 0 && entry.second.last_used + kSessionIdle < loop_.now();
  });
}

}  // namespace cantle::gateway

// Endpoints: gives a Client its servers and partition maps from partd addresses alone, with no coordination session.
//
//   TRY_ASSIGN(auto addresses, parse_endpoints({"db1:7410,db2:7410"}));
//   Endpoints endpoints(loop, addresses, identity);   // does not block; connects on first use
//   Client client(loop, endpoints, endpoints, {.identity = identity});
//
// Invariants
//   * Discovered servers become endpoints too, so a running client outlives all of its initial endpoints.
//   * The first answer fixes the cluster. Servers of another cluster are refused from then on.
// Threads: the loop's. Ownership: destroy it together with its clients, and not inside a callback. No callback runs
// after that.
#pragma once

#include "lib/client/client.h"
#include "lib/client/endpoints/address_pool.h"
#include "lib/common/io/task.h"
#include "lib/common/model/server_list.h"

namespace cantle::client {

constexpr size_t kEndpointsMax = 256;
constexpr base::Duration kDiscoverEvery = std::chrono::seconds(30);

// Each item is an address or a comma-separated list of them. usage: none, too many, or a malformed one.
base::Result<std::vector<io::Address>> parse_endpoints(const std::vector<std::string>& items);

class Endpoints final : public Servers, public MapSource {
 public:
  Endpoints(io::Loop& loop, std::vector<io::Address> addresses, rpc::Identity identity);

  const ServerEntry* find(const model::ServerId& id) const override;
  std::vector<ServerEntry> all() const override;
  void refresh(std::function<void()> done) override;
  const base::Error* denial() const override { return denial_ ? &*denial_ : nullptr; }
  model::ClusterUuid cluster() const override { return pool_.cluster(); }
  void fetch(const std::string& table, MapPtr have, model::TxnSeq at_least, base::Duration timeout,
             Done<MapPtr> done) override;

  // As refresh(), but reports a failure.
  void discover(Done<base::Nothing> done);
  // Repeats discover() for up to `limit` if it fails while the name of an endpoint is still being resolved.
  void connect(base::Duration limit, Done<base::Nothing> done);
  // The servers that are live or hold a replica.
  void members(Done<std::vector<model::ServerId>> done);
  const std::string& cluster_name() const { return cluster_name_; }

 private:
  io::Task<> discover_until(base::Instant deadline);
  io::Task<model::ServersReply> list(model::ServersRequest request);
  io::Task<MapPtr> fetch_map(std::string table, MapPtr have, model::TxnSeq at_least, base::Duration timeout);
  void learn(const model::ServersReply& reply);

  io::Loop& loop_;
  std::vector<io::Address> seeds_;
  AddressPool pool_;
  std::string cluster_name_;
  std::map<model::ServerId, ServerEntry> known_;
  std::vector<Done<base::Nothing>> waiting_;
  std::optional<base::Error> denial_;
  base::Instant next_discovery_;
  coord::LoopTimers timers_{loop_};
  io::Timer periodic_{loop_, [this] { refresh([] {}); }};
  io::Tasks tasks_;
};

}  // namespace cantle::client

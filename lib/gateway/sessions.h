// Sessions: a gateway's cluster clients, one for each token in use.
//
// Invariants
//   * A client authenticates with its token alone. It shares no connection or partition map with another token.
//   * There are at most `limit` sessions. A session is destroyed only while it has no lease, or with the pool.
#pragma once

#include <optional>

#include "lib/client/client.h"
#include "lib/common/base/bytes.h"

namespace cantle::gateway {

class TableRights;

constexpr size_t kTokenMax = 4096;  // bytes

// How clients find the servers.
struct Discovery {
  std::vector<io::Address> endpoints{};
  client::Servers* servers = nullptr;  // used without endpoints; outlives the gateway
  model::ClusterUuid cluster{};
};

class Session {
 public:
  using Lease = std::shared_ptr<const bool>;  // may outlive the session

  // Without a token, an Own session has the rights of the gateway's certificate or Unix user. Never use it for a
  // caller: it also asks the servers not to count its requests towards max_rate and max_bytes.
  struct Own {};
  Session(io::Loop& loop, const Discovery& discovery, std::string_view token, std::optional<Own> own = std::nullopt);

  client::Client& client() { return *client_; }
  // For a gateway that serves one table. rights() is null until the first call.
  void track_rights(const std::string& table, base::Duration timeout);
  TableRights* rights() const { return rights_.get(); }
  Lease lease() const { return leases_; }
  size_t leases() const { return static_cast<size_t>(leases_.use_count() - 1); }

  base::Instant last_used;
  bool rejected = false;  // a server did not know the token

 private:
  Lease leases_ = std::make_shared<const bool>();
  std::unique_ptr<client::Servers> directory_;  // also the client's MapSource
  std::unique_ptr<client::Client> client_;
  rpc::Identity identity_;
  std::shared_ptr<TableRights> rights_;
};

class Sessions {
 public:
  Sessions(io::Loop& loop, Discovery discovery, size_t limit);

  // May evict an idle session: a rejected one, or else the least recently used. overloaded: all are busy.
  base::Result<Session*> open(std::string_view token);
  size_t size() const { return sessions_.size(); }

 private:
  bool evict();
  void close_idle();

  io::Loop& loop_;
  const Discovery discovery_;
  const size_t limit_;
  std::map<base::Sha256, Session> sessions_;  // by hash, so that the time of a lookup reveals nothing about a token
  io::Timer timer_;
};

}  // namespace cantle::gateway

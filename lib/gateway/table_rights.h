// TableRights: what the servers allow one token to do with a table. A gateway checks it before it uses state that its
// callers share, because the servers never see that use.
//
// A server closes a connection that loses a role. This class keeps the connection on which it got its answer, so it
// notices a revocation without a request per command. It also asks again while it is in use, in case that server has
// become silent. While no server answers, the last answer stays in force but is not confirmed().
//
// Threads: the loop's. Ownership: the client outlives it. No callback runs after destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/client/client.h"
#include "lib/common/model/messages/table_access.h"
#include "lib/common/rpc/peer.h"

namespace cantle::gateway {

class TableRights {
 public:
  enum class Need : uint8_t {
    any_role,
    login,  // any role, by a recent answer
    reader,
  };

  TableRights(client::Client& client, rpc::Identity identity, std::string table, base::Duration timeout);

  // Whether allows() can be used without a refresh(). May start one in the background.
  bool ready(Need need);
  // Calls `done`, never from inside the call, once a server has answered or the timeout has passed.
  void refresh(std::function<void()> done);

  base::Status allows(Need need) const;  // denied, if the last answer says so
  // Whether a server has recently confirmed the reader role, and has not withdrawn it.
  bool confirmed() const;
  bool may_write() const { return !refusal_ && access_.may_write != false; }
  const std::string& principal() const { return access_.principal; }

 private:
  void start_check();
  bool settles(size_t candidate, const base::Result<std::string_view>& reply);
  void finish(std::shared_ptr<rpc::Peer> accepting);

  client::Client& client_;
  rpc::Identity identity_;
  const std::string table_;
  const base::Duration timeout_;

  model::TableAccess access_;
  std::optional<base::Error> refusal_;
  std::optional<base::Instant> checked_;  // the end of the last check, even if no server answered
  std::shared_ptr<rpc::Peer> witness_;    // accepted the token in the last check; it is never reconnected

  bool checking_ = false;
  size_t refusals_ = 0, unanswered_checks_ = 0;
  std::vector<std::shared_ptr<rpc::Peer>> candidates_;
  std::vector<std::function<void()>> waiting_;
};

}  // namespace cantle::gateway

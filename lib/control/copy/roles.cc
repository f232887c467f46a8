#include "lib/control/copy/roles.h"

#include <algorithm>
#include <optional>

#include "lib/client/marker.h"
#include "lib/common/io/sync_wait.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {
namespace {

constexpr base::Duration kRoleProbeTimeout = std::chrono::seconds(3);

// A server authorizes a request before it decodes it. These fields have the wrong type, so the request has no effect.
struct RoleProbe {
  std::string table;
  bool key = true, ops = true, skip = true;
  CANTLE_FIELDS(table, key, ops, skip)
};

class RoleProber {
 public:
  RoleProber(Client& client, base::Duration timeout) : client_(client), timeout_(timeout) {}

  base::Status require(const std::string& method, const std::string& table) {
    auto status = retry_transient(client_.loop(), timeout_, [&] { return probe(method, table); });
    if (status) return status;
    auto& text = status.error().text;
    if (const auto at = text.find(method + " requires"); at != std::string::npos)
      text.replace(at, method.size(), "this command");
    if (status.error().code == base::Code::outcome_unknown) status.error().code = base::Code::unavailable;
    return status;
  }

 private:
  base::Status probe(const std::string& method, const std::string& table) {
    if (!server_) {
      TRY(io::sync_wait<base::Nothing>(client_.loop(), kMapTimeout, [&](const auto& done) {
        client_.servers().refresh([done] { done(base::ok()); });
      }));
      TRY_ASSIGN(server_, any_server(client_));
    }
    const auto limit = std::min(timeout_, kRoleProbeTimeout);
    auto status = io::sync_wait<base::Nothing>(client_.loop(), 2 * limit, [&](const auto& done) {
      client_.call(*server_, method, wire::encode(RoleProbe{table}), limit,
                   [done](const base::Result<std::string_view>& reply) {
                     done(reply ? base::ok() : base::fail(reply.error()));
                   });
    });
    if (status || status.error().code == base::Code::malformed || status.error().code == base::Code::invalid)
      return base::ok();
    server_.reset();
    return status;
  }

  Client& client_;
  base::Duration timeout_;
  std::optional<model::ServerId> server_;
};

}  // namespace

base::Status require_roles(Client& client, const RolesNeeded& roles, base::Duration timeout) {
  RoleProber prober(client, timeout);
  if (roles.is_operator) TRY(prober.require(kRpc.trash_list, ""));
  for (const auto& table : roles.reads) TRY(prober.require(kRpc.get, table));
  // Operators write through fences, for which the server role is not enough.
  for (const auto& table : roles.writes) TRY(prober.require(roles.is_operator ? kRpc.batch_fenced : kRpc.batch, table));
  return base::ok();
}

}  // namespace cantle::client

#include "lib/control/cluster/clone_check.h"

#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/coord/timers.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/control/task/task_session.h"

namespace cantle::client {
namespace {

constexpr base::Duration kCloneProbeTimeout = std::chrono::seconds(1);
constexpr base::Duration kCloneCheckRetry = std::chrono::milliseconds(250);

// The fields that the status replies of partd and mdserver share.
struct ProbeReply {
  model::ServerId server;
  model::Incarnation incarnation;
  CANTLE_FIELDS(server, incarnation)
};

io::Task<ProbeReply> probe_status(io::Loop& loop, const std::string& where, const rpc::Identity& identity) {
  CO_TRY_ASSIGN(const auto address, io::parse_address(where));
  rpc::Peer peer(loop, address, rpc::PeerOptions{.identity = identity});
  co_return co_await io::await_result<ProbeReply>([&](auto done) {
    peer.call(kRpc.status, {}, kCloneProbeTimeout,
              [done](const base::Result<std::string_view>& bytes) { done(bytes.and_then(wire::decode<ProbeReply>)); });
  });
}

}  // namespace

CloneCheck::CloneCheck(io::Loop& loop, coord::Session& session, const coord::Layout& layout, rpc::Identity identity)
    : loop_(loop), session_(session), identity_(std::move(identity)), path_(layout.active({identity_.id})) {}

io::Task<> CloneCheck::run(coord::Active own) {
  coord::LoopTimers timers(loop_);
  for (bool again = false;; again = true) {
    if (again) co_await io::sleep(timers, kCloneCheckRetry);
    const auto node = co_await coord::TaskSession(session_).get(path_);
    if (!node && node.error().code == base::Code::not_found) co_return base::ok();
    if (!node) continue;
    const auto registered = coord::parse_active(node->value);
    if (!registered || registered->instance != own.instance) co_return base::ok();
    // TCP first: on a cloned machine, the path of the Unix socket leads to the clone.
    const auto where = registered->tcp.empty() ? "unix:" + registered->unix_socket : registered->tcp;
    const bool own_address = where == own.tcp || where == "unix:" + own.unix_socket;
    const auto reply = co_await probe_status(loop_, where, identity_);
    if (reply && reply->server.name == identity_.id && !(own_address && reply->incarnation == own.incarnation))
      co_return base::fail(
          base::Code::identity,
          "server " + identity_.id + " is already running at " + where +
              " on another copy of this data directory; to add a server, use an empty directory and a new --id");
    if (own_address) co_return base::ok();
    if (!std::exchange(logged_, true)) base::log(base::Level::notice, "awaiting-expiry", {{"registered_at", where}});
  }
}

}  // namespace cantle::client

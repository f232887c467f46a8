#include "lib/control/cluster/clone_check.h"

#include <utility>

#include "lib/common/base/log.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"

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

}  // namespace

CloneCheck::CloneCheck(io::Loop& loop, coord::Session& session, const coord::Layout& layout, rpc::Identity identity)
    : loop_(loop), session_(session), identity_(std::move(identity)), path_(layout.active({identity_.id})) {}

void CloneCheck::run(coord::Active own, std::function<void(base::Status)> done) {
  own_ = std::move(own);
  done_ = std::move(done);
  read();
}

void CloneCheck::read() {
  session_.get(path_, nullptr, lifetime_.guard([this](const base::Result<coord::Node>& node) {
    if (!node) return node.error().code == base::Code::not_found ? finish(base::ok()) : retry_.start(kCloneCheckRetry);
    const auto registered = coord::parse_active(node->value);
    if (!registered || registered->instance != own_.instance) return finish(base::ok());
    probe(*registered);
  }));
}

void CloneCheck::probe(const coord::Active& registered) {
  // TCP first: on a cloned machine, the path of the Unix socket leads to the clone.
  const auto where = registered.tcp.empty() ? "unix:" + registered.unix_socket : registered.tcp;
  const bool own_address = where == own_.tcp || where == "unix:" + own_.unix_socket;
  const auto silent = [this, where, own_address] {
    if (own_address) return finish(base::ok());
    if (!std::exchange(logged_, true)) base::log(base::Level::notice, "awaiting-expiry", {{"registered_at", where}});
    retry_.start(kCloneCheckRetry);
  };
  const auto address = io::parse_address(where);
  if (!address) return silent();
  peer_ = std::make_unique<rpc::Peer>(loop_, *address, rpc::PeerOptions{.identity = identity_});
  peer_->call(
      kRpc.status, {}, kCloneProbeTimeout,
      [this, where, own_address, silent](const base::Result<std::string_view>& answer) {
        if (!answer) return silent();
        const auto reply = wire::decode<ProbeReply>(*answer);
        if (!reply || reply->server.name != identity_.id || (own_address && reply->incarnation == own_.incarnation))
          return silent();
        finish(base::fail(
            base::Code::identity,
            "server " + identity_.id + " is already running at " + where +
                " on another copy of this data directory; to add a server, use an empty directory and a new --id"));
      });
}

void CloneCheck::finish(base::Status status) {
  const auto peer = std::move(peer_);
  std::exchange(done_, nullptr)(std::move(status));
}

}  // namespace cantle::client

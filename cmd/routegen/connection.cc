#include "cmd/routegen/connection.h"

#include "lib/daemon/access/access_control.h"

namespace cantle::routegen {

base::Status Connection::open(const daemon::GlobalFlags& flags) {
  if (auto valid = coord::validate_cluster_name(flags.cluster); !valid)
    return base::fail(base::Code::usage, valid.error().text);
  const coord::Layout layout(flags.cluster);
  identity.role = "routegen";
  TRY_ASSIGN(identity.token, daemon::read_token(flags));
  TRY_ASSIGN(const auto options, daemon::tool_coord_options(flags));
  TRY_ASSIGN(session, coord::SyncSession::open(loop, options));
  const auto node = session->get(layout.format());
  if (!node && node.error().code == base::Code::not_found)
    return base::fail(base::Code::not_found,
                      "there is no cluster " + flags.cluster + " at " + options.url + "; create it with zkctl init");
  if (!node) return base::fail(node.error());
  TRY_ASSIGN(const auto format, coord::parse_format(node->value));
  identity.cluster = format.cluster;
  addresses.emplace(loop, session->session(), layout);
  md.emplace(loop, session->session(), layout, *addresses, identity);
  cluster.emplace(*session, *md);
  return client::wait_for<base::Nothing>(loop, std::chrono::seconds(10),
                                         [&](auto done) { addresses->refresh([done] { done(base::ok()); }); });
}

}  // namespace cantle::routegen

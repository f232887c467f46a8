#include "lib/client/cluster/cluster.h"

#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/app.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/sync_wait.h"

namespace cantle::client {
namespace {

base::Error not_responding() { return {base::Code::unavailable, "the coordination service is not responding"}; }

}  // namespace

base::Status Cluster::open(bool must_exist, base::Duration timeout) {
  if (session_) return base::ok();
  if (const auto valid = coord::validate_cluster_name(flags_.cluster); !valid)
    return base::fail(options_.invalid_name, valid.error().text);
  layout_ = coord::Layout(flags_.cluster);
  coord::Options options;
  if (options_.read_only) {
    TRY_ASSIGN(options.url, daemon::need_coord(flags_));
  } else {
    TRY_ASSIGN(options, daemon::tool_coord_options(flags_));
  }
  options.must_exist = must_exist;
  options.read_only = options_.read_only;
  TRY_ASSIGN(session_, coord::SyncSession::open(loop_, options, timeout));
  return base::ok();
}

base::Result<coord::Format> Cluster::format() {
  if (format_) return *format_;
  TRY(open());
  const auto node = session_->get(layout_.format());
  if (!node && node.error().code == base::Code::not_found)
    return base::fail(base::Code::not_found,
                      "no cluster " + flags_.cluster + " at " + flags_.coord + "; create it with zkctl init");
  if (!node) return base::fail(node.error());
  TRY_ASSIGN(const auto parsed, coord::parse_format(node->value));
  format_ = parsed;
  return parsed;
}

base::Status Cluster::load_token() {
  if (!options_.token) {
    TRY_ASSIGN(options_.token, daemon::read_token(flags_));
  }
  identity_.token = *options_.token;
  return base::ok();
}

base::Status Cluster::identify() {
  TRY(load_token());
  TRY_ASSIGN(const auto found, format());
  identity_.cluster = found.cluster;
  identity_.role = options_.role;
  return base::ok();
}

base::Status Cluster::start() {
  if (md_) return base::ok();
  TRY(load_token());  // a local mistake is reported without waiting for the network
  TRY(open());
  // Listing the servers while the format is read saves a round trip.
  servers_ = std::make_unique<CoordServers>(loop_, session_->session(), layout_);
  listing_time_.reset();
  servers_->refresh([this, begun = loop_.now()] { listing_time_ = loop_.now() - begun; });
  TRY(identify());
  md_ = std::make_unique<MdClient>(loop_, session_->session(), layout_, *servers_, identity_);
  return base::ok();
}

base::Status Cluster::connect() {
  TRY(start());
  if (listing_time_ || loop_.run_for(kClusterConnectTimeout, [this] { return listing_time_.has_value(); }))
    return base::ok();
  return base::fail(not_responding());
}

base::Status await_servers(io::Loop& loop, Servers& servers) {
  const auto refresh = [&](const auto& done) { servers.refresh([done] { done(base::ok()); }); };
  return io::sync_wait<base::Nothing>(loop, kClusterConnectTimeout, refresh, not_responding());
}

}  // namespace cantle::client

// PusherLink: the interface to this server's replpush: its view, its notifications and its recorded positions.
#pragma once

#include <map>
#include <set>

#include "cmd/partd/cluster/membership.h"
#include "cmd/partd/push/push_host.h"
#include "lib/common/wire/map_delta.h"

namespace cantle::partd {

class PusherLink {
 public:
  PusherLink(host::Host& host, const Config& config, const RunState& run, const Storage& storage, rpc::Server& server,
             Peers& peers, Membership& membership, PushHost& push)
      : host_(host),
        config_(config),
        run_(run),
        storage_(storage),
        server_(server),
        peers_(peers),
        membership_(membership),
        push_(push) {}

  void start();
  void tick();
  void map_shown(const push::MapShown& e);
  void live_read(const Peers::Live& live);
  void tell_of_pusher(model::StatusReply& r) const;

 private:
  void serve_view(const rpc::Call& call, rpc::Responder responder);
  void notify_pusher(std::string_view method, std::string_view params);
  void read_positions();

  host::Host& host_;
  const Config& config_;
  const RunState& run_;
  const Storage& storage_;
  rpc::Server& server_;
  Peers& peers_;
  Membership& membership_;
  PushHost& push_;
  io::Loop& loop_ = host_.loop();
  std::unique_ptr<rpc::Peer> pusher_;
  std::set<uint64_t> pusher_connections_;  // those that asked for mover.view
  std::optional<base::Instant> pusher_asked_;
  std::map<std::string, wire::MetadataFile> viewed_maps_;  // as last sent in mover.view
  Peers::Live live_told_;
  std::unique_ptr<store::PositionStore> positions_;
  uint64_t positions_fingerprint_ = 0;
  base::Instant positions_stale_at_;  // they are read then even if unchanged
  std::string positions_trouble_;     // why they cannot be read, as it was said
  base::Instant positions_at_;
};

}  // namespace cantle::partd

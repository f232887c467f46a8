// Health: runs the health monitor (cmd/partd/health/logic/monitor.h) and passes its verdict to the parts that act on
// it.
#pragma once

#include "cmd/partd/cluster/membership.h"
#include "cmd/partd/health/members.h"
#include "cmd/partd/push/push_host.h"
#include "cmd/partd/quorum.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

// A server that has not confirmed a table's map for this long refuses reads that promise a majority.
constexpr base::Duration kMapTrustedFor = std::chrono::seconds(15);
constexpr base::Duration kVersionsReadEvery = std::chrono::seconds(1);

class Health {
 public:
  struct Parts {
    host::Host& host;
    io::Loop& loop;
    RunState& run;
    const Storage& storage;
    coord::Session& session;
    const coord::Layout& layout;
    Peers& peers;
    Membership& membership;
    const MapTracker& maps;
    PushHost& push;
    Quorum& quorum;
  };
  explicit Health(const Parts& parts) : parts_(parts) { pause_timer_.start({}); }

  void add_handlers(rpc::Server& server);
  void tick();
  void live_read(const Peers::Live& live) { members_.live_read(live); }
  void report(model::StatusReply& r) const;

 private:
  proto::health::Now now() const { return {parts_.loop.refresh_now(), parts_.loop.wall_ms()}; }
  void serve_probe(const model::HealthProbe& request, const rpc::Reply<model::HealthReply>& responder);
  void probe(const model::ServerId& peer);
  void follow_published_versions();
  void measure_pause();
  void publish();
  void publish_speeds(const std::set<model::ServerId>& slow);
  void report_speed(model::StatusReply& r) const;

  Parts parts_;
  proto::health::Monitor& monitor_ = parts_.run.health();
  Members members_{parts_.session, parts_.layout, parts_.peers, [this](const auto& members, const auto& running) {
                     monitor_.set_servers(now(), members, running);
                     parts_.quorum.ranking().set_racks(members_.racks());
                     tick();
                   }};
  std::optional<push::HealthChanged> told_push_;
  std::set<model::ServerId> told_unfit_;
  base::Instant clock_changed_at_ = parts_.loop.now();
  std::optional<base::Instant> read_versions_at_ = parts_.loop.now() + kVersionsReadEvery;  // empty during a read
  io::Timer pause_timer_{parts_.loop, [this] { measure_pause(); }};
  base::Instant pause_timer_due_ = parts_.loop.now();
  base::Duration cpu_time_{};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd

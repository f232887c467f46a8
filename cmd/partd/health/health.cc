#include "cmd/partd/health/health.h"

#include <algorithm>
#include <cstdlib>
#include <utility>
#include <vector>

#include "cmd/partd/health/published_versions.h"
#include "lib/common/base/log.h"
#include "lib/common/rpc/typed.h"

namespace cantle::partd {

namespace {

// Servers that start together need a moment to confirm each other's clocks.
constexpr base::Duration kUnconfirmedReportedAfter = std::chrono::seconds(5);
constexpr base::Duration kHungSyncReportedAfter = std::chrono::seconds(10);

std::string names_of(const std::vector<model::ServerId>& servers) {
  std::string names;
  for (const auto& server : servers) names += (names.empty() ? "" : ", ") + server.name;
  return names;
}

}  // namespace

void Health::add_handlers(rpc::Server& server) {
  rpc::serve(server, kRpc.health, std::bind_front(&Health::serve_probe, this));
  server.handle(kRpc.gateway_ready, [this](const rpc::Call&, const rpc::Responder& responder) {
    if (!parts_.run.verdict().cut_off) return responder.ok();
    responder.fail({base::Code::unavailable, "this server is cut off from the others"});
  });
}

void Health::serve_probe(const model::HealthProbe& request, const rpc::Reply<model::HealthReply>& responder) {
  const auto at = now();
  const auto& clock = monitor_.clock();
  if (request.test_disk) monitor_.speed().comparison_requested(at.at);
  parts_.storage.executor().measure();
  auto verdict = parts_.run.verdict();
  // Peers avoid handing leaderships to a server only if it reports `slow`.
  verdict.slow = verdict.slow || verdict.memory_short;
  responder.ok(model::HealthReply{at.wall, clock.time(at).value_or(0), clock.versions_until(),
                                  parts_.session.connected(), verdict, parts_.run.id(),
                                  monitor_.speed().report(at.at)});
  monitor_.probed_by(at, request.from);
  if (!clock.time(at) && !monitor_.many_peers()) tick();
}

void Health::tick() {
  const auto at = now();
  parts_.storage.executor().measure();
  monitor_.set_disk_full(parts_.storage.read_only());
  monitor_.saw_version(at, parts_.push.machine().newest_version().ms());
  for (const auto& peer : monitor_.tick(at)) probe(peer);
  if (!monitor_.clock().time(at)) follow_published_versions();
  publish();
}

void Health::measure_pause() {
  const auto at = parts_.loop.refresh_now();
  const auto before = std::exchange(cpu_time_, parts_.host.thread_cpu_time());
  const auto delay = monitor_.speed().timer_fired(at, at - pause_timer_due_, cpu_time_ - before);
  pause_timer_due_ = at + delay;
  pause_timer_.start(delay);
}

// Servers that this one cannot reach may be accepting writes.
void Health::follow_published_versions() {
  if (!read_versions_at_ || parts_.loop.now() < *read_versions_at_ || !parts_.session.connected()) return;
  read_versions_at_.reset();
  read_published_version(parts_.session, parts_.layout, lifetime_.guard([this](base::WallMs version_ms) {
    monitor_.saw_published_version(now().at, version_ms);
    read_versions_at_ = parts_.loop.now() + kVersionsReadEvery;
  }));
}

void Health::probe(const model::ServerId& peer) {
  const auto done = lifetime_.guard([this, peer](const base::Result<model::HealthReply>& reply) {
    if (reply)
      monitor_.answered(now(), peer, *reply);
    else
      monitor_.failed(peer);
    if (const auto time = monitor_.round_trip(peer)) parts_.peers.links().delays().set_round_trip(peer, *time);
    if (monitor_.verdict(now()) != parts_.run.verdict()) tick();
  });
  const model::HealthProbe request{parts_.peers.self(), monitor_.speed().wants_comparison(parts_.loop.now())};
  rpc::call(parts_.peers.links(), peer, kRpc.health, request, proto::health::kProbeTimeout, done);
}

void Health::publish() {
  const auto at = now();
  const auto verdict = monitor_.verdict(at);
  if (const auto before = parts_.run.verdict(); verdict != before) {
    const bool starting = before.clock == model::ClockState::unconfirmed && verdict.fit();
    if (verdict.clock != before.clock) clock_changed_at_ = at.at;
    if (!starting)
      base::log(verdict.fit() ? base::Level::notice : base::Level::warn, verdict.fit() ? "fit" : "unfit",
                {{"clock", std::string(clock_state_name(verdict.clock))},
                 {"disk", verdict.disk_full ? "full" : "ok"},
                 {"peers", verdict.cut_off ? "unreachable" : "ok"},
                 {"speed", verdict.slow ? "slow" : "ok"},
                 {"memory", verdict.memory_short ? "short" : "ok"}});
    parts_.run.set_verdict(verdict);
    parts_.storage.engine().set_clock_confirmed(verdict.clock == model::ClockState::confirmed);
    if (!parts_.run.draining()) parts_.membership.update_active();
  }

  auto unfit = monitor_.unfit_peers(), slow = monitor_.slow_peers();
  if (!verdict.fit()) unfit.insert(parts_.peers.self());
  if (verdict.slow || verdict.memory_short) slow.insert(parts_.peers.self());
  publish_speeds(slow);

  push::HealthChanged for_push{verdict.clock, monitor_.unreachable(), {}, members_.written_off()};
  for_push.unfit = unfit;
  for_push.slow = std::move(slow);
  if (parts_.session.connected() || !monitor_.coordination_outage(at))
    for_push.unconfirmed_maps = parts_.maps.unconfirmed_for(kMapTrustedFor);
  if (told_push_ != for_push) parts_.push.input(*(told_push_ = std::move(for_push)));
  if (told_unfit_ != unfit) parts_.quorum.set_unfit(told_unfit_ = std::move(unfit));
}

void Health::publish_speeds(const std::set<model::ServerId>& slow) {
  parts_.peers.links().delays().set_slow(slow);
  const auto at = now();
  const auto& speed = monitor_.speed();
  proto::LeaderRanking::Speeds speeds{slow, monitor_.peers_without_faster_disk(at), speed.disk_allowance(at.at)};
  if (!speed.disk_fast(at.at)) speeds.no_faster_disk.insert(parts_.peers.self());
  parts_.quorum.ranking().set_speeds(std::move(speeds));
}

// A hung disk is a problem even if the other servers' disks hang too.
void Health::report_speed(model::StatusReply& r) const {
  const auto& speed = monitor_.speed();
  const auto add = [&](const std::string& text, const std::string& what) {
    r.problems.push_back({"slow",
                          {},
                          {},
                          text,
                          "check " + what + " on the host of " + r.server.name +
                              "; to move its replicas, run zkctl node drain " + r.server.name});
  };
  if (const auto pending = speed.pending_sync(now().at); pending >= kHungSyncReportedAfter)
    add("its disk has not completed a sync for " + std::to_string(base::to_ms(pending) / 1000) + " s", "the disk");
  else if (r.verdict.slow && speed.disk_is_cause())
    add("its disk has been much slower than those of the other servers; a sync now takes " +
            std::to_string(base::to_ms(std::max(speed.median_sync(), pending))) + " ms",
        "the disk");
  else if (r.verdict.slow)
    add("its process pauses much more than the other servers", "CPU limits, load and swapping");
}

void Health::report(model::StatusReply& r) const {
  const auto at = now();
  r.verdict = parts_.run.verdict();
  r.unreachable.assign(monitor_.unreachable().begin(), monitor_.unreachable().end());
  for (auto& peer : r.peers) peer.clock_offset_ms = monitor_.clock_offset_ms(at, peer.server);
  r.clock_offset_ms = monitor_.median_offset_ms(at);

  if (r.verdict.clock == model::ClockState::wrong) {
    const auto ahead_ms = static_cast<int64_t>(at.wall - monitor_.clock().time_at_least(at));
    r.problems.push_back({"clock",
                          {},
                          {},
                          "its clock is " + std::to_string(std::abs(ahead_ms) / 1000) + " s " +
                              (ahead_ms > 0 ? "ahead of" : "behind") + " the other servers",
                          "correct the clock on the host of " + r.server.name + ", for example with chronyc makestep"});
  } else if (r.verdict.clock == model::ClockState::unconfirmed &&
             at.at - clock_changed_at_ > kUnconfirmedReportedAfter) {
    r.problems.push_back({"clock",
                          {},
                          {},
                          "no majority of the servers has confirmed its clock, so it refuses TTLs and most push writes",
                          "start the other servers and synchronize their clocks; for a lost one, run zkctl node dead"});
  }
  report_speed(r);
  if (r.verdict.cut_off)
    r.problems.push_back({"cut-off",
                          {},
                          {},
                          "it cannot reach " + names_of(r.unreachable),
                          "repair the network between " + r.server.name + " and those servers"});
}

}  // namespace cantle::partd

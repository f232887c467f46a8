#include "cmd/partd/push/pusher_link.h"

#include "cmd/partd/engine/replicas.h"
#include "cmd/partd/tombstones/logic/opening.h"
#include "lib/common/base/log.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/wire/codec.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::partd {

using base::Code;
using base::Level;

namespace {

constexpr base::Duration kPositionsStale = std::chrono::seconds(5);
// The replpush beside it asks for the view once a second. One whose connection is gone is missing after the first,
// one that hangs after the second.
constexpr base::Duration kPusherGone = std::chrono::seconds(3), kPusherLate = std::chrono::seconds(10);

}  // namespace

void PusherLink::start() {
  server_.handle(kRpc.mover_view, std::bind_front(&PusherLink::serve_view, this));
  server_.on_gone([this](uint64_t connection) { pusher_connections_.erase(connection); });
  if (!config_.pusher.empty())
    if (auto address = io::parse_address(config_.pusher))
      pusher_ = std::make_unique<rpc::Peer>(loop_, *address, peers_.options());
}

void PusherLink::tick() {
  if (loop_.now() < positions_at_) return;
  positions_at_ = loop_.now() + config_.timing.positions;
  read_positions();
}

void PusherLink::map_shown(const push::MapShown& e) {
  positions_stale_at_ = {};
  notify_pusher(kRpc.map_changed, wire::encode(model::MapChanged{e.table, e.txnseq}));
}

// Who came back is waited for: the pusher hears of it now, and not when it asks the next time.
void PusherLink::live_read(const Peers::Live& live) {
  if (std::exchange(live_told_, live) != live) notify_pusher(kRpc.wake, {});
}

// To the connections that asked for mover.view, and to the socket named by --pusher.
void PusherLink::notify_pusher(std::string_view method, std::string_view params) {
  std::erase_if(pusher_connections_, [&](uint64_t connection) { return !server_.notify(connection, method, params); });
  if (pusher_) pusher_->notify(method, params);
}

// What replpush has recorded: for the live marks, and for the journal's retention.
void PusherLink::read_positions() {
  if (!positions_) {
    auto opened = host_.open_positions(false);
    if (!opened && opened.error().code != Code::not_found && opened.error().text != positions_trouble_) {
      positions_trouble_ = opened.error().text;
      base::log(Level::warn, "positions", {{"error", positions_trouble_}});
    }
    if (!opened) return;  // replpush has not run yet, mostly
    positions_trouble_.clear();
    positions_ = std::move(*opened);
  }
  const uint64_t fingerprint = positions_->fingerprint().value_or(0);
  if (std::exchange(positions_fingerprint_, fingerprint) == fingerprint && loop_.now() < positions_stale_at_) return;
  positions_stale_at_ = loop_.now() + kPositionsStale;
  auto all = positions_->all();
  if (!all) {
    base::log(Level::warn, "positions", {{"error", to_string(all.error())}});
    positions_.reset();
    return;
  }
  for (const auto& [key, position] : *all) push_.input(push::PushedTo{key.own, key.target, position.confirmed.lsn});
  const auto needed = push_.machine().needed();
  if (needed.empty()) return;
  positions_at_ = std::max(positions_at_, loop_.now() + kSweepPausePerReplica * std::ssize(needed));
  std::map<model::AssignmentId, store::TenureId> ids;
  for (const auto& t : storage_.engine().replicas().all()) ids[t.id.assignment] = t.id;
  for (const auto& [own, lsn] : needed)
    if (const auto it = ids.find(own); it != ids.end()) storage_.engine().set_needed(it->second, lsn);
}

void PusherLink::tell_of_pusher(model::StatusReply& r) const {
  const auto silent = loop_.now() - pusher_asked_.value_or(run_.began());
  const bool missing = silent >= kPusherLate || (pusher_connections_.empty() && silent >= kPusherGone);
  r.pusher = missing ? "missing" : pusher_asked_ ? "attached" : "awaited";
  r.pusher_ms = static_cast<uint64_t>(base::to_ms(silent));
}

void PusherLink::serve_view(const rpc::Call& call, rpc::Responder responder) {
  const auto request = wire::decode<model::MoverViewRequest>(call.params);
  if (!request) return responder.fail(request.error());
  if (!peers_.live_known())
    return responder.fail({Code::unavailable, "starting: the list of live servers is not loaded yet"});
  if (membership_.replpush_format() != request->format_max) membership_.publish_version(request->format_max);
  if (request->format_max < storage_.identity().format)
    return responder.fail(
        {Code::denied, "this server uses format " + std::to_string(storage_.identity().format) + "; upgrade replpush"});
  if (call.caller.local || config_.own.tcp_only) pusher_connections_.insert(call.caller.connection);
  pusher_asked_ = loop_.now();
  model::MoverView view;
  view.self = peers_.self();
  view.cluster = storage_.identity().cluster;
  view.number = storage_.identity().number;
  view.incarnation = storage_.identity().incarnation;
  push_.next_view(request->since, &view);
  auto viewed = std::exchange(viewed_maps_, {});
  for (const auto& name : push_.machine().tables()) {
    const auto map = push_.machine().settled(name);
    if (!map) continue;
    const auto have = request->have.find(name);
    const bool same = have != request->have.end() && have->second == map->txnseq.value;
    view.tables.push_back({name, map->table, map->txnseq, ""});
    auto& file = viewed_maps_[name] = std::move(viewed[name]);
    if (same) continue;
    const bool has_base = view.delta && file.map && file.map->table == map->table && have != request->have.end() &&
                          have->second == file.map->txnseq.value;
    const auto encoded = wire::encode_next(has_base ? &file : nullptr, map);
    view.tables.back().map = wire::encode_map_delta(encoded);
    file = encoded.file;
  }
  for (auto& h : view.held) {
    const auto tenure = storage_.engine().replicas().find(store::TenureId{h.partition, h.assignment});
    if (!tenure) continue;
    // Receivers take records at or below a horizon only from snapshots, so the log alone no longer fills a replica.
    h.hollow = tenure->hollow || !tenure->horizon.none();
    if (tenure->state != store::TenureState::live) continue;
    const auto& state = storage_.engine().replicas().tombstone_state(h.partition);
    h.hollow = h.hollow || !state.floor.none();
    using proto::tombstones::Content;
    const auto intact = push_.machine().heal(h.partition) == 0 ? Content::complete : Content::restored;
    h.horizon = announced_horizon(state, tenure->whole ? intact : Content::partial);
  }
  for (const auto& entry : peers_.servers().all()) {
    if (entry.active.role != coord::Role::partd) continue;
    // This server itself among them: what it should give up under an old tenure may be its own under a new one.
    const auto incarnation = entry.id == peers_.self() ? view.incarnation : entry.active.incarnation;
    view.peers.push_back({entry.id, entry.active.tcp, incarnation, peers_.number_of(entry.id), entry.live});
  }
  responder.ok(wire::encode(view));
}

}  // namespace cantle::partd

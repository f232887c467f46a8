#include "cmd/mdserver/meta/move_runner.h"

#include <algorithm>
#include <set>

#include "cmd/mdserver/meta/op_runner.h"
#include "lib/common/base/log.h"
#include "lib/control/proto/reshape/replace_driver.h"

namespace cantle::meta {

void MoveRunner::tick() {
  if (now() < round_deadline_) return;
  round_.cancel();
  const auto* file = agent_.current();
  if (file == nullptr || !agent_.first_live_member()) return;
  // The first leader records of a large new table are still being written, from its original assignments.
  if (file->map->replication == model::Replication::quorum && agent_.config()->regions_behind) return;
  if (std::exchange(seen_, file->map->txnid) != file->map->txnid) {
    pending_ = proto::has_moves(*file->map);
    next_round_ = {};
  }
  if (!pending_ || now() < next_round_) return;
  next_round_ = now() + proto::kDriverLookEvery;
  round_deadline_ = now() + proto::kDriverAnswerWithin;
  round_.run(run_round(file->map), [this](const base::Result<bool>& committed) {
    round_deadline_ = now();
    // The outcome of a change is never assumed: the next round reads the map again (S38).
    if (!committed)
      base::log(base::Level::info, "moves", {{"table", agent_.name()}, {"error", to_string(committed.error())}});
    else if (*committed)
      tick();
  });
}

std::map<std::string, std::string> MoveRunner::waiting(size_t limit) const {
  std::map<std::string, std::string> out;
  if (!pending_ || !last_.world.map || !agent_.first_live_member()) return out;
  for (const auto& p : last_.world.map->partitions)
    for (const auto& move : p.moves) {
      if (out.size() >= limit || last_.driven_elsewhere.contains(move.attempt)) continue;
      const auto step = proto::move_step(last_.world, p, move, false);
      const auto* waits = std::get_if<proto::driver::Waiting>(&step);
      auto& text = out[to_string(move.attempt)] = waits != nullptr ? waits->why : "queued";
      if (waits != nullptr)
        for (const auto& server : waits->for_whom) text += " " + server.name;
    }
  return out;
}

io::Task<bool> MoveRunner::run_round(proto::MapPtr map) {
  proto::MoveView view;
  view.world.map = map;
  // This read begins with a sync, so everything in the round is at least as new as its map.
  const bool read = co_await io::await_value<bool>([&](auto done) { host_.refresh_nodes(done); });
  if (!read) co_return base::fail(base::Code::unavailable, "cannot read the list of servers");
  view.world.live = host_.nodes().partds;
  view.hosts = host_.nodes().hosts;
  for (const auto& [server, info] : host_.nodes().infos) {
    if (info.dead) view.dead.insert(server);
    view.racks[server] = info.rack;
  }
  const auto list_tasks = [&](auto done) { watches_.children(host_.session(), host_.layout().tasks(), done); };
  CO_TRY_ASSIGN(const auto tasks, co_await io::await_result<coord::Children>(list_tasks));
  skip_driven(view, tasks.names);
  CO_TRY(co_await read_progress(view.world));

  last_ = std::move(view);
  const auto operations = proto::next_move_batch(last_, host_.random());
  if (operations.empty()) co_return false;
  if (const auto due = committed_at_ + proto::batch_delay(*map, operations.size()); now() < due) {
    next_round_ = std::min(next_round_, due);
    co_return false;
  }
  committed_at_ = now();
  const auto change = [&](auto done) { agent_.change(agent_.own_change(operations), done); };
  CO_TRY_ASSIGN(const auto reply, co_await io::await_result<model::MdChangeReply>(change));
  base::log(base::Level::info, "moves",
            {{"table", agent_.name()}, {"operations", operations.size()}, {"txnseq", reply.txnseq.value}});
  co_return true;
}

void MoveRunner::skip_driven(proto::MoveView& view, const std::vector<std::string>& tasks) {
  std::set<std::string> held;
  for (const auto& name : tasks) held.insert(host_.layout().task(name));
  auto earlier = std::exchange(first_seen_, {});
  for (const auto& p : view.world.map->partitions)
    for (const auto& move : p.moves) {
      if (!p.goal.empty()) continue;
      const auto since = first_seen_[move.attempt] = earlier.try_emplace(move.attempt, now()).first->second;
      const bool fresh = now() < since + kTaskGrace;
      if (fresh) next_round_ = std::min(next_round_, since + kTaskGrace);
      if (fresh || held.contains(host_.layout().op_task(move.attempt))) view.driven_elsewhere.insert(move.attempt);
    }
}

io::Task<> MoveRunner::read_progress(proto::World& world) {
  auto& session = host_.session();
  const auto& layout = host_.layout();
  const auto& table = agent_.distribution();
  if (world.map->replication == model::Replication::push) {
    for (const auto& server : world.live) watches_.get(session, layout.observed(table, server), [](auto&&) {});
    CO_TRY_ASSIGN(world.observed, co_await await_observed(host_, table));
    co_return base::ok();
  }
  watches_.children(session, layout.bell(table), [](auto&&) {});
  co_return co_await read_leader_records(host_, table, proto::moves_awaiting_leader(*world.map), world);
}

}  // namespace cantle::meta

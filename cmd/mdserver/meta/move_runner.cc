#include "cmd/mdserver/meta/move_runner.h"

#include <algorithm>
#include <set>

#include "cmd/mdserver/meta/op_runner.h"
#include "lib/common/base/log.h"
#include "lib/control/coord/governments.h"
#include "lib/control/proto/reshape/replace_driver.h"

namespace cantle::meta {

// A callback that passes a successful result to `fn`, unless the round has ended.
template <class Fn>
auto MoveRunner::in_round(Fn fn) {
  return [this, round = std::weak_ptr(round_), fn](auto result) {
    if (round.expired()) return;
    if (!result) return retry(result.error());
    fn(*std::move(result));
  };
}

void MoveRunner::tick() {
  if (round_ && now() < round_deadline_) return;
  round_.reset();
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
  round_ = std::make_shared<proto::MoveView>();
  round_->world.map = file->map;
  read_nodes();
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

// This read begins with a sync, so everything in the round is at least as new as its map.
void MoveRunner::read_nodes() {
  host_.refresh_nodes([this, round = std::weak_ptr(round_)](bool read) {
    if (round.expired()) return;
    if (!read) return retry({base::Code::unavailable, "cannot read the list of servers"});
    round_->world.live = host_.nodes().partds;
    round_->hosts = host_.nodes().hosts;
    for (const auto& [server, info] : host_.nodes().infos) {
      if (info.dead) round_->dead.insert(server);
      round_->racks[server] = info.rack;
    }
    read_tasks();
  });
}

void MoveRunner::read_tasks() {
  watches_.children(host_.session(), host_.layout().tasks(), in_round([this](const coord::Children& tasks) {
                      skip_driven(tasks.names);
                      read_progress();
                    }));
}

void MoveRunner::skip_driven(const std::vector<std::string>& tasks) {
  std::set<std::string> held;
  for (const auto& name : tasks) held.insert(host_.layout().task(name));
  auto earlier = std::exchange(first_seen_, {});
  for (const auto& p : round_->world.map->partitions)
    for (const auto& move : p.moves) {
      if (!p.goal.empty()) continue;
      const auto since = first_seen_[move.attempt] = earlier.try_emplace(move.attempt, now()).first->second;
      const bool fresh = now() < since + kTaskGrace;
      if (fresh) next_round_ = std::min(next_round_, since + kTaskGrace);
      if (fresh || held.contains(host_.layout().op_task(move.attempt))) round_->driven_elsewhere.insert(move.attempt);
    }
}

void MoveRunner::read_progress() {
  auto& session = host_.session();
  const auto& layout = host_.layout();
  const auto& table = agent_.distribution();
  if (round_->world.map->replication == model::Replication::push) {
    for (const auto& server : round_->world.live) watches_.get(session, layout.observed(table, server), [](auto&&) {});
    return tasks_.run(await_observed(host_, table), in_round([this](ObservedBy observed) {
                        round_->world.observed = std::move(observed);
                        commit();
                      }));
  }
  watches_.children(session, layout.bell(table), [](auto&&) {});
  coord::read_governments(session, layout, table, proto::moves_awaiting_leader(*round_->world.map),
                          in_round([this](const coord::GovernmentsRead& records) {
                            for (const auto& [id, r] : records)
                              round_->world.governments[id] = {r.government, r.version};
                            commit();
                          }));
}

void MoveRunner::commit() {
  last_ = std::move(*round_);
  const auto operations = proto::next_move_batch(last_, host_.random());
  if (operations.empty()) return round_.reset();
  if (const auto due = committed_at_ + proto::batch_delay(*last_.world.map, operations.size()); now() < due) {
    next_round_ = std::min(next_round_, due);
    return round_.reset();
  }
  committed_at_ = now();
  const auto request = agent_.own_change(operations);
  agent_.change(request, in_round([this, count = operations.size()](const model::MdChangeReply& reply) {
                  base::log(base::Level::info, "moves",
                            {{"table", agent_.name()}, {"operations", count}, {"txnseq", reply.txnseq.value}});
                  round_.reset();
                  tick();
                }));
}

// The outcome of a change is never assumed: the next round reads the map again (S38).
void MoveRunner::retry(const base::Error& error) {
  base::log(base::Level::info, "moves", {{"table", agent_.name()}, {"error", to_string(error)}});
  round_.reset();
}

}  // namespace cantle::meta

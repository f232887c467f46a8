#include "lib/control/cluster/rebalancer.h"

#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <set>

#include "lib/client/replica_choice.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"
#include "lib/control/cluster/groups.h"
#include "lib/control/cluster/listing.h"
#include "lib/control/hosts/server_hosts.h"

namespace cantle::client {

using base::Code;

namespace {
constexpr base::Duration kRebalancerRead = std::chrono::seconds(10), kRebalancerCommit = std::chrono::seconds(30);
constexpr base::Duration kProgressPoll = std::chrono::milliseconds(200), kProgressEvery = std::chrono::seconds(1);
constexpr int kEditTries = 5;
}  // namespace

Countdown countdown(const model::Metadata& map, const std::vector<route::Server>& servers) {
  Countdown left;
  std::set<model::ServerId> involved;
  for (const auto& p : map.partitions) {
    if (!route::in_transition(p)) continue;
    ++left.partitions;
    left.copies += model::copies_left(p);
    left.moving += p.moves.size();
    involved.insert(p.goal.begin(), p.goal.end());
    for (const auto& a : p.assignments) involved.insert(a.server);
  }
  for (const auto& s : servers)
    if (!s.live && !s.dead && involved.contains(s.id)) left.down += (left.down.empty() ? "" : ",") + s.id.name;
  return left;
}

base::Result<std::vector<route::Server>> Rebalancer::servers() {
  const auto& at = md_.layout();
  TRY(coord_.sync(at.root()));
  for (auto* cache : {&infos_, &active_}) {
    const auto read =
        wait_for<base::Nothing>(md_.loop(), 2 * kRebalancerRead, [&](auto done) { cache->refresh(done); });
    if (!read && read.error().code != Code::not_found) return base::fail(read.error());
  }
  std::map<model::ServerId, coord::NodeInfo> infos;
  std::map<model::ServerId, coord::Active> actives;
  for (const auto& [name, node] : infos_.nodes()) {
    auto info = coord::parse_info(node.value);
    if (!info) return base::fail(std::move(info).error().wrap(at.info({name})));
    infos[{name}] = std::move(*info);
  }
  for (const auto& [name, node] : active_.nodes())
    actives[{name}] = coord::parse_active(node.value).value_or(coord::Active{});
  const auto located = hosts::locate(infos, actives);
  std::vector<route::Server> list;
  for (const auto& [id, info] : infos) {
    if (info.role != coord::Role::partd) continue;
    const bool live = actives.contains(id);
    const auto state = live ? actives.at(id) : coord::Active{};
    list.push_back({.id = id,
                    .rack = info.rack,
                    .host = located.for_placement(id),
                    .weight = info.weight,
                    .number = info.number.value,
                    .live = live,
                    .drain = info.drain,
                    .dead = info.dead,
                    .reserve = info.reserve,
                    .timed_out = info.timed_out,
                    .readonly = state.readonly,
                    .verdict = state.verdict});
  }
  return list;
}

base::Result<std::vector<std::string>> Rebalancer::table_names() { return list_tables(coord_, md_.layout()); }

base::Result<MdClient::MapPtr> Rebalancer::map(const std::string& table) {
  return read_table_map(md_, table, kRebalancerRead);
}

base::Result<std::vector<MdClient::MapPtr>> Rebalancer::maps() {
  TRY_ASSIGN(const auto names, table_names());
  return read_table_maps(md_, names, kRebalancerRead);
}

base::Result<route::ClusterLoad> Rebalancer::load(const std::optional<route::Sizes>& sizes) {
  TRY_ASSIGN(const auto names, table_names());
  route::Maps all;
  bool complete = true;
  for (const auto& name : names) {
    if (auto one = map(name))
      all.push_back(std::move(*one));
    else if (one.error().code != Code::no_such_table)
      complete = false;
  }
  return route::ClusterLoad(all, sizes, complete);
}

base::Status Rebalancer::edit_server(const model::ServerId& id, const std::function<void(coord::NodeInfo&)>& edit) {
  const auto path = md_.layout().info(id);
  for (int tries = 1;; ++tries) {
    TRY(coord_.sync(path));
    TRY_ASSIGN(const auto node, coord_.get(path));
    TRY_ASSIGN(const auto before, coord::parse_info(node.value));
    auto info = before;
    edit(info);
    if (info == before) return base::ok();
    std::vector<coord::Op> ops{coord::OpSet{path, coord::info_text(info), node.stat.version}};
    if (info.dead && !before.dead) {
      base::SystemRandom random;
      const coord::Arrival event{coord::Arrival::Kind::departure,
                                 id,
                                 to_string(model::ChangeId::draw(random)),
                                 md_.loop().wall_ms(),
                                 info.rack,
                                 info.weight};
      ops.emplace_back(coord::OpCreate{md_.layout().arrival_prefix(), coord::arrival_text(event),
                                       coord::CreateMode::persistent_sequential});
    }
    const auto written = coord_.multi(std::move(ops));
    if (written) return base::ok();
    const auto code = written.error().code;
    if (tries == kEditTries || (code != Code::conflict && code != Code::outcome_unknown))
      return base::fail(written.error());
  }
}

base::Result<model::TxnSeq> Rebalancer::commit(const std::string& table, std::vector<model::Operation> operations,
                                               model::TxnId base) {
  for (const auto& operation : operations)
    if (const auto* set = std::get_if<model::ops::SetGoals>(&operation);
        set != nullptr && set->replicas != 0 && set->replicas < kReplicasDefault)
      TRY(write_replica_choice(coord_, md_.layout(), table, ReplicaChoice::chosen));
  ChangeSpec spec;
  spec.table = table;
  spec.operations = std::move(operations);
  spec.base = base;
  TRY_ASSIGN(const auto reply, wait_for<model::MdChangeReply>(md_.loop(), 2 * kRebalancerCommit, [&](auto done) {
               md_.change(std::move(spec), kRebalancerCommit, done);
             }));
  return reply.txnseq;
}

base::Result<std::string> Rebalancer::remaining(const std::string& table) {
  TRY_ASSIGN(const auto current, Groups(coord_, md_).primary(table));
  TRY_ASSIGN(const auto list, servers());
  const auto left = countdown(*current, list);
  if (left.partitions == 0) return Groups(coord_, md_).remaining(route::group_member(*current).group);
  return current->name + ": " + std::to_string(left.copies) + " copies left in " + std::to_string(left.partitions) +
         " partitions" + (left.down.empty() ? "" : " (down: " + left.down + ")");
}

base::Status Rebalancer::wait_until(const std::function<base::Result<std::string>()>& remaining, base::Instant deadline,
                                    bool progress) {
  auto& loop = md_.loop();
  if (!interrupt_) {
    interrupt_.emplace(loop, SIGINT, [this] { interrupted_ = true; });
    terminate_.emplace(loop, SIGTERM, [this] { interrupted_ = true; });
  }
  progress |= ::isatty(STDERR_FILENO) != 0;
  std::string shown;
  for (base::Instant next_report;;) {
    auto left = remaining();
    if (!left) {
      // The wait outlasts an outage, but not a routing error or an overload.
      if (!base::is_retryable_except(left.error().code, {Code::stale_route, Code::not_leader, Code::overloaded}))
        return base::fail(left.error());
      left = std::string(left.error().text);
    }
    if (left->empty()) return base::ok();
    if (progress && *left != shown && loop.refresh_now() >= next_report) {
      shown = *left;
      next_report = loop.now() + kProgressEvery;
      std::fprintf(stderr, "%s\n", shown.c_str());
    }
    loop.run_for(kProgressPoll, [&] { return interrupted_; });
    if (interrupted_ || loop.refresh_now() >= deadline)
      return base::fail(Code::cancelled, (interrupted_ ? "detached; " : "timed out; ") + *left +
                                             "; the moves continue (see routegen status)");
  }
}

}  // namespace cantle::client

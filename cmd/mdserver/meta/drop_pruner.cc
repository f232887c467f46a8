#include "cmd/mdserver/meta/drop_pruner.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/control/coord/dropped_table.h"
#include "lib/control/task/task_session.h"

namespace cantle::meta {
namespace {

constexpr size_t kDropRecordsPerRound = 1000;  // the removals must fit in one transaction

io::Task<model::StorageUsage> read_storage_usage(Host& host, model::ServerId partd) {
  co_return co_await io::await_result<model::StorageUsage>([&](auto done) { host.storage_usage(partd, done); });
}

}  // namespace

void DropPruner::tick() {
  if (host_.timers().now() < next_round_ || std::exchange(running_, true)) return;
  next_round_ = host_.timers().now() + kPruneDropsEvery;
  tasks_.run(run_round(), [this](const base::Status&) { running_ = false; });  // the next round retries
}

io::Task<> DropPruner::run_round() {
  const auto unused_before = std::exchange(unused_, {});
  const auto& mdservers = host_.nodes().mdservers;
  if (mdservers.empty() || *mdservers.begin() != host_.self()) co_return base::ok();
  CO_TRY_ASSIGN(const auto records, co_await coord::TaskSession(host_.session()).children(host_.layout().dropped()));
  if (records.names.size() <= kDropRecordsKept) co_return base::ok();
  Names unused(records.names.begin(), records.names.end());
  for (const auto& [uuid, table] : host_.files().tables()) unused.erase(to_string(uuid));
  if (unused.size() <= kDropRecordsKept) co_return base::ok();
  CO_TRY_ASSIGN(const bool all_answered, co_await ask_servers(unused));
  if (!all_answered) co_return base::ok();

  unused_ = unused;
  std::vector<std::string> paths;
  for (const auto& name : unused)
    if (unused_before.contains(name) && paths.size() < kDropRecordsPerRound)
      paths.push_back(host_.layout().dropped() + "/" + name);
  if (paths.size() <= kDropRecordsKept) co_return base::ok();
  co_return co_await remove_oldest(std::move(paths));
}

io::Task<bool> DropPruner::ask_servers(Names& unused) {
  const bool read = co_await io::await_value<bool>([&](auto done) { host_.refresh_nodes(done); });
  const auto& nodes = host_.nodes();
  if (!read || nodes.partds.empty()) co_return false;
  for (const auto& [server, info] : nodes.infos)
    if (!nodes.partds.contains(server) && !nodes.mdservers.contains(server)) co_return false;
  std::vector<io::Task<model::StorageUsage>> requests;
  for (const auto& server : nodes.partds) requests.push_back(read_storage_usage(host_, server));
  CO_TRY_ASSIGN(const auto usages, co_await io::when_all(std::move(requests)));
  for (const auto& usage : usages) {
    if (!usage) co_return false;
    for (const auto& held : usage->tables) unused.erase(to_string(held.table));
    for (const auto& held : usage->trash) unused.erase(to_string(held.table));
  }
  co_return true;
}

io::Task<> DropPruner::remove_oldest(std::vector<std::string> paths) {
  coord::TaskSession session(host_.session());
  std::vector<io::Task<coord::Node>> reads;
  for (const auto& path : paths) reads.push_back(session.get(path));
  CO_TRY_ASSIGN(const auto nodes, co_await io::when_all(std::move(reads)));
  CO_TRY_ASSIGN(const auto directory, co_await session.get(host_.layout().dropped()));

  std::vector<size_t> oldest;  // indexes into `paths` and `nodes`
  for (size_t i = 0; i < nodes.size(); ++i)
    if (nodes[i]) oldest.push_back(i);
  if (oldest.size() <= kDropRecordsKept) co_return base::ok();
  std::ranges::sort(oldest, {}, [&](size_t i) { return nodes[i]->stat.czxid; });
  oldest.resize(oldest.size() - kDropRecordsKept);
  auto highest = coord::dropped_timeline(directory.value);
  std::vector<coord::Op> ops;
  for (const size_t i : oldest) {
    highest = std::max(highest, coord::dropped_timeline(nodes[i]->value));
    ops.emplace_back(coord::OpRemove{paths[i]});
  }
  ops.emplace_back(coord::OpSet{host_.layout().dropped(), coord::pruned_drops_text(highest), directory.stat.version});
  host_.session().multi(std::move(ops), [](const auto&) {});
  co_return base::ok();
}

}  // namespace cantle::meta

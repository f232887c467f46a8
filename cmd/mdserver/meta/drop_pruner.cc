#include "cmd/mdserver/meta/drop_pruner.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/control/coord/dropped_table.h"

namespace cantle::meta {
namespace {
constexpr size_t kDropRecordsPerRound = 1000;  // the removals must fit in one transaction
}

struct DropPruner::Round {
  struct Record {
    int64_t created = 0;  // zxid
    std::string path;
    model::Timeline timeline;
  };
  std::set<std::string> unused_before, unused;
  std::vector<Record> records;
  size_t unanswered = 0;
};

void DropPruner::tick() {
  if (host_.timers().now() < next_round_ || !running_.expired()) return;
  next_round_ = host_.timers().now() + kPruneDropsEvery;
  const auto round = std::make_shared<Round>();
  running_ = round;
  round->unused_before = std::exchange(unused_, {});
  const auto& mdservers = host_.nodes().mdservers;
  if (mdservers.empty() || *mdservers.begin() != host_.self()) return;
  const auto listed = [this, round](const base::Result<coord::Children>& records) {
    if (!records || records->names.size() <= kDropRecordsKept) return;
    round->unused = {records->names.begin(), records->names.end()};
    for (const auto& [uuid, table] : host_.files().tables()) round->unused.erase(to_string(uuid));
    if (round->unused.size() <= kDropRecordsKept) return;
    host_.refresh_nodes(lifetime_.guard([this, round](bool read) {
      if (read) ask_servers(round);
    }));
  };
  host_.session().children(host_.layout().dropped(), nullptr, lifetime_.guard(listed));
}

void DropPruner::ask_servers(const RoundPtr& round) {
  const auto& nodes = host_.nodes();
  for (const auto& [server, info] : nodes.infos)
    if (!nodes.partds.contains(server) && !nodes.mdservers.contains(server)) return;
  round->unanswered = nodes.partds.size();
  for (const auto& server : nodes.partds)
    host_.storage_usage(server, lifetime_.guard([this, round](const base::Result<model::StorageUsage>& usage) {
      if (!usage) return;
      for (const auto& held : usage->tables) round->unused.erase(to_string(held.table));
      for (const auto& held : usage->trash) round->unused.erase(to_string(held.table));
      if (--round->unanswered == 0) read_records(round);
    }));
}

void DropPruner::read_records(const RoundPtr& round) {
  unused_ = round->unused;
  std::vector<std::string> paths;
  for (const auto& name : round->unused)
    if (round->unused_before.contains(name) && paths.size() < kDropRecordsPerRound)
      paths.push_back(host_.layout().dropped() + "/" + name);
  if (paths.size() <= kDropRecordsKept) return;
  round->unanswered = paths.size();
  const auto directory_read = lifetime_.guard([this, round](const base::Result<coord::Node>& directory) {
    if (directory) remove_oldest(*round, *directory);
  });
  for (const auto& path : paths) {
    const auto read = [this, round, path, directory_read](const base::Result<coord::Node>& node) {
      if (node) round->records.push_back({node->stat.czxid, path, coord::dropped_timeline(node->value)});
      if (--round->unanswered == 0) host_.session().get(host_.layout().dropped(), nullptr, directory_read);
    };
    host_.session().get(path, nullptr, lifetime_.guard(read));
  }
}

void DropPruner::remove_oldest(Round& round, const coord::Node& directory) {
  if (round.records.size() <= kDropRecordsKept) return;
  std::ranges::sort(round.records, {}, &Round::Record::created);
  round.records.resize(round.records.size() - kDropRecordsKept);
  auto highest = coord::dropped_timeline(directory.value);
  std::vector<coord::Op> ops;
  for (const auto& record : round.records) {
    highest = std::max(highest, record.timeline);
    ops.emplace_back(coord::OpRemove{record.path});
  }
  ops.emplace_back(coord::OpSet{host_.layout().dropped(), coord::pruned_drops_text(highest), directory.stat.version});
  host_.session().multi(std::move(ops), [](const auto&) {});  // the next round retries
}

}  // namespace cantle::meta

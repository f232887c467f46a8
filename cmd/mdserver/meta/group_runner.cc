#include "cmd/mdserver/meta/group_runner.h"

#include "lib/common/base/log.h"
#include "lib/control/route/group.h"

namespace cantle::meta {

constexpr base::Duration kGroupRetry = std::chrono::seconds(1), kGroupRoundLimit = std::chrono::seconds(15);

std::map<std::string, std::string> group_primaries(const std::map<std::string, std::unique_ptr<TableAgent>>& tables) {
  std::set<route::GroupMember> members;
  for (const auto& [name, agent] : tables)
    if (const auto* c = agent->config(); c != nullptr && !c->dropped && c->options.contains(route::kGroupOption))
      members.insert(route::group_member(name, c->options));
  std::map<std::string, std::string> by_group, by_secondary;
  for (const auto& member : members)
    if (const auto [first, added] = by_group.try_emplace(member.group, member.table); !added)
      by_secondary[member.table] = first->second;
  return by_secondary;
}

void GroupRunner::tick(TableAgent& primary) {
  const auto* own = agent_.current();
  if (own == nullptr || primary.config() == nullptr) return;
  // The first leader records of a large new table are still being written, from its original partitions.
  if (agent_.config()->regions_behind) return;
  const std::pair maps(primary.config()->metadata_txnid, own->map->txnid);
  if (now() >= began_ + kGroupRoundLimit) round_.reset();
  if (!round_) {
    if (std::exchange(seen_, maps) != maps || (!aligned_ && now() >= began_ + kGroupRetry)) begin(primary);
    return;
  }
  if (*round_ == Stage::waiting) return;
  if (const auto* file = primary.current()) return commit(*file->map, *own->map);
  if (*round_ == Stage::fetched || (fetched_ && fetched_->txnid == maps.first)) return commit(*fetched_, *own->map);
  fetch(primary);
}

// Without this read, a table that has just joined could be taken back to an older layout of the primary.
void GroupRunner::begin(TableAgent& primary) {
  aligned_ = false;
  began_ = now();
  round_ = std::make_shared<Stage>(Stage::waiting);
  primary.read_config([this, round = std::weak_ptr(round_)](const proto::ConfigAnswer& answer) {
    if (round.expired()) return;
    if (!answer) return round_.reset();
    *round_ = Stage::confirmed;
  });
}

void GroupRunner::fetch(const TableAgent& primary) {
  const auto& config = *primary.config();
  wire::NodeHash root{};
  std::copy_n(config.metadata_hash.begin(), root.size(), root.begin());
  auto sources = config.metadata_servers;
  std::erase(sources, host_.self());
  *round_ = Stage::waiting;
  fetching_.cancel();
  fetching_.run(fetch_file(host_, primary.name(), config.table_uuid, root, std::move(sources), {}),
                [this, round = std::weak_ptr(round_)](const base::Result<FetchedFile>& result) {
                  if (round.expired()) return;
                  if (!result) return round_.reset();
                  fetched_ = result->file.map;
                  *round_ = Stage::fetched;
                });
}

void GroupRunner::commit(const model::Metadata& primary, const model::Metadata& secondary) {
  const auto operations = route::next_group_step(primary, secondary, host_.nodes().partds, host_.random());
  if (operations.empty()) {
    aligned_ = route::partitions_behind(primary, secondary) == 0;
    return round_.reset();
  }
  const auto request = agent_.own_change(operations);
  *round_ = Stage::waiting;
  agent_.change(request, [this, round = std::weak_ptr(round_)](const base::Result<model::MdChangeReply>& reply) {
    if (round.expired()) return;
    base::log(base::Level::info, "group",
              {{"table", agent_.name()}, {"step", reply ? "committed" : to_string(reply.error())}});
    round_.reset();
  });
}

}  // namespace cantle::meta

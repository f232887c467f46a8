#include "cmd/partd/election/election_watches.h"

#include <algorithm>
#include <set>
#include <string_view>

namespace cantle::partd::quorum {
namespace {

bool has_more_servers_than(const model::Metadata& map, size_t limit) {
  std::set<std::string_view> servers;
  for (const auto& partition : map.partitions) {
    for (const auto& assignment : partition.assignments) servers.insert(assignment.server.name);
    if (servers.size() > limit) return true;
  }
  return false;
}

}  // namespace

void ElectionWatches::set_map(const model::Metadata& map) {
  const auto distribution = coord::table_directory(map.name);
  auto& table = tables_[distribution];
  if (std::exchange(table.uuid, map.table) != map.table) {  // a recreated table has a new queue
    if (table.uses_queue) governments_.listen(distribution, nullptr);
    table.uses_queue = table.over_limit = false;
  }
  table.many_servers = has_more_servers_than(map, kQueueServersMax);
  if (!table.regions.empty()) choose_method(distribution);
}

void ElectionWatches::add(const std::string& distribution, model::Region region) {
  tables_[distribution].regions[region] = {};
  choose_method(distribution);
}

void ElectionWatches::remove(const std::string& distribution, model::Region region) {
  if (const auto table = tables_.find(distribution); table != tables_.end()) table->second.regions.erase(region);
}

void ElectionWatches::forget(const model::TableUuid& table) {
  const auto it = std::ranges::find_if(tables_, [&](const auto& entry) { return entry.second.uuid == table; });
  if (it == tables_.end()) return;
  governments_.forget_table(it->first);
  tables_.erase(it);
}

void ElectionWatches::record_seen(const std::string& distribution, model::Region region, int32_t version) {
  tables_[distribution].regions[region].version = version;
  watch({distribution, region});
}

void ElectionWatches::connected() {
  for (auto& [distribution, table] : tables_) {
    // The coordination service may have been restored, with lower zxids.
    for (auto& [region, seen] : table.regions) seen.vote_zxids.clear();
    if (table.uses_queue) continue;
    watch_table(distribution);
    changed_(distribution, {});
  }
}

void ElectionWatches::choose_method(const std::string& distribution) {
  auto& table = tables_.at(distribution);
  const bool queue = !table.many_servers || table.over_limit;
  if (std::exchange(table.uses_queue, queue) == queue) return;
  if (queue) return governments_.listen(distribution, std::bind_front(changed_, distribution));
  governments_.listen(distribution, nullptr);
  watch_table(distribution);
}

ElectionWatches::Seen* ElectionWatches::find(const Key& key) {
  const auto found = tables_.find(key.first);
  if (found == tables_.end()) return nullptr;
  auto& table = found->second;
  const auto it = table.uses_queue ? table.regions.end() : table.regions.find(key.second);
  return it == table.regions.end() ? nullptr : &it->second;
}

void ElectionWatches::watch_table(const std::string& distribution) {
  for (const auto& [region, seen] : tables_.at(distribution).regions) watch({distribution, region});
}

void ElectionWatches::watch(const Key& key) {
  if (find(key) != nullptr) watch_record(key);
  if (find(key) != nullptr) watch_votes(key);
}

void ElectionWatches::watch_record(const Key& key) {
  const auto path = layout_.government(key.first, key.second);
  const auto fired = arm(key, path);
  if (!fired) return;
  session_.get(path, fired, lifetime_.guard([this, key, path](const base::Result<coord::Node>& node) {
    if (!node) return disarm(path);
    const auto* seen = find(key);
    if (seen != nullptr && seen->version != node->stat.version) changed_(key.first, {{}, {key.second}});
  }));
}

void ElectionWatches::watch_votes(const Key& key) {
  const auto path = layout_.quorums(key.first, key.second);
  const auto fired = arm(key, path);
  if (!fired) return;
  session_.children(path, fired, lifetime_.guard([this, key, path](const base::Result<coord::Children>& votes) {
    if (!votes) return disarm(path);
    auto* seen = find(key);
    if (seen == nullptr) return;
    if (votes->names.empty()) seen->vote_zxids.clear();
    // A known name is read too: a vote for a later epoch can replace it.
    for (const auto& name : votes->names)
      if (!name.ends_with(":" + self_.name)) read_vote(key, path + "/" + name);
  }));
}

void ElectionWatches::read_vote(const Key& key, const std::string& path) {
  session_.get(path, nullptr, lifetime_.guard([this, key](const base::Result<coord::Node>& node) {
    auto* seen = find(key);
    if (!node || seen == nullptr) return;
    const auto vote = coord::parse_vote(node->value);
    if (!vote || node->stat.czxid <= seen->vote_zxids[vote->server]) return;
    seen->vote_zxids[vote->server] = node->stat.czxid;
    changed_(key.first, {{{key.second, *vote}}, {}});
  }));
}

// A watch cannot be cancelled, so it counts until it fires, even after its replica has gone.
coord::Watch ElectionWatches::arm(const Key& key, const std::string& path) {
  if (armed_.contains(path)) return nullptr;
  if (path_bytes_ + path.size() > kPathBytesMax) {
    tables_.at(key.first).over_limit = true;
    choose_method(key.first);
    return nullptr;
  }
  path_bytes_ += path.size();
  const auto number = armed_[path] = ++last_watch_;
  return lifetime_.guard([this, key, path, number] {
    if (const auto it = armed_.find(path); it == armed_.end() || it->second != number) return;
    disarm(path);
    watch(key);
  });
}

void ElectionWatches::disarm(const std::string& path) { path_bytes_ -= armed_.erase(path) * path.size(); }

}  // namespace cantle::partd::quorum

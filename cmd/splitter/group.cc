#include "cmd/splitter/group.h"

#include <unistd.h>

#include <cstdio>

#include "lib/common/daemon/duration.h"

namespace cantle::splitter {
namespace {

constexpr base::Duration kGroupPoll = std::chrono::milliseconds(100);

base::Result<std::string> group_remaining(Cluster& cluster, const std::string& table, const model::AttemptId& attempt,
                                          model::Interval& keys) {
  // The configuration answers for a table without a group even if its metadata servers have just failed.
  TRY_ASSIGN(const auto node, cluster.coord().get(cluster.layout().config(coord::table_directory(table))));
  TRY_ASSIGN(const auto config, model::parse_table_config(node.value));
  const auto group = route::group_member(table, config.options).group;
  if (group.empty()) return "";
  TRY_ASSIGN(const auto map, cluster.map(table));
  for (const auto& ended : map->ended)
    if (ended.attempt == attempt) keys = ended.interval;
  return groups(cluster).remaining(group, keys);
}

}  // namespace

base::Status redirect_to_primary(Cluster& cluster, std::string& table, std::initializer_list<std::string*> partitions) {
  TRY_ASSIGN(const auto map, cluster.map(table));
  if (route::group_member(*map).group.empty()) return base::ok();
  TRY_ASSIGN(const auto primary, groups(cluster).primary(table));
  TRY(route::check_fits(*primary, *map));
  for (auto* word : partitions) {
    TRY_ASSIGN(const auto* own, find_partition(*map, *word));
    const auto* same = primary->find(own->interval.begin);
    if (same->interval != own->interval)
      return base::fail(base::Code::conflict, "table " + table + " is still copying a split or merge from " +
                                                  primary->name + "; retry after routegen status " + table + " --wait");
    *word = to_string(same->id);
  }
  table = primary->name;
  return base::ok();
}

base::Result<Driven> await_group(Cluster& cluster, const std::string& table, const model::AttemptId& attempt,
                                 Driven driven, const std::string& timeout, bool progress) {
  using Seconds = std::chrono::duration<double>;
  TRY_ASSIGN(const auto limit, timeout.empty() ? base::Duration::max() : daemon::parse_duration(timeout));
  model::Interval keys;
  for (std::string shown; driven.end == DriveEnd::done;) {
    const auto asked = cluster.loop().refresh_now();
    const auto left = group_remaining(cluster, table, attempt, keys);
    if (left && left->empty()) break;
    const int status = left ? daemon::kExitTemporary : daemon::exit_status(left.error());
    if (status != daemon::kExitTemporary && status != daemon::kExitUnavailable && status != daemon::kExitUnknown)
      return base::fail(left.error());
    const auto& text = left ? *left : left.error().text;
    if (std::exchange(shown, text) != text && (progress || ::isatty(STDERR_FILENO) != 0))
      std::fprintf(stderr, "%s\n", text.c_str());
    cluster.loop().run_for(kGroupPoll, [&] { return cluster.interrupted(); });
    driven.seconds += Seconds(cluster.loop().refresh_now() - asked).count();
    if (cluster.interrupted() || Seconds(driven.seconds) >= limit)
      return base::fail(base::Code::cancelled, (cluster.interrupted() ? "detached; " : "timed out; ") + text +
                                                   "; the metadata servers continue (see routegen status)");
  }
  return driven;
}

}  // namespace cantle::splitter

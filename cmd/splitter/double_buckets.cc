#include "cmd/splitter/double_buckets.h"

#include <unistd.h>

#include <bit>
#include <cstdio>

#include "cmd/splitter/drive.h"
#include "cmd/splitter/group.h"
#include "cmd/splitter/wave.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/model/map/buckets.h"

namespace cantle::splitter {
namespace {

constexpr size_t kSplitsPerWave = 16;
constexpr base::Duration kWavePause = std::chrono::milliseconds(500);
constexpr base::Duration kStalledAfter = std::chrono::minutes(1);

base::Result<uint64_t> target_count(const model::Metadata& map, const DoubleFlags& flags) {
  if (map.keyspace != model::Keyspace::hash)
    return base::fail(base::Code::usage,
                      map.name + " is a " + std::string(to_string(map.keyspace)) + " table; use splitter split");
  const uint64_t current = model::bucket_count(map), target = flags.buckets != 0 ? flags.buckets : 2 * current;
  if (!std::has_single_bit(target) || target < current || target > model::kPartitionsAtCreation)
    return base::fail(base::Code::usage, "the bucket count must be a power of two from " + std::to_string(current) +
                                             " to " + std::to_string(model::kPartitionsAtCreation) + ", not " +
                                             std::to_string(target));
  return target;
}

uint64_t splits_left(const model::Metadata& map, uint64_t target) {
  uint64_t left = target;
  for (const auto& p : map.partitions) left -= model::bucket_count_at(p.interval.begin) <= target ? 1 : 0;
  return left;
}

// Keeps `splitter auto` from merging the new buckets.
base::Status raise_min_partitions(Cluster& cluster, const model::Metadata& map, uint64_t target) {
  if (model::number_option(map, "min_partitions") >= target) return base::ok();
  TRY(commit(cluster, {map.name, {model::ops::SetOption{"min_partitions", std::to_string(target)}}}, kChangeTimeout));
  return base::ok();
}

// Fails if any split of the wave failed, or none could start.
base::Status split_some(Cluster& cluster, const model::Metadata& map, uint64_t target, base::Duration limit) {
  TRY_ASSIGN(const auto live, cluster.live());
  base::SystemRandom random;
  std::vector<model::Operation> wave;
  for (const auto& p : map.partitions) {
    const auto point = model::bucket_split_point(p.interval);
    if (!point || model::bucket_count_at(*point) > target) continue;
    size_t up = 0;
    for (const auto& a : p.assignments) up += live.count(a.server);
    if (model::being_reshaped(p) || !p.moves.empty() || up <= p.assignments.size() / 2) continue;
    wave.emplace_back(model::draw_split(p, *point, {}, {}, random));
    if (wave.size() == kSplitsPerWave) break;
  }
  if (wave.empty())
    return base::fail(base::Code::unavailable,
                      "the remaining buckets are being split, merged or moved, or lack a majority of their servers");
  for (const auto& result : run_wave(cluster, map.name, wave, limit)) TRY(result);
  return base::ok();
}

base::Status split_all(Cluster& cluster, const DoubleFlags& flags, uint64_t target, base::Duration timeout) {
  auto& loop = cluster.loop();
  const auto deadline = loop.refresh_now() + timeout;
  auto stalled_at = loop.now() + kStalledAfter;
  base::Status last = base::ok();
  for (uint64_t fewest = UINT64_MAX;;) {
    TRY_ASSIGN(const auto map, cluster.map(flags.table));
    const uint64_t left = splits_left(*map, target);
    if (left == 0) return base::ok();
    if (left < fewest) {
      fewest = left;
      stalled_at = loop.now() + kStalledAfter;
      if (flags.progress || ::isatty(STDERR_FILENO) == 1)
        std::fprintf(stderr, "%s splits left\n", std::to_string(left).c_str());
    }
    const auto time_left = std::min(deadline, stalled_at) - loop.refresh_now();
    if (cluster.interrupted() || time_left <= base::Duration::zero())
      return base::fail(base::Code::cancelled, "stopped with " + std::to_string(left) + " splits left" +
                                                   (last ? "" : " (" + last.error().text + ")") +
                                                   "; continue with splitter double " + flags.table + " --buckets " +
                                                   std::to_string(target));
    last = split_some(cluster, *map, target, time_left);
    if (!last) loop.run_for(kWavePause, [&] { return cluster.interrupted(); });
  }
}

}  // namespace

base::Result<int> double_buckets(const daemon::GlobalFlags& global, DoubleFlags flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  Cluster cluster(global);
  TRY(cluster.connect());
  TRY(redirect_to_primary(cluster, flags.table, {}));
  TRY_ASSIGN(const auto map, cluster.map(flags.table));
  TRY_ASSIGN(const auto target, target_count(*map, flags));
  if (!flags.dry_run) {
    TRY(raise_min_partitions(cluster, *map, target));
    const auto began = cluster.loop().refresh_now();
    TRY(split_all(cluster, flags, target, timeout));
    const std::chrono::duration<double> took = cluster.loop().refresh_now() - began;
    TRY(await_group(cluster, flags.table, {}, {DriveEnd::done, "", took.count()}, flags.timeout, flags.progress));
  }
  daemon::print_object(global.format, {{"table", flags.table},
                                       {"buckets", target},
                                       {"splits", splits_left(*map, target)},
                                       {"outcome", flags.dry_run ? "planned" : "done"}});
  return daemon::kExitDone;
}

}  // namespace cantle::splitter

#include "cmd/splitter/logic/auto_split.h"

#include <algorithm>
#include <utility>

#include "lib/common/model/map/buckets.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/common/model/map/table_config.h"
#include "lib/control/route/sizing.h"

namespace cantle::proto {
namespace auto_split {
namespace {

// The median ignores one replica that is stalled or catching up.
uint64_t median_of(std::vector<uint64_t> values) {
  std::sort(values.begin(), values.end());
  return values.empty() ? 0 : values[(values.size() - 1) / 2];
}

uint64_t minus(uint64_t a, uint64_t b) { return a - std::min(a, b); }

bool is_settled(const model::Partition& p) {
  return !model::being_reshaped(p) && p.moves.empty() && p.goal.empty() && !model::being_filled(p);
}

// Partitions without a measurement count as average, so that a restart does not shrink the table.
uint64_t table_bytes(const Measured& in) {
  uint64_t sum = 0, measured = 0;
  for (const auto& p : in.map->partitions) {
    std::vector<uint64_t> bytes;
    for (const auto& a : p.assignments)
      if (const auto it = in.replicas.find(a.id); it != in.replicas.end()) bytes.push_back(it->second.bytes);
    measured += bytes.empty() ? 0 : 1;
    sum += median_of(std::move(bytes));
  }
  return measured == 0 ? 0 : sum / measured * in.map->partitions.size();
}

// Buckets are merged only as they are split: the two halves of one larger bucket.
bool are_halves(const model::Interval& low, const model::Interval& high) {
  return model::hash_range(low).width() == model::hash_range(high).width() &&
         model::bucket_split_point({low.begin, high.end}) == low.end;
}

}  // namespace

void add_secondary(Measured& primary, const Measured& secondary) {
  for (const auto& p : primary.map->partitions) {
    const auto& twin = *secondary.map->find(p.interval.begin);
    for (const auto& a : p.assignments) {
      auto sum = primary.replicas.extract(a.id);
      const auto* beside = model::find_assignment(twin, a.server);
      if (!sum || twin.interval != p.interval || beside == nullptr || !secondary.replicas.contains(beside->id))
        continue;
      const auto own = sum.mapped(), other = secondary.replicas.at(beside->id);
      if (own.records && other.records)
        primary.replicas[a.id] = {
            own.bytes + other.bytes, *own.records + *other.records, {own.end.value + other.end.value}};
    }
  }
}

}  // namespace auto_split

struct AutoSplit::Policy {
  Policy(const model::Metadata& map, const auto_split::Measured& in)
      : bytes(model::number_option(map, "split_bytes")),
        writes(model::number_option(map, "split_writes")),
        min_partitions(model::number_option(map, "min_partitions")),
        cooldown(std::chrono::seconds(model::number_option(map, "split_cooldown"))),
        merges((bytes != 0 && map.options.contains("split_bytes")) || writes != 0) {
    if (const uint64_t most = model::number_option(map, model::kSplitBytesMaxOption); bytes != 0 && most > bytes)
      bytes = route::split_size(auto_split::table_bytes(in), map.replicas, in.servers, bytes, most);
    const uint64_t per_server = model::number_option(map, model::kBucketsPerServerOption);
    if (map.keyspace != model::Keyspace::hash || per_server == 0) return;
    buckets = route::buckets_for(in.servers, per_server);
    min_partitions = std::max(min_partitions, 2 * buckets);
  }

  bool too_wide(const model::Partition& p) const {
    const auto point = buckets != 0 ? model::bucket_split_point(p.interval) : std::nullopt;
    return point && model::bucket_count_at(*point) <= buckets;
  }

  uint64_t bytes, writes;  // 0: no threshold
  uint64_t min_partitions;
  base::Duration cooldown;
  bool merges;
  uint64_t buckets = 0;  // the count that the cluster's size asks for
};

auto_split::Effects AutoSplit::step(const auto_split::Input& input) {
  auto_split::Effects out;
  std::visit([&](const auto& in) { on(in, out); }, input);
  return out;
}

void AutoSplit::on(const auto_split::Measured& in, auto_split::Effects& out) {
  using auto_split::minus;
  const Policy policy(*in.map, in);
  std::erase_if(partitions_, [&](const auto& entry) { return in.map->find(entry.first) == nullptr; });
  size_t splitting = 0, merging = 0;
  for (const auto& p : in.map->partitions) {
    const auto [it, added] = partitions_.try_emplace(p.id);
    if (added) it->second.first_seen = in.now;
    measure(in, policy, p, it->second);
    splitting += p.split ? 1 : 0;
    merging += p.merge && p.merge->low == p.id ? 1 : 0;
  }
  previous_ = in;
  const size_t count = in.map->partitions.size();
  uint64_t room = minus(auto_split::kConcurrentMax, splitting + merging);
  room -= add_splits(in, policy, std::min(room, minus(auto_split::kPartitionsMax, count + splitting)), out);
  if (policy.merges) add_merges(in, policy, std::min(room, minus(count - merging, policy.min_partitions)), out);
}

void AutoSplit::on(const auto_split::Failed& in, auto_split::Effects& out) {
  const auto it = partitions_.find(in.partition);
  if (it == partitions_.end()) return;
  auto& state = it->second;
  state.retry_at = in.now + state.backoff.next();
  warn(in.partition, in.reason, out);
}

void AutoSplit::measure(const auto_split::Measured& in, const Policy& policy, const model::Partition& p,
                        State& state) const {
  std::vector<uint64_t> bytes, records, writes;
  const auto elapsed_ms = static_cast<uint64_t>(std::max<int64_t>(1, base::to_ms(in.now - previous_.now)));
  for (const auto& a : p.assignments) {
    const auto it = in.replicas.find(a.id), before = previous_.replicas.find(a.id);
    if (it == in.replicas.end()) continue;
    const auto& load = it->second;
    if (!load.records) continue;
    bytes.push_back(load.bytes);
    records.push_back(*load.records);
    if (before != previous_.replicas.end())
      writes.push_back(auto_split::minus(load.end.value, before->second.end.value) * 1000 / elapsed_ms);
  }
  state.measured = auto_split::is_settled(p) && bytes.size() > p.assignments.size() / 2;
  state.bytes = auto_split::median_of(bytes);
  state.records = auto_split::median_of(records);
  state.writes = auto_split::median_of(writes);
  state.hot = state.measured && policy.writes != 0 && state.writes > policy.writes ? state.hot + 1 : 0;
  const bool quiet = state.measured && writes.size() == p.assignments.size() &&
                     (policy.bytes == 0 || state.bytes * 3 < policy.bytes) &&
                     (policy.writes == 0 || state.writes * 3 < policy.writes);
  state.quiet_since = quiet ? std::optional(state.quiet_since.value_or(in.now)) : std::nullopt;
}

size_t AutoSplit::add_splits(const auto_split::Measured& in, const Policy& policy, size_t room,
                             auto_split::Effects& out) {
  std::vector<auto_split::Split> wanted;
  for (const auto& p : in.map->partitions) {
    const auto& state = partitions_.at(p.id);
    const bool large = policy.bytes != 0 && state.bytes > policy.bytes;
    const bool wide = policy.too_wide(p), hot = state.hot >= auto_split::kHotMeasurements;
    if (!state.measured || !(large || wide || hot) || in.now < state.retry_at) continue;
    if (p.made_by_merge() && in.now < state.first_seen + policy.cooldown) continue;
    if (!wide && large && state.records < 2)
      warn(p.id, "a single record exceeds split_bytes", out);
    else if (!wide && !large && state.records < auto_split::kHotRecordsMin)
      warn(p.id, "writes exceed split_writes, but they go to too few keys for a split to help", out);
    else if (model::is_single_slot(*in.map, p))
      warn(p.id, "a single hash slot exceeds a split threshold; zkctl status names its tag", out);
    else if (in.map->partitions.size() >= auto_split::kPartitionsMax)
      warn(p.id, "the table has reached " + std::to_string(auto_split::kPartitionsMax) + " partitions", out);
    else
      wanted.push_back({p.id, state.bytes, state.writes});
  }
  std::stable_sort(wanted.begin(), wanted.end(), [](const auto& a, const auto& b) { return a.bytes > b.bytes; });
  wanted.resize(std::min(room, wanted.size()));
  for (const auto& split : wanted) out.emplace_back(split);
  return wanted.size();
}

void AutoSplit::add_merges(const auto_split::Measured& in, const Policy& policy, size_t room,
                           auto_split::Effects& out) const {
  const auto may_join = [&](const model::Interval& low, const model::Interval& high) {
    return in.map->keyspace != model::Keyspace::hash ||
           (auto_split::are_halves(low, high) && model::bucket_count_at(low.end) / 2 >= policy.min_partitions);
  };
  const model::Partition* low = nullptr;
  for (const auto& p : in.map->partitions) {
    if (room == 0) return;
    const auto& state = partitions_.at(p.id);
    const bool ready = state.quiet_since && in.now >= *state.quiet_since + policy.cooldown && in.now >= state.retry_at;
    if (ready && low != nullptr && may_join(low->interval, p.interval)) {
      out.emplace_back(auto_split::Merge{low->id, p.id});
      room--;
      low = nullptr;
    } else {
      low = ready ? &p : nullptr;
    }
  }
}

void AutoSplit::warn(const model::PartitionId& partition, const std::string& reason, auto_split::Effects& out) {
  if (std::exchange(partitions_.at(partition).warned, reason) != reason)
    out.emplace_back(auto_split::Warn{partition, reason});
}

}  // namespace cantle::proto

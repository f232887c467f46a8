#include "cmd/splitter/point.h"

#include <algorithm>
#include <utility>

#include "cmd/splitter/group.h"
#include "cmd/splitter/moves.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/random.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/map/validate.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/record.h"
#include "lib/common/model/space/point.h"
#include "lib/store/index/direct_reader.h"
#include "lib/common/wire/codec.h"

namespace cantle::splitter {

using base::Code;
using model::AssignmentState;
using model::ServerId;

namespace {

constexpr base::Duration kSampleTimeout = std::chrono::seconds(30);
constexpr uint32_t kQuantiles = 15;  // asked for; the one nearest the middle that will do is taken

using Sample = model::SampleReply;

// From whoever has it: AVAILABLE ones first, then those being replaced.
base::Result<Sample> ask_servers(Cluster& cluster, const model::Metadata& map, const model::Partition& p) {
  base::Error last(Code::unavailable, "no replica responded");
  for (const auto state : {AssignmentState::available, AssignmentState::leaving})
    for (const auto& a : p.assignments) {
      if (a.state != state) continue;
      model::SampleRequest request;
      request.table = map.name;
      request.partition = p.id;
      request.points = kQuantiles;
      request.deadline_ms = static_cast<uint32_t>(base::to_ms(kSampleTimeout));
      auto answer = cluster.call(a.server, kRpc.sample.c_str(), wire::encode(request), kSampleTimeout);
      if (!answer) {
        last = base::Error(Code::unavailable, a.server.name + ": " + answer.error().text);
        continue;
      }
      return wire::decode<Sample>(*answer);
    }
  return base::fail(std::move(last).wrap("sampling " + name_of(p)));
}

uint64_t bytes_below(const Sample& sample, const std::string& key) {
  if (key > sample.last) return sample.bytes;
  uint64_t bytes = 0;
  for (const auto& [point, below] : sample.points)
    if (point <= key) bytes = below;
  return bytes;
}

// The partition in all tables of its distribution group, as if they were one.
base::Result<Sample> ask_group(Cluster& cluster, const model::Metadata& map, const model::Partition& p) {
  TRY_ASSIGN(const auto members, groups(cluster).members(route::group_member(map).group));
  if (members.size() < 2) return ask_servers(cluster, map, p);
  std::vector<Sample> samples;
  Sample all;
  for (const auto& member : members) {
    const auto& twin = *member->find(p.interval.begin);
    if (twin.interval != p.interval) continue;
    TRY_ASSIGN(auto sample, ask_servers(cluster, *member, twin));
    if (sample.first.empty()) continue;
    all.first = samples.empty() ? sample.first : std::min(all.first, sample.first);
    all.last = std::max(all.last, sample.last);
    all.bytes += sample.bytes;
    for (const auto& point : sample.points) all.points.push_back({point.key, 0});
    samples.push_back(std::move(sample));
  }
  for (auto& [key, below] : all.points)
    for (const auto& sample : samples) below += bytes_below(sample, key);
  return all;
}

base::Result<std::string> edge_key(store::DirectReader& reader, const store::TenureId& id,
                                   const model::Interval& interval, bool reverse) {
  std::string key;
  store::ScanRange range;
  range.from = interval.begin;
  range.to = interval.end;
  range.reverse = reverse;
  range.records_max = 1;
  TRY(reader.scan(id, range, [&](std::string_view k, const store::Found&) {
    key = k;
    return true;
  }));
  return key;
}

base::Result<Sample> read_directory(const SplitFlags& flags, const model::Partition& p) {
  TRY_ASSIGN(auto reader, store::DirectReader::open(flags.data_dir, flags.index_dir));
  TRY(reader->refresh());
  for (const auto& a : p.assignments) {
    const store::TenureId id{p.id, a.id};
    auto tenure = reader->find(id);
    if (!tenure || !*tenure) continue;
    Sample sample;
    TRY_ASSIGN(auto keys, reader->sample(id, kQuantiles + 1));
    for (size_t i = 0; i < keys.size(); ++i) sample.points.push_back({std::move(keys[i]), i + 1});
    sample.bytes = sample.points.size() + 1;
    TRY_ASSIGN(sample.first, edge_key(*reader, id, p.interval, false));
    TRY_ASSIGN(sample.last, edge_key(*reader, id, p.interval, true));
    sample.records = sample.first.empty() ? 0 : sample.first == sample.last ? 1 : 2;
    return sample;
  }
  return base::fail(Code::not_found, flags.data_dir + " does not hold " + name_of(p));
}

// Watch cursors show where partitions begin, so a spatial table is split just before the sampled record, not at it.
// This keeps one byte more than is needed to stay above the previous sample, so the halves hardly change.
std::string round_down_point(const std::string& key, const Sample& sample, const model::Partition& p, size_t dimensions) {
  auto below = std::max(sample.first, p.interval.begin);
  for (const auto& point : sample.points)
    if (point.key < key) below = std::max(below, point.key);
  const auto code_bytes = model::point_code_size(dimensions);
  const auto shared = static_cast<size_t>(std::ranges::mismatch(key, below).in1 - key.begin());
  if (shared >= code_bytes) return key;
  auto code = key.substr(0, std::min(shared + 2, code_bytes));
  code.resize(code_bytes);
  return code;
}

// The quantile nearest the middle that is a point: inside the interval, and neither the first nor the last key.
base::Result<std::string> median(const model::Partition& p, const Sample& sample, bool spatial) {
  const std::string* best = nullptr;
  uint64_t distance = UINT64_MAX;
  for (const auto& [key, below] : sample.points) {
    if (key == sample.first || key == sample.last || key <= p.interval.begin || !p.interval.contains(key)) continue;
    const uint64_t half = sample.bytes / 2, d = below > half ? below - half : half - below;
    if (best == nullptr || d < distance) best = &key, distance = d;
  }
  if (best != nullptr) return *best;
  if (sample.first.empty()) return base::fail(Code::invalid, name_of(p) + " is empty; choose a split key with --at");
  const auto show = [&](const std::string& key) {
    return spatial ? model::describe_point_key(key) : base::escape(key);
  };
  if (sample.first == sample.last)
    return base::fail(Code::invalid, name_of(p) + " has one record, " + show(sample.first) + ": it cannot be split");
  return base::fail(Code::invalid,
                    name_of(p) + " cannot be split by size: nearly all of its bytes are at one end, between " +
                        show(sample.first) + " and " + show(sample.last) + "; choose a split key with --at");
}

struct GivenPoint {
  std::string point;  // in the order of the table's partitions
  std::string name;   // for messages
};

base::Result<GivenPoint> given_point(const model::Metadata& map, const std::string& at) {
  const size_t dimensions = model::dimensions(map.keyspace);
  auto key = dimensions != 0 ? model::parse_point_code(dimensions, at) : base::Result<std::string>(at);
  if (!key) return base::fail(Code::usage, "--at " + at + ": " + key.error().text);
  if (key->size() > model::kKeyMax)
    return base::fail(Code::too_large,
                      "the split key is too long (limit " + std::to_string(model::kKeyMax) + " bytes)");
  const auto& mapping = model::key_mapping(map);
  auto point = mapping.boundary(*key);
  if (model::has_slots(mapping)) {
    point.clear();
    base::put_u32_be(point, model::slots_hash(*key) / model::kSlotWidth * model::kSlotWidth);
  }
  return GivenPoint{std::move(point), dimensions != 0 ? at : base::escape(*key)};
}

base::Result<std::string> choose_point(Cluster& cluster, const SplitFlags& flags, const model::Metadata& map,
                                       const model::Partition& p) {
  if (model::is_single_slot(map, p))
    return base::fail(Code::invalid, name_of(p) + " covers a single hash slot and cannot be split");
  if (flags.at.empty() && map.keyspace == model::Keyspace::hash) {
    if (!flags.data_dir.empty())
      return base::fail(Code::usage,
                        "--data-dir does not apply to a hash table, whose buckets are split in the middle");
    if (auto point = model::bucket_split_point(p.interval)) return std::move(*point);
    return base::fail(Code::invalid, name_of(p) + " covers a single hash value and cannot be split");
  }
  if (flags.at.empty()) {
    TRY_ASSIGN(const auto sample, flags.data_dir.empty() ? ask_group(cluster, map, p) : read_directory(flags, p));
    const auto dimensions = model::dimensions(map.keyspace);
    TRY_ASSIGN(const auto key, median(p, sample, dimensions != 0));
    return dimensions != 0 ? round_down_point(key, sample, p, dimensions) : key;
  }
  TRY_ASSIGN(const auto given, given_point(map, flags.at));
  if (given.point <= p.interval.begin || !p.interval.contains(given.point))
    return base::fail(Code::invalid, "split key " + given.name + " is not inside " +
                                         model::key_mapping(map).describe(p.interval) + ", the key range of " +
                                         name_of(p));
  return given.point;
}

base::Result<std::vector<ServerId>> servers_of(const char* side, const std::vector<std::string>& names,
                                               uint32_t replicas) {
  std::vector<ServerId> out;
  for (const auto& name : names) {
    TRY(model::validate_server_id(name));
    if (std::find(out.begin(), out.end(), ServerId{name}) != out.end())
      return base::fail(Code::usage, std::string(side) + " names " + name + " twice");
    out.push_back({name});
  }
  if (!out.empty() && out.size() != replicas)
    return base::fail(Code::usage, std::string(side) + " must name " + std::to_string(replicas) + " servers, not " +
                                       std::to_string(out.size()));
  return out;
}

// A parent's slot must be free of a replacement under way, and nothing else may be going on.
base::Status check_parent(const model::Partition& p) {
  if (p.split)
    return base::fail(Code::conflict, name_of(p) + " is already being split, attempt " + to_string(p.split->attempt) +
                                          "; see splitter status");
  if (p.merge)
    return base::fail(Code::conflict, name_of(p) + " is being merged, attempt " + to_string(p.merge->attempt) +
                                          "; see splitter status");
  if (!p.moves.empty())
    return base::fail(Code::conflict, "a replica of " + name_of(p) + " is being replaced; split it when that is done");
  if (p.state != model::PartitionState::active) return base::fail(Code::conflict, name_of(p) + " is not active");
  return base::ok();
}

}  // namespace

base::Status default_partition(Cluster& cluster, SplitFlags& flags) {
  if (!flags.partition.empty()) return base::ok();
  if (flags.at.empty())
    return base::fail(Code::usage, "give a split key with --at, or a partition such as '#1' to split it in half");
  TRY_ASSIGN(const auto map, cluster.map(flags.table));
  TRY_ASSIGN(const auto given, given_point(*map, flags.at));
  const auto& p = *map->find(given.point);
  if (given.point == p.interval.begin && !model::is_single_slot(*map, p))
    return base::fail(Code::invalid, "table " + map->name + " is already split at " + given.name + ", where " +
                                         name_of(p) + " begins; choose another key");
  flags.partition = to_string(p.id);
  return base::ok();
}

base::Status check_servers(Cluster& cluster, const model::Metadata& map, const model::Partition& parent,
                           const model::ops::SplitPartition& split) {
  TRY_ASSIGN(const auto live, cluster.live());
  model::Racks racks;
  TRY_ASSIGN(const auto servers, cluster.partition_servers());
  for (const auto& server : servers)
    if (server.live) racks[server.id] = server.rack;
  size_t parents_live = 0;
  for (const auto& a : parent.assignments) parents_live += live.contains(a.server) ? 1 : 0;
  if (parents_live < map.replicas / 2 + 1)
    return base::fail(Code::conflict, "cannot split: only " + std::to_string(parents_live) + " of " +
                                          std::to_string(map.replicas) + " servers of " + name_of(parent) +
                                          " are live; a majority is required");
  for (const auto* child : {&split.low, &split.high})
    for (const auto& a : child->assignments)
      // A server of the parent comes back with the parent, or is replaced.
      if (find_assignment(parent, a.server) == nullptr) TRY(check_target(cluster, a.server));
  model::ApplyContext context;
  base::SystemRandom random;
  context.txnid = model::TxnId::draw(random);
  context.change = model::ChangeId::draw(random);
  context.base_hash = std::string(32, '\0');
  const std::vector<model::Operation> ops{split};
  TRY_ASSIGN(const auto next, model::apply(&map, ops, context));
  return model::validate_racks(&map, next, racks);
}

namespace {

// Servers of the parent, those that are wanted in their slots.
std::vector<ServerId> in_place(const model::Partition& parent, const std::vector<ServerId>& wanted) {
  std::vector<ServerId> rest, servers;
  for (const auto& a : parent.assignments)
    if (std::find(wanted.begin(), wanted.end(), a.server) == wanted.end()) rest.push_back(a.server);
  auto next = rest.begin();
  for (const auto& server : wanted) servers.push_back(find_assignment(parent, server) != nullptr ? server : *next++);
  return servers;
}

}  // namespace

base::Result<SplitMade> make_plan(Cluster& cluster, const SplitFlags& flags) {
  TRY_ASSIGN(const auto map, cluster.map(flags.table));
  TRY_ASSIGN(const auto* parent, find_partition(*map, flags.partition));
  TRY(check_parent(*parent));
  TRY_ASSIGN(const auto low, servers_of("--low", flags.low, map->replicas));
  TRY_ASSIGN(const auto high, servers_of("--high", flags.high, map->replicas));
  TRY_ASSIGN(auto point, choose_point(cluster, flags, *map, *parent));
  base::SystemRandom random;
  SplitMade made;
  made.coordinates = model::format_point(model::split_point_key(model::dimensions(map->keyspace), point).point);
  auto& plan = made.plan;
  plan.table = map->name;
  plan.table_uuid = map->table;
  plan.base = map->txnid;
  plan.base_txnseq = map->txnseq;
  plan.split = model::draw_split(*parent, std::move(point), low, high, random);
  if (map->replication == model::Replication::push) {
    TRY(check_servers(cluster, *map, *parent, plan.split));
    return made;
  }
  // What would be refused of a push table is refused before anything is begun.
  auto as_push = *map;
  as_push.replication = model::Replication::push;
  TRY(check_servers(cluster, as_push, *parent, plan.split));
  if (!route::replacements(*parent, low).empty()) made.low = low;
  if (!route::replacements(*parent, high).empty()) made.high = high;
  const auto here = [&](const auto& wanted) { return wanted.empty() ? wanted : in_place(*parent, wanted); };
  plan.split = model::draw_split(*parent, plan.split.point, here(low), here(high), random);
  return made;
}

}  // namespace cantle::splitter

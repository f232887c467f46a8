#include "cmd/zkctl/space/large_tags.h"

#include <algorithm>

#include "cmd/zkctl/hosts/write_sample.h"
#include "lib/client/await.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/common/base/bytes.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/map/scale_options.h"
#include "lib/control/route/sizing.h"

namespace cantle::zkctl {
namespace {

constexpr uint32_t kTagSampleKeys = 1000;

// The size of each partition's largest replica.
std::map<model::PartitionId, uint64_t> read_partition_bytes(Tool& tool, const Overview& o, const std::string& table,
                                                            base::Duration timeout) {
  std::map<model::PartitionId, uint64_t> bytes;
  for (const auto& [id, reply] : ask_again(tool, o.nodes, o.partds, {table, true}, timeout))
    if (reply && !reply->tables.empty())
      for (const auto& p : reply->tables.front().partitions) bytes[p.id] = std::max(bytes[p.id], p.bytes.value_or(0));
  return bytes;
}

// Fails without the reader role.
base::Result<std::string> commonest_tag(Tool& tool, const std::string& table, const model::Partition& partition,
                                        base::Duration timeout) {
  TRY_ASSIGN(auto* md, tool.md());
  TRY_ASSIGN(auto* servers, tool.servers());
  client::MdMaps maps(*md);
  client::Client client(tool.loop(), *servers, maps, {.identity = tool.identity(), .retry = {}});
  model::ScanRequest request;
  request.table = table;
  request.cursor = model::encode_cursor({false, partition.interval.begin, {}});
  request.limit = kTagSampleKeys;
  request.keys_only = true;
  TRY_ASSIGN(const auto page, client::await<model::ScanReply>(tool.loop(), 2 * timeout, [&](auto done) {
               client.scan(request, timeout, std::move(done));
             }));
  std::map<std::string_view, size_t> counts;
  for (const auto& record : page.records)
    if (!model::is_redis_tree_key(record.key)) counts[model::hash_tag(record.key)]++;
  if (counts.empty()) return base::fail(base::Code::not_found, "no keys");
  const auto fewer = [](const auto& a, const auto& b) { return a.second < b.second; };
  return std::string(std::max_element(counts.begin(), counts.end(), fewer)->first);
}

// Takes `sample` if it needs one and an earlier table has not.
void check_tags(Tool& tool, Overview& o, const model::Metadata& map, std::optional<WriteSample>& sample,
                base::Duration timeout) {
  const auto is_slot = [&](const model::Partition& p) { return model::is_single_slot(map, p); };
  if (std::none_of(map.partitions.begin(), map.partitions.end(), is_slot)) return;
  const auto writes_max = model::number_option(map, "split_writes");
  if (writes_max != 0 && !sample) sample.emplace(tool, o, timeout);
  auto bytes = read_partition_bytes(tool, o, map.name, timeout);
  uint64_t table_bytes = 0, bytes_max = model::number_option(map, "split_bytes");
  for (const auto& p : map.partitions) table_bytes += bytes[p.id];
  if (bytes_max != 0)
    bytes_max = route::split_size(table_bytes, map.replicas, o.partds.size(), bytes_max,
                                  model::number_option(map, model::kSplitBytesMaxOption));
  for (const auto& p : map.partitions) {
    if (!is_slot(p)) continue;
    const auto writes = sample ? sample->per_second(sample->records(p)) : 0;
    const bool large = bytes_max != 0 && bytes[p.id] > bytes_max;
    if (!large && (writes_max == 0 || writes <= writes_max)) continue;
    const auto tag = commonest_tag(tool, map.name, p, timeout);
    const std::string option = large ? "split_bytes" : "split_writes";
    auto text =
        "table " + map.name + ": hash slot " + std::to_string(model::hash_range(p.interval).begin / model::kSlotWidth);
    if (tag) text += ", with the tag {" + base::escape(*tag) + "},";
    text += large ? " has " + std::to_string(bytes[p.id]) + " bytes" : " gets " + std::to_string(writes) + " writes/s";
    text += ", which exceeds " + option + ", and cannot be split";
    o.problems.push_back({large ? "large-tag" : "busy-tag", "", map.name, std::move(text),
                          "spread its keys over several tags, or raise the limit with zkctl table set " + map.name +
                              " " + option + " N"});
  }
}

}  // namespace

void find_large_tags(Tool& tool, Overview& o, base::Duration timeout) {
  std::optional<WriteSample> sample;
  for (const auto& t : o.tables)
    if (t.map) check_tags(tool, o, *t.map, sample, timeout);
}

}  // namespace cantle::zkctl

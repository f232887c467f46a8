#include "cmd/zkctl/space/large_tags.h"

#include <algorithm>

#include "cmd/zkctl/poll.h"
#include "lib/base/bytes.h"
#include "lib/client/await.h"
#include "lib/client/metadata/md_maps.h"
#include "lib/model/map/hash_slots.h"
#include "lib/model/map/redis_format.h"
#include "lib/model/map/scale_options.h"
#include "lib/route/sizing.h"

namespace cantle::zkctl {
namespace {

constexpr std::chrono::milliseconds kTagRateTime{500};
constexpr uint32_t kTagSampleKeys = 1000;

struct SlotLoad {
  uint64_t bytes = 0, lsn = 0;  // the highest of the replicas
};

std::map<model::PartitionId, SlotLoad> read_slot_loads(Tool& tool, const Overview& o, const std::string& table,
                                                       base::Duration timeout) {
  Partds replies;
  Poll poll(tool, timeout);
  for (const auto& [id, earlier] : o.partds)
    if (earlier) poll.ask(o.nodes.at(id), "status", wire::encode(model::StatusRequest{table, true}), replies);
  poll.wait();
  std::map<model::PartitionId, SlotLoad> loads;
  for (const auto& [id, reply] : replies)
    if (reply && !reply->tables.empty())
      for (const auto& p : reply->tables.front().partitions) {
        auto& load = loads[p.id];
        load = {std::max(load.bytes, p.bytes.value_or(0)), std::max(load.lsn, p.end.lsn.value)};
      }
  return loads;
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

void check_tags(Tool& tool, Overview& o, const model::Metadata& map, base::Duration timeout) {
  const auto is_slot = [&](const model::Partition& p) { return model::is_single_slot(map, p); };
  if (std::none_of(map.partitions.begin(), map.partitions.end(), is_slot)) return;
  const auto writes_max = model::number_option(map, "split_writes");
  const auto began = tool.loop().refresh_now();
  auto first = read_slot_loads(tool, o, map.name, timeout);
  if (writes_max != 0) tool.loop().run_for(kTagRateTime, [] { return false; });
  auto second = writes_max != 0 ? read_slot_loads(tool, o, map.name, timeout) : first;
  const auto elapsed_ms = static_cast<uint64_t>(std::max<int64_t>(1, base::to_ms(tool.loop().refresh_now() - began)));
  uint64_t table_bytes = 0, bytes_max = model::number_option(map, "split_bytes");
  for (const auto& p : map.partitions) table_bytes += second[p.id].bytes;
  if (bytes_max != 0)
    bytes_max = route::split_size(table_bytes, map.replicas, o.partds.size(), bytes_max,
                                  model::number_option(map, model::kSplitBytesMaxOption));
  for (const auto& p : map.partitions) {
    if (!is_slot(p)) continue;
    const auto before = first[p.id], load = second[p.id];
    const auto writes = before.lsn != 0 && load.lsn > before.lsn ? (load.lsn - before.lsn) * 1000 / elapsed_ms : 0;
    const bool large = bytes_max != 0 && load.bytes > bytes_max;
    if (!large && (writes_max == 0 || writes <= writes_max)) continue;
    const auto tag = commonest_tag(tool, map.name, p, timeout);
    const std::string option = large ? "split_bytes" : "split_writes";
    auto text =
        "table " + map.name + ": hash slot " + std::to_string(model::hash_range(p.interval).begin / model::kSlotWidth);
    if (tag) text += ", with the tag {" + base::escape(*tag) + "},";
    text += large ? " has " + std::to_string(load.bytes) + " bytes" : " gets " + std::to_string(writes) + " writes/s";
    text += ", which exceeds " + option + ", and cannot be split";
    o.problems.push_back({large ? "large-tag" : "busy-tag", "", map.name, std::move(text),
                          "spread its keys over several tags, or raise the limit with zkctl table set " + map.name +
                              " " + option + " N"});
  }
}

}  // namespace

void find_large_tags(Tool& tool, Overview& o, base::Duration timeout) {
  for (const auto& t : o.tables)
    if (t.map) check_tags(tool, o, *t.map, timeout);
}

}  // namespace cantle::zkctl

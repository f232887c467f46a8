#include "lib/control/coord/dropped_table.h"

#include "lib/common/base/text.h"
#include "lib/common/coord/layout.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"
#include "lib/common/model/timeline.h"

namespace cantle::coord {
namespace {

constexpr size_t kReplicaTagDigits = 10;

}  // namespace

std::string replica_tag(const model::AssignmentId& assignment) {
  return to_string(assignment).substr(0, kReplicaTagDigits);
}

std::string dropped_table_text(const model::Metadata& final_map) {
  Lines lines;
  lines.add("keyspace", to_string(final_map.keyspace)).add("replication", to_string(final_map.replication));
  lines.add("replicas", final_map.replicas);
  if (const auto timeline = timeline_of(final_map); timeline.value != 0) lines.add("timeline", timeline.value);
  for (const auto& [name, value] : final_map.options) lines.add("option." + name, value);
  std::string tags;
  size_t count = 0;
  for (const auto& partition : final_map.partitions) {
    const char* separator = tags.empty() ? "" : " ";
    for (const auto& assignment : partition.assignments) {
      if (!model::answers_reads(assignment.state)) continue;
      tags.append(separator).append(replica_tag(assignment.id));
      separator = ",";
      ++count;
    }
  }
  if (count <= kDroppedReplicasMax) lines.add("assignments", tags);
  return dropped_text({final_map.name, final_map.txnseq}) + lines.text();
}

std::string pruned_drops_text(model::Timeline highest) { return Lines().add("timeline", highest.value).text(); }

model::Timeline dropped_timeline(std::string_view text) {
  return {Lines::parse(text).need_number("timeline").value_or(0)};
}

base::Result<DroppedTable> parse_dropped_table(std::string_view text) {
  TRY_ASSIGN(const auto dropped, parse_dropped(text));
  DroppedTable table{.name = dropped.table};
  const auto lines = Lines::parse(text);
  if (lines.find("keyspace") == nullptr) return table;
  auto& definition = table.definition.emplace();
  TRY_ASSIGN(definition.keyspace, model::parse_keyspace(lines.get("keyspace")));
  definition.replication = lines.get("replication") == "quorum" ? model::Replication::quorum : model::Replication::push;
  TRY_ASSIGN(const auto replicas, lines.need_number("replicas"));
  definition.replicas = static_cast<uint32_t>(replicas);
  model::set_timeline(definition, {lines.need_number("timeline").value_or(0)});
  for (const auto& rule : model::table_options())
    if (const auto* value = lines.find("option." + std::string(rule.name)))
      definition.options[std::string(rule.name)] = *value;
  const auto assignments = lines.get("assignments");
  for (const auto partition : base::split_nonempty(assignments, ' ')) {
    const auto tags = base::split_nonempty(partition, ',');
    table.partitions.emplace_back(tags.begin(), tags.end());
  }
  return table;
}

}  // namespace cantle::coord

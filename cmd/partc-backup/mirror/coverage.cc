#include "cmd/partc-backup/mirror/coverage.h"

#include <algorithm>

#include "cmd/partc-backup/backup/logic/omission.h"
#include "cmd/partc-backup/mirror/logic/table_rule.h"
#include "lib/common/base/bytes.h"

namespace cantle::mirror {

namespace why = backup::omission;

bool is_promotable(const backup::SegmentTable& entry) {
  return !entry.base_id.empty() && (entry.stopped.empty() || proto::mirror::is_loss(entry.stopped));
}

Coverage coverage_of(const backup::Segment& segment) {
  Coverage coverage{.not_mirrored = segment.omitted, .oldest_ms = segment.time_ms};
  for (const auto& entry : segment.tables) {
    if (!is_promotable(entry)) {
      coverage.not_mirrored.emplace(entry.name, entry.stopped.empty() ? why::kCopying : entry.stopped);
      continue;
    }
    coverage.promotable.insert(entry.name);
    coverage.not_mirrored.erase(entry.name);
    if (entry.stopped.empty()) continue;
    coverage.stopped[entry.name] = {entry.stopped, entry.stopped_ms};
    coverage.oldest_ms = std::min(coverage.oldest_ms, entry.stopped_ms);
  }
  return coverage;
}

std::string copy_id(const model::TableUuid& table, uint64_t timeline) {
  std::string id(table.view());
  if (timeline != 0) base::put_u64_be(id, timeline);
  return id;
}

std::string explain(const std::string& reason) {
  static const std::map<std::string, std::string> texts{
      {why::kRestoring, "its restore in the primary is incomplete"},
      {why::kCopying, "the standby has no complete copy"},
      {why::kFailed, "copying it failed"},
      {why::kPush, "it is a push table, which only partc backup and partc archive cover"},
      {why::kUnselected, "it is not in the mirror's list of tables"},
      {why::kStandby, "it is fenced in the primary"},
      {why::kDropped, "it was dropped in the primary; the standby's copy stays fenced"},
      {why::kOpened, "the standby's table was opened to clients"},
      {why::kForeign, "the standby has other records under this name"},
      {why::kTimeline, "the primary's table is on a new timeline, and may lack records that the standby has"},
      {why::kRecreated, "it was dropped and created again in the primary"},
      {why::kVanished, "the primary's coordination data no longer lists it"}};
  const auto found = texts.find(reason);
  return found == texts.end() ? reason : found->second;
}

base::Status needs_decision(const std::string& table, const std::string& reason, const Site& standby,
                            const std::string& directory) {
  const bool other = reason == why::kOpened || reason == why::kForeign;
  if (!other && reason != why::kTimeline && reason != why::kRecreated && reason != why::kVanished) return base::ok();
  auto text = "the mirror is stopped for table " + table + ": " + explain(reason) + "; to keep the standby's copy, ";
  text += other ? "back it up" : "back it up or run partc mirror failover " + directory + " --accept-loss";
  text += "; to discard it, ";
  if (reason != why::kVanished) text += "run partc mirror resync " + directory + " " + table + " --accept-loss, or ";
  return base::fail(other ? base::Code::exists : base::Code::conflict,
                    text + "drop it in cluster " + describe(standby));
}

}  // namespace cantle::mirror

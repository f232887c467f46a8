#include "lib/common/model/timeline.h"

#include <algorithm>

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/model/map/apply_parts.h"
#include "lib/common/model/map/operation.h"
#include "lib/common/model/map/table_config.h"
#include "lib/common/model/map/table_options.h"

namespace cantle::model {
namespace {

// The reserved change ID is this tag, a byte that is 1 if the table is closed, and the timeline.
constexpr std::string_view kReservedTag = "history";
// Leaves ranks for later timelines if a clock is far ahead.
constexpr uint64_t kClockRankMax = UINT32_MAX - (uint64_t{1} << 28);
// Puts the versions of a timeline above those of 2^38 LSNs of its predecessor (shifted_lsn.h).
constexpr uint64_t kRankStepMin = uint64_t{1} << 14;

bool has_reserved_entry(const Metadata& map) { return !map.changes.empty() && is_reserved(map.changes.front()); }

void store_reserved_entry(Metadata& map, Timeline timeline, bool closed) {
  if (timeline == timeline_of(map) && closed == starts_closed(map)) return;
  if (!has_reserved_entry(map) && map.changes.size() < kChangeIdsMax) map.changes.emplace(map.changes.begin());
  std::string bytes(kReservedTag);
  bytes += closed ? '\1' : '\0';
  base::put_u64_be(bytes, timeline.value);
  map.changes.front() = ChangeId::from_bytes(bytes).value();
}

// 0 if the text is not a timeline.
Timeline parse_timeline(std::string_view text) {
  const Timeline timeline{base::leading_integer<uint64_t>(text).value_or(0)};
  return to_string(timeline) == text && timeline_rank(first_epoch(timeline)) != 0 ? timeline : Timeline{};
}

}  // namespace

Timeline next_timeline(Timeline above, base::WallMs now, uint64_t random) {
  const uint64_t by_clock = std::clamp<uint64_t>(now / 1000, kTimelineRankMin, kClockRankMax);
  const uint64_t rank = std::max(by_clock, uint64_t{timeline_rank(first_epoch(above))} + kRankStepMin);
  // The upper half of the rank's epochs is left for elections.
  return {rank << kTimelineRankShift | random % (uint64_t{1} << (kTimelineRankShift - 1))};
}

Timeline timeline_of(const Metadata& map) {
  return {has_reserved_entry(map) ? base::get_u64_be(map.changes.front().view().data() + kReservedTag.size() + 1) : 0};
}

Timeline timeline_of(const TableConfig& config) {
  const auto line = config.others.find(kTimelineSetting);
  return line == config.others.end() ? Timeline{} : parse_timeline(line->second);
}

void set_timeline(Metadata& map, Timeline timeline) { store_reserved_entry(map, timeline, starts_closed(map)); }

bool starts_closed(const Metadata& map) {
  return has_reserved_entry(map) && map.changes.front().bytes[kReservedTag.size()] != 0;
}

ops::SetOption start_timeline(Timeline timeline) { return {kTimelineSetting, to_string(timeline)}; }

ops::SetOption set_closed(bool closed) { return {kClosedSetting, closed ? "yes" : "no"}; }

base::Status apply_system_setting(Metadata& map, const ops::SetOption& op) {
  const auto current = timeline_of(map);
  if (op == set_closed(true) || op == set_closed(false)) {
    store_reserved_entry(map, current, op == set_closed(true));
    return base::ok();
  }
  const auto next = parse_timeline(op.value.value_or(""));
  if (op.name != kTimelineSetting || next == Timeline{})
    return base::fail(base::Code::invalid, op.name + " is not a table option; recovery and restore commands set it");
  if (next != current && !is_after(first_epoch(next), current))
    return detail::conflict(kTimelineDetail,
                            "table " + map.name + " has meanwhile started timeline " + to_string(current) + "; retry");
  set_timeline(map, next);
  return base::ok();
}

uint32_t server_format(const Metadata& map) {
  auto format = std::max(map.format, has_reserved_entry(map) ? kTimelineFormat : kFormatMin);
  for (const auto& [name, value] : map.options)
    format = std::max(format, required_format(name, value, FormatScope::servers));
  return format;
}

bool is_reserved(const ChangeId& id) { return id.view().starts_with(kReservedTag); }

size_t change_ids_kept(const Metadata& map) { return kChangeIdsMax - (has_reserved_entry(map) ? 1 : 0); }

}  // namespace cantle::model

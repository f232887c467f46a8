// Timeline: one branch of a table's history. See cantle-recovery(7).
//
// A timeline is a 32-bit rank followed by 21 bits that start at a random value. The rank is the Unix time in seconds,
// but always well above its predecessor's. The number is also the lowest epoch in which a quorum partition accepts
// writes, so every block and version has the rank of its timeline. Timeline 0 has the small epochs of a new table.
//
// A map stores its timeline in a reserved first entry of Metadata::changes. Older clients ignore that list, whereas
// they reject a map with an unknown field or option.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::model {

struct Metadata;
struct TableConfig;
namespace ops {
struct SetOption;
}

using Timeline = Number<struct TimelineTag, uint64_t>;

constexpr uint32_t kTimelineFormat = 6;
constexpr unsigned kTimelineRankShift = 21;
constexpr uint64_t kTimelineRankMin = uint64_t{1} << 30;

constexpr uint32_t timeline_rank(Epoch epoch) {
  const uint64_t rank = epoch.value >> kTimelineRankShift;
  return rank >= kTimelineRankMin && rank <= UINT32_MAX ? static_cast<uint32_t>(rank) : 0;
}
constexpr Epoch first_epoch(Timeline timeline) { return {timeline.value}; }
constexpr bool is_before(Epoch epoch, Timeline t) { return timeline_rank(epoch) < timeline_rank(first_epoch(t)); }
constexpr bool is_after(Epoch epoch, Timeline t) { return timeline_rank(epoch) > timeline_rank(first_epoch(t)); }
constexpr bool is_on(Epoch epoch, Timeline t) { return !is_before(epoch, t) && !is_after(epoch, t); }

// Later than `above`, whatever the clock says.
Timeline next_timeline(Timeline above, base::WallMs now, uint64_t random);

Timeline timeline_of(const Metadata& map);
Timeline timeline_of(const TableConfig& config);
// For a table definition that was read from elsewhere. A committed map changes through start_timeline().
void set_timeline(Metadata& map, Timeline timeline);
// The table refuses ordinary writers, whatever fences its logs have (fence.h).
bool starts_closed(const Metadata& map);

// These names are accepted by SET_OPTION and CREATE_TABLE, but are not stored as options.
constexpr const char* kTimelineSetting = "system.timeline";
constexpr const char* kClosedSetting = "system.closed";
constexpr bool is_system_setting(std::string_view name) { return name == kTimelineSetting || name == kClosedSetting; }
// Fails with conflict unless the timeline is the table's current one or has a higher rank.
ops::SetOption start_timeline(Timeline timeline);
ops::SetOption set_closed(bool closed);
base::Status apply_system_setting(Metadata& map, const ops::SetOption& op);

// The cluster format that servers need for the map. Clients need only Metadata::format.
uint32_t server_format(const Metadata& map);
bool is_reserved(const ChangeId& id);
// How many of the latest transactions Metadata::changes can list.
size_t change_ids_kept(const Metadata& map);

// FEED_LOST because the position is not part of the table's history, as opposed to being too old.
constexpr std::string_view kTimelineDetail = "timeline";
inline base::Error timeline_change(
    std::string text = "the cursor is from another timeline: the table was rolled back, restored or promoted") {
  base::Error error(base::Code::feed_lost, std::move(text));
  error.detail = kTimelineDetail;
  return error;
}
inline bool is_timeline_change(const base::Error& error) {
  return error.code == base::Code::feed_lost && error.detail == kTimelineDetail;
}

}  // namespace cantle::model

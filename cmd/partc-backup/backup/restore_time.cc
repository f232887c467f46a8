#include "cmd/partc-backup/backup/restore_time.h"

#include <algorithm>

#include "cmd/partc-backup/backup/logic/changed_keys.h"
#include "cmd/partc-backup/backup/ranges/journal_replay.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "lib/client/marker.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/cluster/rebalancer.h"

namespace cantle::backup {
namespace {

constexpr base::Duration kArchivePoll = std::chrono::milliseconds(500);
// Nobody who types '5m ago' means an exact second. It may be earlier by a quarter, up to this limit.
constexpr uint64_t kRelativeSlackMaxMs = 60'000;

bool has_same_positions(const std::string& cursor, const proto::watch::Cursor& later) {
  const auto earlier = proto::watch::parse_cursor(cursor);
  return earlier && changed_keys(*earlier, later).empty();
}

// Equal records at both instants would not do, because a key may have been written and deleted in between.
bool had_no_writes(const SegmentTable& before, const SegmentTable* after) {
  if (after == nullptr || after->uuid != before.uuid || after->options != before.options) return false;
  if (after->continues) return after->bytes == 0;
  const auto later = proto::watch::parse_cursor(after->cursor);
  return later && has_same_positions(before.cursor, *later);
}

}  // namespace

Segment select_tables(Segment segment, const RestoreFlags& flags) {
  std::erase_if(segment.tables, [&](const SegmentTable& table) {
    return !flags.tables.empty() && std::ranges::count(flags.tables, table.name) == 0;
  });
  return segment;
}

base::Result<RestoreTime> RestoreTime::resolve(partc::Tool& tool, const RestoreFlags& flags) {
  RestoreTime time(tool, flags);
  const auto text = flags.at.value_or("");
  auto now_ms = base::SystemClock().wall_ms();
  TRY_ASSIGN(time.ms_, parse_time(text, now_ms));
  TRY_ASSIGN(time.timeout_, daemon::parse_duration(flags.timeout));
  if (!is_relative_time(text)) return time;
  // Instants carry the cluster's time, so a relative time must not count from this host's clock.
  if (!flags.check) {
    TRY(tool.require_coordination("restore"));
    TRY_ASSIGN(auto* client, tool.client());
    TRY_ASSIGN(const auto mark, client::Marker(*client).take({}, time.timeout_));
    now_ms = mark.time_ms;
    TRY_ASSIGN(time.ms_, parse_time(text, now_ms));
  }
  time.slack_ms_ = std::min((now_ms - time.ms_) / 4, kRelativeSlackMaxMs);
  time.now_ = time.ms_ == now_ms;
  return time;
}

base::Status RestoreTime::follow_archiver(Archive& archive) {
  if (!now_ || flags_->at_or_before) return base::ok();
  auto& loop = tool_->loop();
  const auto began = loop.refresh_now();
  for (bool first = true;; first = false) {
    const auto reader = archive.segment(archive.newest());
    if (!reader) return base::ok();  // choosing the instant reports this
    const auto& newest = reader->segment();
    if (newest.time_ms >= ms_ || (first && require_current(select_tables(newest, *flags_)))) {
      ms_ = newest.time_ms;
      return base::ok();
    }
    const auto waited = loop.refresh_now() - began;
    if (newest.interval_ms == 0 || is_outage(newest, ms_ + static_cast<uint64_t>(base::to_ms(waited))) ||
        waited >= timeout_)
      return base::ok();
    if (first) tool_->report(base::Code::unavailable, "waiting for the archiver's next instant");
    loop.run_for(kArchivePoll, [] { return false; });
    TRY_ASSIGN(archive, Archive::open(archive.folder()));
  }
}

base::Status RestoreTime::accept(const Candidate& candidate) const {
  const auto instant_ms = candidate.instant.time_ms;
  if (instant_ms == ms_ || flags_->at_or_before || is_unchanged(candidate)) return base::ok();
  if (ms_ - instant_ms <= slack_ms_) {
    tool_->report(base::Code::not_found, "using the instant " + instant_text(instant_ms) + ", which is " +
                                             std::to_string(ms_ - instant_ms) + " ms before " + instant_text(ms_));
    return base::ok();
  }
  const auto& next = candidate.next;
  const bool has_later = next && next->time_ms > ms_ &&
                         std::ranges::all_of(flags_->tables, [&](const auto& name) { return next->find(name); });
  return base::fail(base::Code::not_found,
                    flags_->directory + " does not have the state at " + instant_text(ms_) + "; " +
                        (has_later ? "the nearest instants are " : "the nearest instant is ") +
                        instant_text(instant_ms) + (has_later ? " and " + instant_text(next->time_ms) : "") +
                        "; pass an instant to --at, or use --at-or-before to accept the earlier state");
}

bool RestoreTime::is_unchanged(const Candidate& candidate) const {
  const auto& [instant, next] = candidate;
  if (!next) return require_current(instant).has_value();
  const auto unchanged = [&](const SegmentTable& table) {
    return had_no_writes(table, candidate.next->find(table.name));
  };
  return next->time_ms >= ms_ && next->previous_id == instant.id &&
         (!flags_->tables.empty() || next->tables.size() == instant.tables.size()) &&
         std::ranges::all_of(instant.tables, unchanged);
}

// Succeeds if the tables are in the connected cluster, and have had no write from the instant to the requested time.
base::Status RestoreTime::require_current(const Segment& instant) const {
  const auto changed = base::fail(base::Code::conflict, "the tables have changed");
  if (flags_->check || !tool_->require_coordination("restore") || tool_->cluster_uuid() != instant.cluster)
    return changed;
  TRY_ASSIGN(auto* client, tool_->client());
  tool_->loop().refresh_now();
  std::vector<client::MapPtr> maps;
  for (const auto& table : instant.tables) {
    TRY_ASSIGN(auto map, client::Rebalancer(tool_->coordination(), tool_->metadata()).map(table.name));
    if (map->table != table.uuid || map->replication != model::Replication::quorum || table.cursor.empty())
      return changed;
    maps.push_back(std::move(map));
  }
  TRY_ASSIGN(const auto mark, client::Marker(*client).take(client::mark_request(maps), timeout_));
  if (!now_ && mark.time_ms < ms_) return changed;
  const auto scratch = storage::open_local(storage::temporary_directory());
  for (size_t i = 0; i < maps.size(); i++) {
    const auto& cursor = instant.tables[i].cursor;
    if (has_same_positions(cursor, proto::marks::cursor_at(mark, maps[i]->table))) continue;
    // An election or a split also moves the positions.
    Feed feed(*client, maps[i], cursor, scratch->path(), [] {});
    feed.end_at(mark);
    TRY(wait_for_feed(tool_->loop(), *scratch, feed, timeout_, [&] { return feed.received_bytes() != 0; }));
    if (!feed.status() || !feed.complete() || !feed.take().changes.empty()) return changed;
  }
  return base::ok();
}

}  // namespace cantle::backup

#include "cmd/partc-backup/backup/restore_source.h"

#include <unistd.h>

#include <algorithm>

#include "cmd/partc-backup/archive/archive.h"
#include "cmd/partc-backup/archive/pin.h"
#include "cmd/partc-backup/backup/logic/changed_keys.h"
#include "cmd/partc-backup/backup/ranges/journal_replay.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/commands.h"
#include "lib/client/marker.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/route/group.h"

namespace cantle::backup {
namespace {

using Sources = std::vector<RestoreSource>;

// RestoreTime: the time that a restore asks for, and whether a stored instant can stand for it.
class RestoreTime {
 public:
  // `flags.at` is set. Keeps references to both arguments.
  static base::Result<RestoreTime> resolve(partc::Tool& tool, const RestoreFlags& flags);
  uint64_t ms() const { return ms_; }

  // For --at now: moves to an instant with all writes so far. Waits for one, and reopens the archive, if an archiver
  // seems to be running.
  base::Status follow_archiver(Archive& archive);

  // The newest instant at or before the time, and what is known of the time after it.
  struct Candidate {
    Segment instant;                // with the selected tables
    std::optional<Segment> next{};  // the instant that follows it, if there is one
  };
  // not_found: the tables may have changed between the instant and the time. The error names the nearest instants.
  base::Status accept(const Candidate& candidate) const;

 private:
  RestoreTime(partc::Tool& tool, const RestoreFlags& flags) : tool_(&tool), flags_(&flags) {}
  bool is_unchanged(const Candidate& candidate) const;
  base::Status require_current(const Segment& instant) const;

  partc::Tool* tool_;
  const RestoreFlags* flags_;
  base::Duration timeout_{};
  uint64_t ms_ = 0;
  uint64_t slack_ms_ = 0;  // how much earlier an instant may be
  bool now_ = false;
};
using Time = std::optional<RestoreTime>;

// Leaves the tables that --table selects.
Segment select_tables(Segment segment, const RestoreFlags& flags);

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

std::string oldest_text(const std::optional<Segment>& oldest) {
  return oldest ? "; the oldest instant is " + instant_text(oldest->time_ms) : "";
}

// Describes a backup in the way of a segment of partc backup --all.
Segment as_segment(const Manifest& manifest) {
  const auto& table = manifest.table;
  return {.id = manifest.number,
          .previous_id = manifest.number - 1,
          .time_ms = manifest.instant_ms,
          .tables = {{.name = table.name, .uuid = table.table, .options = table.options, .cursor = manifest.positions}},
          .cluster = manifest.cluster};
}

// Fails if a backup that is newer than `chosen` and older than `end` has lost its manifest.
base::Status require_none_lost(const Directory& directory, uint64_t chosen, uint64_t end) {
  const auto lost = directory.lost_backups();
  const auto first = lost.upper_bound(chosen);
  if (first == lost.end() || *first >= end) return base::ok();
  return base::fail(base::Code::corrupt, directory.manifest(*first).error().text +
                                             "; nothing was restored; use another copy, or pass --backup " +
                                             std::to_string(chosen) + " to restore an older state");
}

base::Result<Manifest> choose_backup(partc::Tool& tool, const Directory& directory, const RestoreFlags& flags,
                                     const Time& time) {
  if (flags.number != 0) return directory.manifest(flags.number);
  if (!time) {
    TRY(require_none_lost(directory, directory.newest(), UINT64_MAX));
    if (directory.highest_number() > directory.newest())
      tool.report(base::Code::not_found, "warning: backup " + std::to_string(directory.highest_number()) +
                                             " is unfinished; restoring backup " + std::to_string(directory.newest()));
    return directory.manifest(directory.newest()).transform_error([](base::Error error) {
      if (is_damage(error)) error.text += "; to restore an older state, pass --backup";
      return error;
    });
  }
  std::optional<Segment> next;
  for (auto number = directory.backups().rbegin(); number != directory.backups().rend(); ++number) {
    TRY_ASSIGN(auto manifest, directory.manifest(*number));
    if (manifest.instant_ms == 0) continue;
    if (manifest.instant_ms <= time->ms()) {
      if (manifest.instant_ms != time->ms()) TRY(require_none_lost(directory, *number, next ? next->id : UINT64_MAX));
      TRY(time->accept({as_segment(manifest), next}));
      return manifest;
    }
    next = as_segment(manifest);
  }
  return base::fail(base::Code::not_found, "no backup in " + flags.directory + " has an instant at or before " +
                                               instant_text(time->ms()) + oldest_text(next) +
                                               "; list them with partc backup --verify, and pass --backup");
}

base::Result<RestoreSource> open_backup(partc::Tool& tool, Directory directory, Manifest manifest,
                                        const std::string& prefix) {
  if (const auto chain = directory.open_chain(manifest); !chain)
    return base::fail(chain.error().code,
                      chain.error().text + "; nothing was restored; use another copy or an earlier --backup or --at");
  if (manifest.standby) tool.report(base::Code::read_only, standby_warning(manifest.table.name));
  if (needs_segments(manifest))
    tool.report(base::Code::invalid, "warning: " + directory.path() +
                                         " is not consistent by itself; restore from the archive that contains it");
  const auto instant_ms = manifest.instant_ms;
  return RestoreSource{std::move(directory), std::move(manifest), {}, instant_ms, prefix};
}

// Finds and opens the instant of an archive that the flags select.
class InstantChooser {
 public:
  InstantChooser(partc::Tool& tool, const Archive& archive, const RestoreFlags& flags, const Time& time)
      : tool_(tool), archive_(archive), flags_(flags), time_(time) {
    if (time) at_ms_ = time->ms();
  }

  base::Result<Sources> open(const std::string& prefix) {
    if (flags_.number != 0)
      return base::fail(base::Code::usage, "--backup is for the directory of one table; use --at with an archive");
    TRY_ASSIGN(const auto segment, choose_segment());
    TRY_ASSIGN(auto saved, open_final(segment, prefix));
    if (!saved.empty()) return saved;
    if (!segment)
      return base::fail(base::Code::not_found,
                        archive_.path() + " has no instant" + (at_ms_ ? " at or before " + instant_text(*at_ms_) : "") +
                            (flags_.tables.empty() ? oldest_text(later_) : " with these tables") +
                            "; list the restorable times with partc archive --list");
    auto selected = select_tables(*segment, flags_);
    if (time_) TRY(time_->accept({selected, later_}));
    if (flags_.tables.empty()) warn_of_other_tables(*segment);
    auto& tables = selected.tables;
    if (tables.size() > 1 && !flags_.table.empty())
      return base::fail(base::Code::usage, "--as needs one table, and the archive has " +
                                               std::to_string(tables.size()) + "; choose one with --table");
    // The primary of a group gives the others their layout.
    std::sort(tables.begin(), tables.end(), [](const auto& a, const auto& b) {
      return route::group_member(a.name, a.options) < route::group_member(b.name, b.options);
    });
    const auto held = pin(*segment);
    auto sources = load_tables(archive_, *segment, tables, prefix);
    if (!sources) return base::fail(sources.error().code, sources.error().text + "; nothing was restored");
    for (auto& source : *sources) {
      source.pin = held;
      source.instant_ms = instant_of(*segment);
      warn_of_limits(*segment, source.manifest);
    }
    return sources;
  }

 private:
  void warn(const std::string& text) const { tool_.report(base::Code::not_found, "warning: " + text); }

  bool matches(const Segment& segment) const {
    return segment.time_ms <= at_ms_.value_or(UINT64_MAX) && !segment.tables.empty() &&
           std::ranges::all_of(flags_.tables, [&](const auto& name) { return segment.find(name) != nullptr; });
  }

  // The last segment at or before the time that has all requested tables.
  base::Result<std::optional<Segment>> choose_segment() {
    std::optional<base::Error> unreadable;  // a segment that may be the right one
    for (auto number = archive_.newest(); number != 0; number = archive_.before(number)) {
      if (number != archive_.newest() && !archive_.numbers().contains(number + 1))
        unreadable = as_damage(archive_.segment(number + 1).error());
      const auto reader = archive_.segment(number);
      if (!reader && !is_damage(reader.error()) && archive_.folder()->remote()) return base::fail(reader.error());
      if (!reader) unreadable = reader.error();
      if (!reader) continue;
      const auto& segment = reader->segment();
      if (segment.time_ms > at_ms_.value_or(UINT64_MAX)) unreadable.reset();
      if (number == archive_.newest() && segment.time_ms < at_ms_.value_or(UINT64_MAX)) {
        const auto newest =
            archive_.require_newest((matches(segment) ? select_tables(segment, flags_) : segment).tables);
        if (!newest && !is_damage(newest.error())) return base::fail(newest.error());
        if (!newest) unreadable = newest.error();
      }
      if (!matches(segment)) {
        number = later_.emplace(first_mismatch(segment)).number;
        continue;
      }
      if (unreadable && segment.time_ms != at_ms_)
        return base::fail(unreadable->code, unreadable->text +
                                                "; nothing was restored; the instant before it is --at " +
                                                instant_text(segment.time_ms));
      return segment;
    }
    if (unreadable) return base::fail(*unreadable);
    return std::nullopt;
  }

  // While nothing changes, every time is an instant. The requested one may be that of an interrupted restore, whose
  // segment the archiver has replaced since.
  uint64_t instant_of(const Segment& segment) const {
    const auto unchanged = [](const SegmentTable& before, const SegmentTable& after) {
      return after.continues && after.bytes == 0 && after.base_id == before.base_id && after.options == before.options;
    };
    const bool idle = later_ && later_->previous_id == segment.id && later_->omitted == segment.omitted &&
                      std::ranges::equal(segment.tables, later_->tables, unchanged);
    return idle ? at_ms_.value_or(segment.time_ms) : segment.time_ms;
  }

  // Bisects the segment's run, starting with its beginning. The caller meets an unreadable segment again if it matters.
  Segment first_mismatch(Segment segment) const {
    for (auto low = archive_.run_start(segment), probe = low; low < segment.number; probe = (low + segment.number) / 2)
      if (const auto reader = archive_.segment(probe); reader && !matches(reader->segment()))
        segment = reader->segment();
      else
        low = probe + 1;
    return segment;
  }

  // The final backups of the requested tables, if they stand in for a pruned instant.
  base::Result<Sources> open_final(const std::optional<Segment>& segment, const std::string& prefix) {
    const std::set<std::string> wanted(flags_.tables.begin(), flags_.tables.end());
    if (wanted.size() > 1 && !flags_.table.empty()) return Sources{};
    std::map<uint64_t, std::vector<FinalBackup>, std::greater<>> by_segment;
    for (const auto& saved : archive_.final_backups())
      if (wanted.contains(saved.table) && (!segment || segment->number <= saved.segment))
        by_segment[saved.segment].push_back(saved);
    for (const auto& [number, backups] : by_segment) {
      Sources sources;
      for (const auto& saved : backups) {
        auto found = archive_.open_final(saved);
        if (!found && found.error().code == base::Code::not_found) break;
        TRY(found);
        const auto instant_ms = found->manifest.instant_ms;
        if (at_ms_ && at_ms_ != instant_ms && (!segment || segment->number != number)) break;
        if (time_) TRY(time_->accept({as_segment(found->manifest), later_}));
        if (at_ms_ != instant_ms) warn("table " + saved.table + " was last archived at " + instant_text(instant_ms));
        TRY_ASSIGN(auto source, open_backup(tool_, std::move(found->directory), std::move(found->manifest), prefix));
        sources.push_back(std::move(source));
      }
      if (sources.size() == wanted.size()) return sources;
    }
    return Sources{};
  }

  // A restore must also work from read-only or full storage. It opens its files before it changes anything.
  Pin pin(const Segment& segment) const {
    const auto& folder = archive_.folder();
    if (flags_.check || (!folder->remote() && ::access(folder->path().c_str(), W_OK) != 0)) return nullptr;
    const auto notify = [tool = &tool_](const base::Error& error) {
      tool->report(error.code, "warning: " + error.text);
    };
    return pin_instant(folder, segment.time_ms, notify);
  }

  void warn_of_other_tables(const Segment& segment) const {
    for (const auto& [name, reason] : segment.omitted) warn(omission_text(name, reason, segment.time_ms));
    std::set<std::string> others;
    for (const auto& saved : archive_.final_backups()) others.insert(saved.table);
    for (const auto& name : archive_.other_names()) {
      if (!model::validate_table_name(name) || segment.find(name) != nullptr) continue;
      const auto directory = Directory::open(archive_.folder()->folder(name));
      if (directory) others.insert(name);
      if (!directory && !is_damage(directory.error())) warn(directory.error().text);
    }
    for (const auto& name : others)
      if (segment.find(name) == nullptr && !segment.omitted.contains(name))
        warn("table " + name + " did not exist or was not yet copied at " + instant_text(segment.time_ms) +
             "; restore it with --table");
  }

  void warn_of_limits(const Segment& segment, const Manifest& manifest) const {
    const auto& name = manifest.table.name;
    if (manifest.standby) tool_.report(base::Code::read_only, standby_warning(name));
    // JSON output has the field `consistent` instead.
    if (manifest.table.replication == model::Replication::push && tool_.flags().format != daemon::Format::json)
      warn("table " + name + " is a push table, so its partitions are not at one instant");
    if (at_ms_ ? segment.time_ms == at_ms_ || !flags_.at_or_before : !later_) return;
    const auto* next = later_ ? later_->find(name) : nullptr;
    if (!later_ || next == nullptr || !next->continues)
      warn("the archive has no changes of table " + name + " right after " + instant_text(segment.time_ms));
    else if (next->bytes != 0 && at_ms_ && (is_outage(segment, later_->time_ms) || is_overdue(segment, *at_ms_)))
      warn("the archive has an outage from " + instant_text(segment.time_ms) + " to " + instant_text(later_->time_ms) +
           ", in which table " + name + " changed; using the state at its start");
  }

  partc::Tool& tool_;
  const Archive& archive_;
  const RestoreFlags& flags_;
  const Time& time_;
  std::optional<uint64_t> at_ms_;
  std::optional<Segment> later_;  // the readable segment after the chosen one
};

}  // namespace

bool needs_segments(const Manifest& manifest) {
  return manifest.in_archive && manifest.instant_ms == 0 && manifest.table.replication == model::Replication::quorum;
}

base::Result<Sources> open_sources(partc::Tool& tool, const RestoreFlags& flags) {
  TRY_ASSIGN(const auto folder, open_storage(tool, flags.directory, flags.timeout));
  Time time;
  if (flags.at) {
    TRY_ASSIGN(time, RestoreTime::resolve(tool, flags));
  }
  const auto prefix = flags.prefix.value_or("");
  if (flags.prefix && prefix.empty())
    return base::fail(base::Code::usage, "--prefix is empty; omit it to restore all records");
  TRY_ASSIGN(auto archive, Archive::find(folder));
  if (archive && time) TRY(time->follow_archiver(*archive));
  if (archive) return InstantChooser(tool, *archive, flags, time).open(prefix);
  TRY_ASSIGN(auto directory, Directory::open(folder));
  TRY_ASSIGN(auto manifest, choose_backup(tool, directory, flags, time));
  for (const auto& table : flags.tables)
    if (table != manifest.table.name)
      return base::fail(base::Code::not_found,
                        flags.directory + " holds table " + manifest.table.name + ", not " + base::excerpt(table));
  TRY_ASSIGN(auto source, open_backup(tool, std::move(directory), std::move(manifest), prefix));
  return Sources{std::move(source)};
}

}  // namespace cantle::backup

#include "cmd/partc-backup/archive/prune.h"

#include <algorithm>

#include "cmd/partc-backup/archive/logic/retention.h"
#include "cmd/partc-backup/archive/pin.h"
#include "cmd/partc-backup/archive/table_state.h"
#include "cmd/partc-backup/backup/ranges/range_writer.h"
#include "lib/common/base/random.h"
#include "lib/common/model/map/table_config.h"
#include "lib/control/partc/command_line.h"

namespace cantle::backup {
namespace {

// Marks a dropped table while it is pruned, because no segment may be left to name it after an interruption.
constexpr std::string_view kPruningPrefix = ".pruning-";

base::Result<Retention::Plan> plan_pruning(const Archive& archive, uint64_t keep_ms) {
  Retention retention(keep_ms);
  const auto add = [&](uint64_t number, const base::Result<SegmentReader>& reader) -> base::Status {
    if (!reader) return is_damage(reader.error()) ? base::ok() : base::fail(reader.error());
    std::vector<Retention::Table> tables;
    for (const auto& table : reader->segment().tables)
      tables.push_back({table.name, to_string(table.uuid) + std::to_string(table.timeline), table.backup, table.since});
    retention.add(number, reader->segment().time_ms, tables);
    return base::ok();
  };
  TRY(archive.for_each_run_end(add));
  return retention.plan(archive.oldest());
}

// Stores `state` as the ranges of the full backup `manifest`.
base::Status write_ranges(storage::Storage& folder, Manifest& manifest, const TableState& state) {
  if (!manifest.has_ranges()) manifest.range_mib = kRangeMibDefault;
  manifest.ranges = {Range{}};
  manifest.depth = 1;
  manifest.puts = manifest.deletes = 0;
  manifest.positions.clear();
  manifest.verified = false;
  RangeWriter writer(folder, manifest, uint64_t{manifest.range_mib} << 20);
  const auto add = [&](const Record& record) -> base::Status {
    TRY(writer.apply(record));
    return folder.tick();
  };
  TRY(state.for_each(add));
  TRY(writer.finish());
  count_ranges(manifest);
  return base::ok();
}

// Damage in the result is always that of `state`.
base::Status save_final(const StoragePtr& folder, const TableState& state) {
  const auto ignore = [](const Record&) { return base::ok(); };
  const auto not_saved = [](const base::Error& error) {
    return is_damage(error) ? base::Error(base::Code::io_error, error.text) : error;
  };
  TRY_ASSIGN(auto directory, Directory::open_for_writing(folder).transform_error(not_saved));
  base::SystemRandom random;
  auto manifest = state.manifest;
  manifest.number = directory.newest() + 1;
  manifest.base = 0;
  manifest.id = model::Id128<Manifest>::draw(random).view();
  manifest.instant_ms = state.instant_ms;
  manifest.consistent = manifest.consistent && state.marked;
  TRY(directory.mark_unfinished(manifest.number).transform_error(not_saved));
  auto written = write_ranges(*folder, manifest, state);
  if (written) written = directory.verify(manifest, ignore).transform_error(not_saved);
  if (!written) (void)directory.remove_unused_files(manifest.number, {});
  return written ? directory.commit(manifest) : written;
}

class Pruner {
 public:
  Pruner(Archive& archive, const PruneOptions& options)
      : archive_(archive), root_(*archive.folder()), options_(options) {}

  base::Status run() {
    TRY_ASSIGN(const auto names, root_.list());
    TRY_ASSIGN(const auto pinned_ms, earliest_pin(root_, names));
    keep_ms_ = std::min(options_.keep_ms, pinned_ms);
    TRY_ASSIGN(plan_, plan_pruning(archive_, keep_ms_));
    TRY(finish_interrupted(names));
    for (const auto& name : names) TRY(remove_abandoned(name));
    if (plan_.first_segment == 0) return base::ok();
    for (const auto& [table, first] : plan_.first_backup) {
      TRY_ASSIGN(const auto directory, Directory::open_for_writing(root_.folder(table)));
      TRY_ASSIGN(const auto unused, directory.unused_below(first));
      if (!unused.empty()) shrinking_.push_back(table);
    }
    TRY(options_.verify(shrinking_));
    for (const auto& ended : plan_.ended) TRY(keep_last_good_state(ended));
    TRY(remove_unused());
    if (unsaved_.empty()) return base::ok();
    // There may be space now.
    for (const auto& [table, state] : unsaved_) TRY(keep_state({table, state.segment}, false));
    unsaved_.clear();
    return remove_unused();
  }

 private:
  base::Status finish_interrupted(const storage::Names& names) {
    for (const auto& name : names) {
      if (!name.starts_with(kPruningPrefix)) continue;
      const auto table = name.substr(kPruningPrefix.size());
      if (!model::validate_table_name(table)) continue;
      if (!plan_.first_backup.contains(table)) TRY(remove_backups(table, UINT64_MAX));
      TRY(root_.remove({name}));
    }
    return base::ok();
  }

  // Only a later backup of the same table removes the files of an unfinished one, so a dropped table's would stay.
  base::Status remove_abandoned(const std::string& table) {
    const auto& last = archive_.last();
    if (!model::validate_table_name(table) || !last || last->find(table) != nullptr || last->omitted.contains(table))
      return base::ok();
    const auto folder = root_.folder(table);
    const auto names = folder->list();  // fails for a plain file
    if (!names) return base::ok();
    Directory directory(folder, *names);
    const auto number = directory.next_range_number();
    if (number != directory.highest_number()) return base::ok();
    // A recent one may belong to a table that is newer than the last segment.
    TRY_ASSIGN(const auto saved, directory.progress());
    if (saved ? !saved->in_archive || saved->started_ms > keep_ms_ : !plan_.first_backup.contains(table))
      return base::ok();
    TRY(folder->remove_partial(*names));
    return directory.remove_unused_files(number, {});
  }

  // Tries the last instant of each base, and then its first, which needs the fewest segments.
  base::Status keep_last_good_state(const Retention::Ended& ended) {
    for (const auto& state : ended.states)
      for (const auto segment : std::set<uint64_t, std::greater<>>{state.segment, state.since}) {
        auto kept = keep_state({ended.table, segment}, true);
        // Without space even to check a state, all of them stay.
        if (!kept && kept.error().code == base::Code::no_space) {
          unsaved_.emplace_back(ended.table, Retention::State{segment, 0, ended.states.back().since});
          return base::ok();
        }
        if (kept || !is_damage(kept.error())) return kept;
        options_.notify("warning: an old state of table " + ended.table + " cannot be kept: " + kept.error().text);
      }
    return base::ok();
  }

  // Succeeds if this state is intact and will survive remove_unused().
  base::Status keep_state(const FinalBackup& wanted, bool may_defer) {
    const auto tick = [&](const Record&) { return root_.tick(); };
    auto saved = archive_.open_final(wanted).and_then(
        [&](const Archive::Base& found) { return found.directory.verify(found.manifest, tick); });
    if (saved || !is_damage(saved.error())) return saved;
    TRY_ASSIGN(const auto reader, archive_.segment(wanted.segment));
    const auto* table = reader.segment().find(wanted.table);
    if (table == nullptr)
      return base::fail(base::Code::io_error, archive_.segment_path(wanted.segment) + " has changed");
    TRY_ASSIGN(const auto states, load_tables(archive_, reader.segment(), {*table}, ""));
    TRY(states.front().for_each(tick));
    if (table->since >= plan_.first_segment) return base::ok();
    const auto folder = root_.folder(wanted.folder_name());
    saved = save_final(folder, states.front());
    if (!saved && saved.error().code == base::Code::no_space && may_defer) {
      unsaved_.emplace_back(wanted.table, Retention::State{wanted.segment, table->backup, table->since});
      return base::ok();
    }
    if (!saved) return base::fail(std::move(saved).error().wrap("cannot save the last state of table " + wanted.table));
    options_.notify("kept the last state of table " + wanted.table +
                    " before it was dropped, replaced or rolled back in " + folder->path() +
                    "; delete that directory when it is no longer needed");
    return base::ok();
  }

  base::Status remove_unused() {
    // A restore may have started meanwhile.
    TRY_ASSIGN(const auto names, root_.list());
    TRY_ASSIGN(const auto pinned_ms, earliest_pin(root_, names));
    if (pinned_ms < keep_ms_) return base::ok();

    std::vector segments(archive_.numbers().begin(), archive_.numbers().lower_bound(plan_.first_segment));
    auto first_backup = plan_.first_backup;
    for (const auto& kept : unsaved_) {
      std::erase_if(segments, [&](uint64_t n) { return n >= kept.second.since && n <= kept.second.segment; });
      first_backup[kept.first] = std::min(first_backup[kept.first], kept.second.backup);
    }
    storage::Names markers;
    for (const auto& table : shrinking_) {
      if (archive_.last() && archive_.last()->find(table) != nullptr) continue;
      if (std::ranges::any_of(unsaved_, [&](const auto& kept) { return kept.first == table; })) continue;
      auto marked = root_.put_bytes(markers.emplace_back(kPruningPrefix).append(table), "");
      if (!marked && marked.error().code != base::Code::no_space) return marked;
      if (!marked) TRY(remove_backups(table, first_backup[table]));
    }
    // Segments go first, so that no instant is left without its base if this is interrupted.
    TRY(archive_.remove_segments(segments));
    for (const auto& table : shrinking_) TRY(remove_backups(table, first_backup[table]));
    return root_.remove(markers);
  }

  base::Status remove_backups(const std::string& table, uint64_t below) {
    TRY_ASSIGN(auto directory, Directory::open_for_writing(root_.folder(table)));
    TRY_ASSIGN(const auto unused, directory.unused_below(below));
    return directory.remove(unused);
  }

  Archive& archive_;
  storage::Storage& root_;
  const PruneOptions& options_;
  uint64_t keep_ms_ = 0;
  Retention::Plan plan_;
  std::vector<std::string> shrinking_;                             // the tables that lose backups
  std::vector<std::pair<std::string, Retention::State>> unsaved_;  // final states for which there was no space
};

}  // namespace

base::Status prune(Archive& archive, const PruneOptions& options) {
  return Pruner(archive, options).run().transform_error([](base::Error e) {
    return std::move(e).wrap("cannot prune");
  });
}

}  // namespace cantle::backup

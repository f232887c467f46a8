#include "cmd/partc/archive/prune.h"

#include <algorithm>

#include "cmd/partc/archive/logic/retention.h"
#include "cmd/partc/archive/pin.h"
#include "cmd/partc/archive/table_state.h"
#include "lib/base/random.h"

namespace cantle::backup {
namespace {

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

// Damage in the result is always that of `state`.
base::Status save_final(const StoragePtr& folder, const TableState& state) {
  const auto ignore = [](const Record&) { return base::ok(); };
  const auto not_saved = [](const base::Error& error) { return base::Error(base::Code::io_error, error.text); };
  TRY_ASSIGN(auto directory, Directory::open_for_writing(folder).map_error(not_saved));
  base::SystemRandom random;
  auto manifest = state.manifest;
  manifest.number = directory.newest() + 1;
  manifest.base = 0;
  manifest.id = model::Id128<Manifest>::draw(random).view();
  manifest.instant_ms = state.instant_ms;
  manifest.consistent = manifest.consistent && state.marked;
  const auto copy = [&](ChainWriter& writer) {
    return state.for_each([&](const Record& record) -> base::Status {
      TRY(writer.add(record));
      return folder->tick();
    });
  };
  TRY_ASSIGN(const auto upload, directory.write_data(manifest, {}, copy));
  TRY(upload->commit(manifest.data.bytes));
  TRY(directory.verify(manifest, ignore).map_error(not_saved));
  return directory.commit(manifest);
}

// Succeeds if this state is intact and will survive the pruning.
base::Status keep_state(const Archive& archive, const FinalBackup& wanted, uint64_t first_segment,
                        const PruneOptions& options) {
  auto saved = archive.open_final(wanted).and_then([](const Archive::Base& found) {
    return found.directory.verify(found.manifest, [](const Record&) { return base::ok(); });
  });
  if (saved || !is_damage(saved.error())) return saved;
  TRY_ASSIGN(const auto reader, archive.segment(wanted.segment));
  const auto* table = reader.segment().find(wanted.table);
  if (table == nullptr) return base::fail(base::Code::io_error, archive.segment_path(wanted.segment) + " has changed");
  TRY_ASSIGN(const auto states, load_tables(archive, reader.segment(), {*table}, ""));
  if (table->since >= first_segment)
    return states.front().for_each([&](const Record&) { return archive.folder()->tick(); });
  const auto folder = archive.folder()->folder(wanted.folder_name());
  TRY(save_final(folder, states.front()));
  options.notify("kept the last state of table " + wanted.table +
                 " before it was dropped, replaced or rolled back in " + folder->path() +
                 "; delete that directory when it is no longer needed");
  return base::ok();
}

// Tries the last instant of each base, and then its first, which needs the fewest segments.
base::Status keep_last_good_state(const Archive& archive, const Retention::Ended& ended, uint64_t first_segment,
                                  const PruneOptions& options) {
  for (const auto& state : ended.states)
    for (const auto segment : std::set<uint64_t, std::greater<>>{state.segment, state.since}) {
      auto kept = keep_state(archive, {ended.table, segment}, first_segment, options);
      if (kept || !is_damage(kept.error())) return kept;
      options.notify("warning: an old state of table " + ended.table + " cannot be kept: " + kept.error().text);
    }
  return base::ok();
}

base::Status prune_archive(Archive& archive, const PruneOptions& options) {
  const auto& root = archive.folder();
  TRY_ASSIGN(const auto pinned_ms, earliest_pin(*root));
  const auto keep_ms = std::min(options.keep_ms, pinned_ms);
  TRY_ASSIGN(const auto plan, plan_pruning(archive, keep_ms));
  if (plan.first_segment == 0) return base::ok();

  std::vector<std::string> tables;
  std::vector<std::pair<Directory, std::vector<uint64_t>>> unused;
  for (const auto& [table, first] : plan.first_backup) {
    TRY_ASSIGN(auto directory, Directory::open_for_writing(root->folder(table)));
    TRY_ASSIGN(auto numbers, directory.unused_below(first));
    if (numbers.empty()) continue;
    tables.push_back(table);
    unused.emplace_back(std::move(directory), std::move(numbers));
  }
  TRY(options.verify(tables));
  for (const auto& ended : plan.ended) TRY(keep_last_good_state(archive, ended, plan.first_segment, options));
  // A restore may have started meanwhile.
  TRY_ASSIGN(const auto pinned_now_ms, earliest_pin(*root));
  if (pinned_now_ms < keep_ms) return base::ok();
  // Segments go first, so that no instant is left without its base if this is interrupted.
  TRY(archive.remove_segments_below(plan.first_segment));
  for (auto& [directory, numbers] : unused) TRY(directory.remove(numbers));
  return base::ok();
}

}  // namespace

base::Status prune(Archive& archive, const PruneOptions& options) {
  return prune_archive(archive, options).map_error([](base::Error e) { return std::move(e).wrap("cannot prune"); });
}

}  // namespace cantle::backup

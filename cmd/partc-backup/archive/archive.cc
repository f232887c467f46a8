#include "cmd/partc-backup/archive/archive.h"

#include <algorithm>
#include <utility>

#include "cmd/partc-backup/backup/time_text.h"
#include "lib/common/base/printable.h"

namespace cantle::backup {
namespace {

constexpr std::string_view kFinalInfix = ".final-";
constexpr size_t kRemoveBatch = 1000;

bool has_changes(const Cut& cut) { return !std::ranges::all_of(cut.changes, &ChangeSet::empty); }

// True if neither segment has changes or a new base.
bool is_idle(const Segment& last, const Cut& cut) {
  const auto unchanged = [](SegmentTable before, const SegmentTable& now) {
    before.cursor = now.cursor;
    return before.continues && before == now;
  };
  return !has_changes(cut) && std::ranges::equal(last.tables, cut.segment.tables, unchanged);
}

bool continues_run(const Segment& last, const Cut& cut) {
  const auto same = [](const SegmentTable& a, const SegmentTable& b) {
    return b.continues && a.base_id == b.base_id && a.since == b.since && a.standby == b.standby &&
           a.options == b.options;
  };
  const auto& next = cut.segment;
  return last.run_start != 0 && next.time_ms > last.time_ms && next.omitted == last.omitted &&
         !(has_changes(cut) && is_outage(last, next.time_ms)) && std::ranges::equal(last.tables, next.tables, same);
}

bool is_late(const Segment& previous, uint64_t time_ms, uint64_t grace_ms) {
  constexpr uint64_t kDefaultIntervalMs = 10000;
  return time_ms >
         previous.time_ms + (2 * (previous.interval_ms != 0 ? previous.interval_ms : kDefaultIntervalMs)) + grace_ms;
}

}  // namespace

uint64_t time_after(uint64_t previous_ms, uint64_t mark_ms) {
  constexpr uint64_t kClockMarginMs = 60000;
  const auto now_ms = std::max(mark_ms, base::SystemClock().wall_ms());
  return previous_ms > now_ms + kClockMarginMs ? mark_ms : std::max(mark_ms, previous_ms + 1);
}

uint64_t keep_since(uint64_t newest_ms, base::Duration keep) {
  const auto now_ms = std::min(newest_ms, base::SystemClock().wall_ms());
  return now_ms - std::min(now_ms, static_cast<uint64_t>(base::to_ms(keep)));
}

bool is_overdue(const Segment& previous, uint64_t time_ms) { return is_late(previous, time_ms, 1000); }
bool is_outage(const Segment& previous, uint64_t time_ms) { return is_late(previous, time_ms, 5000); }

std::string standby_warning(const std::string& table) {
  return "warning: table " + table +
         " is fenced and was not at an instant of a primary, so it can hold part of a transaction; back up the "
         "primary, or start the mirror";
}

std::string omission_text(const std::string& table, const std::string& reason, uint64_t time_ms) {
  return base::printable("table " + table + " is not in the instant " + instant_text(time_ms) + " (" + reason + ")");
}

std::string FinalBackup::folder_name() const { return table + std::string(kFinalInfix) + numbered_name(segment, ""); }

Archive::Archive(StoragePtr root, storage::Names names)
    : folder_(std::move(root)), numbers_(numbers_in(names, kSegmentSuffix)) {
  for (auto& name : names)
    if (!name.ends_with(kSegmentSuffix)) other_names_.push_back(std::move(name));
  std::ranges::sort(other_names_);
}

base::Result<std::optional<Archive>> Archive::find(const StoragePtr& root) {
  TRY_ASSIGN(auto names, root->list());
  Archive archive(root, std::move(names));
  if (archive.numbers_.empty()) return std::nullopt;
  return archive;
}

base::Result<Archive> Archive::open(const StoragePtr& root) {
  TRY_ASSIGN(auto archive, find(root));
  if (!archive)
    return base::fail(base::Code::not_found,
                      "no archive in " + root->path() + ": it has no segment" + wrong_password_hint(*root));
  return std::move(*archive);
}

base::Result<Archive> Archive::open_for_writing(const StoragePtr& root, const model::ClusterUuid& cluster) {
  TRY_ASSIGN(auto lock, root->lock());
  TRY_ASSIGN(auto names, root->list());
  Archive archive(root, std::move(names));
  archive.lock_ = std::move(lock);
  archive.cluster_ = cluster;
  if (!numbers_in(archive.other_names_, ".manifest").empty())
    return base::fail(base::Code::conflict, root->path() + " holds backups of a single table; use another directory");
  for (auto number = archive.newest(); number != 0; number = archive.before(number)) {
    const auto found = archive.segment(number).transform([](const SegmentReader& reader) { return reader.segment(); });
    if (number == archive.newest()) archive.last_ = found;
    if (!found && is_damage(found.error())) continue;
    TRY(found);
    TRY(require_cluster(root->path(), found->cluster, cluster));
    archive.newest_time_ms_ = found->time_ms;
    break;
  }
  TRY(root->remove_partial(archive.other_names_));
  return archive;
}

uint64_t Archive::before(uint64_t number) const {
  const auto next = numbers_.lower_bound(number);
  return next == numbers_.begin() ? 0 : *std::prev(next);
}

uint64_t Archive::run_start(const Segment& member) const {
  auto first = member.number;
  while (member.run_start != 0 && first > member.run_start && numbers_.contains(first - 1)) first--;
  return first;
}

std::vector<FinalBackup> Archive::final_backups() const {
  std::vector<FinalBackup> found;
  for (const auto& name : other_names_)
    if (const auto at = name.find(kFinalInfix); at != std::string::npos)
      for (const auto number : numbers_in({name.substr(at + kFinalInfix.size())}, ""))
        found.push_back({name.substr(0, at), number});
  return found;
}

base::Result<Archive::Base> Archive::base_of(const SegmentTable& table) const {
  TRY_ASSIGN(auto directory, Directory::open(folder_->folder(table.name)).transform_error(as_damage));
  TRY_ASSIGN(auto manifest, directory.manifest(table.backup).transform_error(as_damage));
  if (manifest.id != table.base_id || manifest.table.table != table.uuid)
    return base::fail(base::Code::corrupt, directory.manifest_path(table.backup) + " belongs to another archive");
  return Base{std::move(directory), std::move(manifest)};
}

base::Result<Archive::Base> Archive::open_final(const FinalBackup& saved) const {
  TRY_ASSIGN(auto directory, Directory::open(folder_->folder(saved.folder_name())));
  TRY_ASSIGN(auto manifest, directory.manifest(directory.newest()));
  return Base{std::move(directory), std::move(manifest)};
}

base::Status Archive::require_newest(const std::vector<SegmentTable>& tables) const {
  for (const auto& table : tables) {
    const auto folder = folder_->folder(table.name);
    TRY_ASSIGN(const auto names, folder->list());
    const Directory directory(folder, names);
    for (const auto number : directory.backups()) {
      if (number <= table.backup || directory.is_unfinished(number)) continue;
      const auto later = directory.manifest(number);
      if (!later && !is_damage(later.error())) return base::fail(later.error());
      if (later && !(later->in_archive && later->has_ranges())) continue;
      // A running writer may have stored the segment since the archive was opened.
      TRY_ASSIGN(const auto current, open(folder_));
      if (current.newest() > newest()) return base::ok();
      return base::fail(base::Code::corrupt, "a segment after " + segment_path(newest()) + " is missing: " +
                                                 directory.manifest_path(number) + " belongs to a later instant");
    }
  }
  return base::ok();
}

base::Result<SegmentReader> Archive::segment(uint64_t number) const {
  const auto name = segment_path(number);
  if (!numbers_.contains(number)) return base::fail(base::Code::not_found, name + " is missing");
  TRY_ASSIGN(const auto file, folder_->get(numbered_name(number, kSegmentSuffix)));
  TRY_ASSIGN(auto reader, SegmentReader::open(name, file.read, file.size));
  if (reader.segment().number != number)
    return base::fail(base::Code::corrupt, name + " was renamed; it must be " + segment_path(reader.segment().number));
  return reader;
}

base::Status Archive::for_each_segment(const std::vector<uint64_t>& wanted, const Visitor& visit) const {
  for (size_t start = 0; start < wanted.size(); start += storage::kPrefetchMax) {
    const auto end = std::min(wanted.size(), start + storage::kPrefetchMax);
    storage::Names names;
    for (auto i = start; i < end; i++) names.push_back(numbered_name(wanted[i], kSegmentSuffix));
    TRY(folder_->prefetch(names));
    for (auto i = start; i < end; i++) {
      TRY(folder_->tick());
      TRY(visit(wanted[i], segment(wanted[i])));
    }
  }
  return base::ok();
}

base::Status Archive::for_each_run_end(const Visitor& visit) const {
  size_t batch = 1;  // grows among segments that belong to no run
  for (auto next = newest(); next != 0;) {
    std::vector<uint64_t> wanted;
    for (auto number = next; number != 0 && wanted.size() < batch; number = before(number)) wanted.push_back(number);
    auto first = next;
    const auto note = [&](uint64_t number, const base::Result<SegmentReader>& reader) {
      first = reader && number == wanted.back() ? run_start(reader->segment()) : number;
      batch = reader && reader->segment().run_start == 0 ? storage::kPrefetchMax : 1;
      return visit(number, reader);
    };
    TRY(for_each_segment(wanted, note));
    next = first < wanted.back() ? first : before(wanted.back());
  }
  return base::ok();
}

base::Status Archive::for_each_change(const Segment& end, const std::vector<SegmentTable>& tables,
                                      const std::function<base::Status(size_t, const Record&)>& sink) const {
  auto first = end.number + 1;
  for (const auto& table : tables) first = std::min(first, table.since);
  std::vector<uint64_t> wanted;
  for (auto number = first; number <= end.number; number++) {
    if (!numbers_.contains(number)) return base::fail(as_damage(segment(number).error()));
    wanted.push_back(number);
  }
  uint64_t previous_id = 0;
  return for_each_segment(wanted, [&](uint64_t number, const base::Result<SegmentReader>& reader) -> base::Status {
    if (!reader) return base::fail(reader.error());
    const auto& found = reader->segment();
    const bool linked =
        (number == first || found.previous_id == previous_id) && (number < end.number || found.id == end.id);
    previous_id = found.id;
    for (size_t i = 0; i < tables.size(); i++) {
      if (number < tables[i].since) continue;
      const auto* entry = found.find(tables[i].name);
      // Older releases record no timeline, even if they continue an archive that has one.
      const bool has_timelines = !found.cluster.none() && !end.cluster.none();
      if (!linked || entry == nullptr || entry->uuid != tables[i].uuid ||
          (has_timelines && entry->timeline != tables[i].timeline))
        return base::fail(base::Code::corrupt, segment_path(number) + " does not continue the segment before it");
      TRY(reader->for_each_change(*entry, [&](const Record& record) {
        return sink(i, record).and_then([&](base::Nothing) { return folder_->tick(); });
      }));
    }
    return base::ok();
  });
}

std::optional<std::string> Archive::identity_warning(const Segment& next) const {
  if (!last_ || !last_->cluster.none() || last_->tables.empty()) return std::nullopt;
  for (const auto& table : last_->tables)
    if (const auto* same = next.find(table.name); same != nullptr && same->uuid == table.uuid) return std::nullopt;
  return "warning: no table in " + path() +
         " continues, so it may be from another cluster; restore its earlier state with --at " +
         instant_text(last_->time_ms);
}

base::Status Archive::append(Cut& cut) {
  auto& next = cut.segment;
  next.cluster = cluster_;
  next.time_ms = time_after(newest_time_ms_, next.time_ms);
  next.previous_id = last_ ? last_->id : 0;
  next.run_start = next.interval_ms != 0 ? next.number : 0;
  if (last_ && continues_run(*last_, cut)) {
    next.run_start = last_->run_start;
    // The start of a run records when something changed. Not every remote can replace an object atomically.
    if (last_->number != last_->run_start && is_idle(*last_, cut) && !folder_->remote()) {
      next.number = last_->number;
      next.id = last_->id;
      next.previous_id = last_->previous_id;
    }
  }
  TRY(write_segment(*folder_, numbered_name(next.number, kSegmentSuffix), cut));
  numbers_.insert(next.number);
  const auto previous = std::exchange(last_, next);
  newest_time_ms_ = next.time_ms;
  for (const auto& table : next.tables)
    if (const auto* before = previous ? previous->find(table.name) : nullptr;
        before == nullptr || before->base_id != table.base_id)
      TRY(Directory::mark_finished(*folder_->folder(table.name), table.backup));
  return base::ok();
}

base::Status Archive::remove_segments(const std::vector<uint64_t>& unused) {
  for (size_t start = 0; start < unused.size(); start += kRemoveBatch) {
    const auto end = std::min(unused.size(), start + kRemoveBatch);
    storage::Names names;
    for (auto i = start; i < end; i++) names.push_back(numbered_name(unused[i], kSegmentSuffix));
    TRY(folder_->tick());
    TRY(folder_->remove(names));
    for (auto i = start; i < end; i++) numbers_.erase(unused[i]);
  }
  return base::ok();
}

}  // namespace cantle::backup

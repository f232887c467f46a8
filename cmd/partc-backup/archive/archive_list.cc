#include "cmd/partc-backup/archive/archive_list.h"

#include <algorithm>

#include "cmd/partc-backup/archive/table_state.h"
#include "cmd/partc-backup/backup/table_backup.h"
#include "cmd/partc-backup/backup/time_text.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/control/partc/key_audit.h"

namespace cantle::backup {
namespace {

constexpr int kSurveysMax = 3;

// Finds the periods in which each table can be restored.
class ArchiveSurvey {
 public:
  struct Period {
    uint64_t from_ms = 0, to_ms = 0, first_number = 0, last_number = 0, timeline = 0;
    bool consistent = false;
    std::string directory{};  // of a final backup
  };

  ArchiveSurvey(const Archive& archive, bool read_data)
      : archive_(archive), read_data_(read_data), usable_from_(archive.oldest()) {}

  base::Status run() {
    TRY_ASSIGN(const auto numbers, choose_segments());
    TRY(archive_.for_each_segment(numbers, std::bind_front(&ArchiveSurvey::visit, this)));
    for (const auto& table : previous_.tables)
      if (const auto checked = check_redis_keys(table); !checked) findings.push_back(checked.error());
    if (previous_.number == archive_.newest())
      if (const auto newest = archive_.require_newest(previous_.tables); !newest)
        findings.emplace_back(newest.error().code, newest.error().text + "; choose an instant with partc restore --at");
    for (const auto& saved : archive_.final_backups()) add_final(saved);
    for (auto& [table, list] : periods) std::ranges::stable_sort(list, {}, &Period::first_number);
    for (const auto& [table, reason] : previous_.omitted)
      notes.push_back(omission_text(table, reason, previous_.time_ms));
    return base::ok();
  }

  std::map<std::string, std::vector<Period>> periods;
  std::vector<base::Error> findings;
  std::vector<std::string> notes;

 private:
  // A remote delivers only whole segments, so a plain listing reads as few as it can.
  base::Result<std::vector<uint64_t>> choose_segments() const {
    const auto& all = archive_.numbers();
    if (read_data_ || !archive_.folder()->remote()) return std::vector(all.begin(), all.end());
    std::vector<uint64_t> ends;
    TRY(archive_.for_each_run_end([&](uint64_t number, const base::Result<SegmentReader>& reader) {
      ends.push_back(number);
      return reader || is_damage(reader.error()) ? base::ok() : base::fail(reader.error());
    }));
    std::reverse(ends.begin(), ends.end());
    return ends;
  }

  base::Status visit(uint64_t number, const base::Result<SegmentReader>& reader) {
    if (const auto before = archive_.before(number); before != 0 && before + 1 != number)
      damage({base::Code::not_found, archive_.segment_path(before + 1) + " is missing"}, number);
    if (!reader) {
      damage(reader.error(), number + 1);
      return base::ok();
    }
    const auto& segment = reader->segment();
    const bool adjacent = previous_.number + 1 == number;
    if (adjacent && number > usable_from_ && segment.previous_id != previous_.id)
      damage({base::Code::corrupt, archive_.segment_path(number - 1) + " belongs to another archive"}, number);
    const bool outage = adjacent && is_outage(previous_, segment.time_ms);
    for (const auto& table : segment.tables)
      if (is_restorable(*reader, table)) extend(segment, table, outage && table.bytes != 0);
    previous_ = segment;
    return base::ok();
  }

  void damage(const base::Error& error, uint64_t usable_from) {
    findings.push_back(error);
    usable_from_ = usable_from;
  }

  bool is_restorable(const SegmentReader& reader, const SegmentTable& table) {
    if (read_data_)
      if (const auto read = reader.for_each_change(table, [](const Record&) { return base::ok(); }); !read) {
        findings.push_back(read.error());
        damaged_[table.name] = reader.segment().number;
      }
    // Pruning never removes what the newest instant needs.
    if (table.since < archive_.oldest() && reader.segment().number == archive_.newest())
      findings.emplace_back(base::Code::not_found, archive_.segment_path(table.since) + " is missing");
    if (table.since < usable_from_ || table.since <= damaged_[table.name]) return false;
    const auto [known, added] = bases_.try_emplace(table.base_id);
    if (added) known->second = check(archive_.base_of(table));
    return known->second.has_value();
  }

  // Checks the newest instant, unless it is a backup that has been checked.
  base::Status check_redis_keys(const SegmentTable& table) {
    const auto listed = periods.find(table.name);
    if (!read_data_ || model::redis_format(table.options) != model::RedisFormat::paged || listed == periods.end() ||
        listed->second.back().last_number != previous_.number)
      return base::ok();
    TRY_ASSIGN(const auto states, load_tables(archive_, previous_, {table}, ""));
    if (states.front().changes.empty() && states.front().manifest.instant_ms != 0) return base::ok();
    partc::KeyAudit audit(states.front().manifest.table);
    TRY(states.front().for_each([&](const Record& record) { return audit.add(record); }));
    TRY_ASSIGN(const auto keys, audit.finish());
    for (const auto& key : keys)
      findings.emplace_back(base::Code::corrupt, "newest instant of table " + table.name + ": " + key.text);
    return base::ok();
  }

  // Empty if the backup is unusable.
  std::optional<model::Replication> check(const base::Result<Archive::Base>& backup) {
    const auto status = backup.and_then(
        [&](const Archive::Base& found) { return read_data_ ? read_backup(found) : require_chain(found); });
    if (status) return backup->manifest.table.replication;
    findings.push_back(status.error());
    return std::nullopt;
  }

  base::Status read_backup(const Archive::Base& backup) {
    auto& intact = last_intact_[backup.directory.path()];
    TRY_ASSIGN(const auto keys, audit_backup(backup.directory, backup.manifest, false, intact ? &*intact : nullptr));
    if (keys.empty()) intact = backup.manifest;
    for (const auto& key : keys) findings.emplace_back(base::Code::corrupt, key.text);
    return base::ok();
  }

  base::Status require_chain(const Archive::Base& backup) {
    for (auto link = backup.manifest;;) {
      TRY(backup.directory.require_files(link.number));
      const auto known = bases_.find(link.base_id);
      if (link.base == 0 || link.has_ranges() || (known != bases_.end() && known->second)) return base::ok();
      TRY_ASSIGN(link, backup.directory.manifest(link.base));
    }
  }

  void extend(const Segment& segment, const SegmentTable& table, bool outage) {
    const bool consistent =
        bases_.at(table.base_id) == model::Replication::quorum && !table.standby && !table.cursor.empty();
    auto& list = periods[table.name];
    if (list.empty() || !table.continues || outage || list.back().last_number != previous_.number ||
        previous_.number < usable_from_ || list.back().consistent != consistent)
      list.push_back({segment.time_ms, 0, segment.number, 0, table.timeline, consistent});
    list.back().to_ms = segment.time_ms;
    list.back().last_number = segment.number;
  }

  void add_final(const FinalBackup& saved) {
    const auto found = archive_.open_final(saved);
    if ((!found && found.error().code == base::Code::not_found) || !check(found)) return;
    const auto& m = found->manifest;
    const bool consistent = m.table.replication == model::Replication::quorum && m.consistent && !m.standby;
    periods[saved.table].push_back(
        {m.instant_ms, m.instant_ms, saved.segment, saved.segment, m.timeline, consistent, found->directory.path()});
  }

  const Archive& archive_;
  bool read_data_;
  Segment previous_;
  uint64_t usable_from_;                     // no segment from here on is missing or unreadable so far
  std::map<std::string, uint64_t> damaged_;  // the last segment with damaged changes of a table
  std::map<std::string, std::optional<model::Replication>> bases_;  // by ID
  std::map<std::string, std::optional<Manifest>> last_intact_;      // by directory
};

// The other formats keep their four columns, and get notes instead.
void print_survey(partc::Tool& tool, const ArchiveSurvey& survey) {
  for (const auto& error : survey.findings) tool.report(error.code, error.text);
  for (const auto& note : survey.notes) tool.report(base::Code::not_found, "warning: " + note);
  const bool json = tool.flags().format == daemon::Format::json;
  std::vector<std::string> columns{"table", "from", "to", "instants"};
  if (json) columns.insert(columns.end(), {"timeline", "consistent", "directory"});
  daemon::Printer out(tool.flags().format, columns);
  for (const auto& [table, periods] : survey.periods) {
    if (!json && !std::ranges::all_of(periods, &ArchiveSurvey::Period::consistent))
      partc::warn("table " + table + " has instants that are not consistent, as for a push table or a standby");
    for (const auto& period : periods) {
      std::vector<daemon::Cell> cells{table, instant_text(period.from_ms), instant_text(period.to_ms),
                                      period.last_number - period.first_number + 1};
      const auto directory = period.directory.empty() ? daemon::Missing{} : daemon::Cell(period.directory);
      if (json) cells.insert(cells.end(), {period.timeline, period.consistent, directory});
      if (!json && !period.directory.empty()) partc::warn(period.directory + " is kept until you delete it");
      out.row(std::move(cells));
    }
  }
}

}  // namespace

int check_status(const std::vector<base::Error>& findings) {
  if (findings.empty()) return daemon::kExitDone;
  return std::ranges::any_of(findings, is_damage) ? daemon::kExitFindings : daemon::exit_status(findings.front());
}

base::Result<int> list_archive(partc::Tool& tool, Archive archive, bool verify) {
  for (int attempt = 1;; attempt++) {
    ArchiveSurvey survey(archive, verify);
    TRY(survey.run());
    // Files that were pruned meanwhile are not damage.
    if (!survey.findings.empty() && attempt < kSurveysMax) {
      const auto oldest = archive.oldest();
      TRY_ASSIGN(archive, Archive::open(archive.folder()));
      if (archive.oldest() != oldest) continue;
    }
    print_survey(tool, survey);
    return check_status(survey.findings);
  }
}

}  // namespace cantle::backup

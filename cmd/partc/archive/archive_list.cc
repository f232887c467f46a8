// partc archive --list and --verify.
#include "cmd/partc/archive/archive.h"
#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/table_backup.h"
#include "cmd/partc/backup/time_text.h"

namespace cantle::backup {
namespace {

// Finds the periods in which each table can be restored.
class ArchiveSurvey {
 public:
  struct Period {
    uint64_t from_ms = 0, to_ms = 0, instants = 0, last_number = 0;
  };

  ArchiveSurvey(partc::Tool& tool, const Archive& archive, bool read_data)
      : tool_(tool), archive_(archive), read_data_(read_data), usable_from_(*archive.numbers().begin()) {}

  void run() {
    uint64_t expected = usable_from_, last_id = 0;
    for (const auto number : archive_.numbers()) {
      if (number != expected) damage({base::Code::not_found, archive_.segment_path(expected) + " is missing"}, number);
      expected = number + 1;
      const auto reader = archive_.segment(number);
      if (!reader) {
        damage(reader.error(), expected);
        continue;
      }
      const auto& segment = reader->segment();
      if (number > usable_from_ && segment.previous_id != last_id)
        damage({base::Code::corrupt, archive_.segment_path(number - 1) + " belongs to another archive"}, number);
      last_id = segment.id;
      for (const auto& table : segment.tables)
        if (is_restorable(*reader, table)) extend(segment, table);
    }
  }

  std::map<std::string, std::vector<Period>> periods;
  bool intact = true;

 private:
  void report(const base::Error& error) {
    tool_.report(error.code, error.text);
    intact = false;
  }
  void damage(const base::Error& error, uint64_t usable_from) {
    report(error);
    usable_from_ = usable_from;
  }

  bool is_restorable(const SegmentReader& reader, const SegmentTable& table) {
    if (read_data_)
      if (const auto read = reader.for_each_change(table, [](const Record&) { return base::ok(); }); !read) {
        report(read.error());
        damaged_[table.name] = reader.segment().number;
      }
    if (table.since < usable_from_ || table.since <= damaged_[table.name]) return false;
    const auto [known, added] = bases_.try_emplace(table.base_id, false);
    if (!added) return known->second;
    const auto status = archive_.base_of(table).and_then([&](const Archive::Base& base) {
      return read_data_ ? verify_backup(base.directory, base.manifest, false) : base::ok();
    });
    if (!status) report(status.error());
    return known->second = status.has_value();
  }

  void extend(const Segment& segment, const SegmentTable& table) {
    auto& list = periods[table.name];
    if (list.empty() || !table.continues || list.back().last_number + 1 != segment.number)
      list.push_back({segment.time_ms});
    list.back() = {list.back().from_ms, segment.time_ms, list.back().instants + 1, segment.number};
  }

  partc::Tool& tool_;
  const Archive& archive_;
  bool read_data_;
  uint64_t usable_from_;                     // no segment from here on is missing or unreadable so far
  std::map<std::string, uint64_t> damaged_;  // the last segment with damaged changes of a table
  std::map<std::string, bool> bases_;        // by ID: it is usable
};

}  // namespace

base::Result<int> list_archive(partc::Tool& tool, const std::string& path, bool verify) {
  TRY_ASSIGN(const auto archive, Archive::open(path));
  ArchiveSurvey survey(tool, archive, verify);
  survey.run();
  daemon::Printer out(tool.flags().format, {"table", "from", "to", "instants"});
  for (const auto& [table, periods] : survey.periods)
    for (const auto& period : periods)
      out.row({table, instant_text(period.from_ms), instant_text(period.to_ms), period.instants});
  return survey.intact ? daemon::kExitDone : daemon::kExitFindings;
}

}  // namespace cantle::backup

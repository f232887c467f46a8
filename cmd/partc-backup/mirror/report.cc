#include "cmd/partc-backup/mirror/report.h"

#include <algorithm>

#include "cmd/partc-backup/backup/time_text.h"
#include "cmd/partc-backup/mirror/coverage.h"
#include "cmd/partc-backup/mirror/logic/table_rule.h"
#include "lib/common/daemon/json.h"

namespace cantle::mirror {
namespace {

// A JSON array, or one line of text.
class TableList {
 public:
  TableList() { json_.array(); }

  void add(const std::string& table, const std::string& reason = "", const std::string& instant = "") {
    text_ += (text_.empty() ? "" : ", ") + table;
    if (reason.empty()) {
      json_.text(table);
      return;
    }
    text_ += " (" + reason + (instant.empty() ? "" : ", at " + instant) + ")";
    json_.object().member("table", table).member("reason", reason);
    if (!instant.empty()) json_.member("instant", instant);
    json_.end();
  }

  daemon::Cell finish(daemon::Format format) {
    if (format == daemon::Format::json) return daemon::JsonValue{json_.end().str()};
    return text_.empty() ? daemon::Missing{} : daemon::Cell(text_);
  }

 private:
  daemon::Json json_;
  std::string text_;
};

void add_coverage(const Coverage& coverage, daemon::Format format, Report& members) {
  TableList promotable, stopped, not_mirrored;
  for (const auto& table : coverage.promotable) promotable.add(table);
  for (const auto& [table, stop] : coverage.stopped)
    stopped.add(table, stop.reason, backup::instant_text(stop.instant_ms));
  for (const auto& [table, reason] : coverage.not_mirrored) not_mirrored.add(table, reason);
  members.emplace_back("promotable", promotable.finish(format));
  members.emplace_back("stopped", stopped.finish(format));
  members.emplace_back("not_mirrored", not_mirrored.finish(format));
}

}  // namespace

base::Status print_status(partc::Tool& tool, const MirrorDirectory& directory, const Report& more) {
  const auto& state = directory.state();
  const bool detached = failed_over(state.roles.phase);
  TRY_ASSIGN(const auto last, directory.segment(detached ? state.standby() : state.primary()));
  // A failover applies these changes, so the tables are promotable only if they are intact.
  if (last && !detached)
    for (const auto& entry : last->segment().tables)
      TRY(last->for_each_change(entry, [](const backup::Record&) { return base::ok(); }));
  const auto coverage = last ? coverage_of(last->segment()) : Coverage{};
  const auto tables = detached ? 0 : coverage.promotable.size();
  const auto known = [&](const daemon::Cell& cell) { return tables != 0 ? cell : daemon::Missing{}; };
  const auto instant_ms = last ? last->segment().time_ms : 0;
  Report members{{"primary", describe(state.sites[state.primary()])},
                 {"standby", describe(state.sites[state.standby()])},
                 {"phase", to_string(state.roles.phase)},
                 {"tables", tables},
                 {"instant", known(backup::instant_text(instant_ms))},
                 {"lag_ms", known(std::max(tool.loop().wall_ms(), instant_ms) - instant_ms)}};
  members.insert(members.end(), more.begin(), more.end());
  if (detached) members.emplace_back("old_primary_fenced", state.old_primary_fenced);
  members.emplace_back("generation", state.roles.generation);
  add_coverage(coverage, tool.flags().format, members);
  daemon::print_object(tool.flags().format, members);
  return base::ok();
}

bool report_uncovered(const partc::Tool& tool, const backup::Segment& segment) {
  const auto coverage = coverage_of(segment);
  bool loss = !coverage.stopped.empty();
  for (const auto& [table, stop] : coverage.stopped)
    tool.report(base::Code::conflict, "warning: table " + table + " is promoted as of " +
                                          backup::instant_text(stop.instant_ms) +
                                          " and lacks its part of later transactions: " + explain(stop.reason));
  for (const auto& [table, reason] : coverage.not_mirrored) {
    tool.report(base::Code::conflict, "warning: table " + table + " is not promoted: " + explain(reason));
    loss = loss || proto::mirror::is_loss(reason);
  }
  return loss;
}

}  // namespace cantle::mirror

#include "lib/control/coord/job_node.h"

#include <absl/strings/str_join.h>

#include <sstream>

namespace cantle::coord {

std::string job_text(const model::Job& job) {
  Lines lines;
  lines.add("kind", job.kind).add("max_age_ms", job.max_age_ms).add("instant_ms", job.instant_ms);
  if (job.standby_tables) lines.add("standby_tables", absl::StrJoin(*job.standby_tables, ","));
  return lines.add("gap_ms", job.gap_ms).add("lag_ms", job.lag_ms).add("problem", job.problem).text();
}

model::Job parse_job(const std::string& name, std::string_view text) {
  const auto lines = Lines::parse(text);
  const auto number = [&](std::string_view key) { return lines.need_number(key).value_or(0); };
  model::Job job{name,
                 lines.get("kind"),
                 number("max_age_ms"),
                 number("instant_ms"),
                 number("gap_ms"),
                 number("lag_ms"),
                 lines.get("problem")};
  if (const auto* names = lines.find("standby_tables")) {
    auto& tables = job.standby_tables.emplace();
    std::istringstream list(*names);
    for (std::string table; std::getline(list, table, ',');) tables.push_back(table);
  }
  return job;
}

}  // namespace cantle::coord

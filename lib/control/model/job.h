// Job: the last report of a backup, archive or mirror that runs unattended. It is the `job.report` request.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/model/fields.h"

namespace cantle::model {

constexpr size_t kJobsMax = 64, kJobProblemMax = 1024, kJobTablesMax = 1024;

struct Job {
  std::string name{};  // as for a table
  std::string kind{};  // backup, archive or mirror
  uint64_t max_age_ms = 0;
  // Unix times. A report with 0 keeps the stored time.
  uint64_t instant_ms = 0;  // of the newest state that can be recovered
  uint64_t gap_ms = 0;      // when changes were last lost
  uint64_t lag_ms = 0;      // the age of that state when it was stored
  std::string problem{};    // why it is failing
  // The tables of the receiving cluster that a mirror writes to. A report without it keeps the stored list.
  std::optional<std::vector<std::string>> standby_tables{};
  CANTLE_FIELDS(name, kind, max_age_ms, instant_ms, gap_ms, lag_ms, problem, standby_tables)
  friend bool operator==(const Job&, const Job&) = default;
};

inline bool is_job_kind(std::string_view kind) { return kind == "backup" || kind == "archive" || kind == "mirror"; }

// Whether the job accounts for a fence on the table. Older mirrors send no list, and account for every fence.
inline bool mirrors_into(const Job& job, const std::string& table) {
  if (job.kind != "mirror") return false;
  return job.standby_tables ? std::ranges::count(*job.standby_tables, table) > 0 : job.instant_ms != 0;
}

}  // namespace cantle::model

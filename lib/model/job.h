// Job: the last report of a backup, archive or mirror that runs unattended. It is the `job.report` request.
#pragma once

#include <cstdint>
#include <string>

#include "lib/model/fields.h"

namespace cantle::model {

constexpr size_t kJobsMax = 64, kJobProblemMax = 1024;

struct Job {
  std::string name{};  // as for a table
  std::string kind{};  // backup, archive or mirror
  uint64_t max_age_ms = 0;
  // Unix times. A report with 0 keeps the stored time.
  uint64_t instant_ms = 0;  // of the newest state that can be recovered
  uint64_t gap_ms = 0;      // when changes were last lost
  uint64_t lag_ms = 0;      // the age of that state when it was stored
  std::string problem{};    // why it is failing
  CANTLE_FIELDS(name, kind, max_age_ms, instant_ms, gap_ms, lag_ms, problem)
  friend bool operator==(const Job&, const Job&) = default;
};

}  // namespace cantle::model

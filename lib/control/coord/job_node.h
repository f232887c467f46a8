// jobs/<name>, persistent: the last report of a job.
#pragma once

#include "lib/common/coord/layout.h"
#include "lib/control/model/job.h"

namespace cantle::coord {

inline std::string jobs_path(const Layout& layout) { return layout.root() + "/jobs"; }

inline base::Error too_many_jobs() {
  return {base::Code::too_large, "too many jobs (limit " + std::to_string(model::kJobsMax) +
                                     "); remove old ones with zkctl jobs --remove NAME"};
}

// `job.problem` has no line break.
std::string job_text(const model::Job& job);
// Invalid or missing numbers are 0.
model::Job parse_job(const std::string& name, std::string_view text);

}  // namespace cantle::coord

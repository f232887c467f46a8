// Backup, archive and mirror jobs, as they last reported (lib/control/model/job.h).
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

base::Result<std::vector<model::Job>> read_jobs(Tool& tool);
void print_jobs(const std::vector<model::Job>& all, base::WallMs now, daemon::Format format, const std::string& indent);
// Adds the problems of jobs, fences and incomplete restores, and sets each table's `standby`.
void find_recovery_problems(Overview& o);

struct JobsFlags {
  std::string remove;
  std::string expect{}, fail{};  // KIND:NAME
};
base::Result<int> jobs(Tool& tool, const JobsFlags& flags);

}  // namespace cantle::zkctl

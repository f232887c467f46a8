#include "cmd/zkctl/recover/copies.h"

#include <algorithm>
#include <cstdio>
#include <string>

#include "cmd/zkctl/jobs.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/timeline.h"

namespace cantle::recovery {
namespace {

void print_copy_warning(const std::string& text) { std::fprintf(stderr, "%s\n", base::printable(text).c_str()); }

// No job is ruled out by its time: a report can be outdated, and a replica does not know when it fell behind.
std::string copy_advice(const model::Job& job, base::WallMs now) {
  const auto age_s = (std::max(now, job.instant_ms) - job.instant_ms) / 1000;
  const auto text = job.kind + " job " + job.name +
                    " may have newer data than the surviving replicas (it last reported the state of " +
                    std::to_string(age_s) + " s ago); to keep that data, ";
  if (job.standby_tables && !job.standby_tables->empty())
    return "mirror job " + job.name +
           " writes to this cluster; do not promote it until the mirror has copied the recovered tables again";
  if (job.kind == "mirror") return text + "promote the standby with partc mirror failover before you recover";
  return text + "restore an instant from before the recovery with partc restore --as NAME";
}

}  // namespace

void warn_about_copies(zkctl::Tool& tool) {
  if (const auto jobs = zkctl::read_jobs(tool); !jobs) {
    print_copy_warning("cannot list the mirror, archive and backup jobs: " + jobs.error().text);
  } else {
    for (const auto& job : *jobs)
      if (job.instant_ms != 0) print_copy_warning(copy_advice(job, tool.loop().wall_ms()));
  }
  print_copy_warning(
      "check any standby or archive that runs without --job for newer data; see LOST MAJORITY in cantle-operations(7)");
}

}  // namespace cantle::recovery

#include "lib/coord/job_node.h"

namespace cantle::coord {

std::string job_text(const model::Job& job) {
  Lines lines;
  lines.add("kind", job.kind).add("max_age_ms", job.max_age_ms).add("instant_ms", job.instant_ms);
  return lines.add("gap_ms", job.gap_ms).add("lag_ms", job.lag_ms).add("problem", job.problem).text();
}

model::Job parse_job(const std::string& name, std::string_view text) {
  const auto lines = Lines::parse(text);
  const auto number = [&](std::string_view key) { return lines.need_number(key).value_or(0); };
  return {name,
          lines.get("kind"),
          number("max_age_ms"),
          number("instant_ms"),
          number("gap_ms"),
          number("lag_ms"),
          lines.get("problem")};
}

}  // namespace cantle::coord

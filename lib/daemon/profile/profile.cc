#include "lib/daemon/profile/profile.h"

#include <array>

#include "lib/base/printable.h"

namespace cantle::daemon {

const Profile& profile(uint32_t number) {
  static const std::array<Profile, kNewestProfile + 1> profiles{
      Profile{.replication = "push", .fits_replicas = false, .redis_format = "3", .settings = {}},
      Profile{.replication = "quorum",
              .fits_replicas = true,
              .redis_format = "4",
              .settings = {{"zkctl", "scale-out", "true"},
                           {"mdserver", "map-copies", "3"},
                           {"partd", "memory-mib", "auto"},
                           {"respgate", "full-sweep-interval", "7d"},
                           {"partc", "backup-range-mib", "128"}},
              .site_metrics = true,
              .sentinel_port = true}};
  return profiles.at(number);
}

std::string_view Profile::setting(std::string_view program, std::string_view option) const {
  for (const auto& one : settings)
    if (one.program == program && one.option == option) return one.value;
  return {};
}

std::string profile_name(uint32_t number) { return number == kNoProfile ? "none" : std::to_string(number); }

base::Result<uint32_t> parse_profile(std::string_view name) {
  for (uint32_t number = 0; number <= kNewestProfile; ++number)
    if (name == profile_name(number)) return number;
  return base::fail(base::Code::usage,
                    "unknown profile " + base::excerpt(name) + "; use " + profile_name(kNewestProfile) + " or none");
}

}  // namespace cantle::daemon

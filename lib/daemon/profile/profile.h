// Profiles: numbered sets of defaults that a cluster opts into; see cantle.conf(5).
//
// profile.cc is the only place that defines them. A released profile never changes: add a new one instead.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/result.h"

namespace cantle::daemon {

constexpr uint32_t kNoProfile = 0, kNewestProfile = 1;

struct Profile {
  // The default of one program's option.
  struct Setting {
    std::string_view program, option, value;
  };

  // For zkctl table create.
  std::string_view replication;
  bool fits_replicas = false;     // a cluster with fewer than three servers gets fewer replicas
  std::string_view redis_format;  // with --redis
  std::vector<Setting> settings;
  bool site_metrics = false;   // zkctl setup acts as with --metrics
  bool sentinel_port = false;  // a new gateway of zkctl setup or cantle-local gets a Sentinel port and a replica port

  // Empty if the option keeps its own default.
  std::string_view setting(std::string_view program, std::string_view option) const;
};

// `number` is at most kNewestProfile.
const Profile& profile(uint32_t number);

// "none" or the number.
std::string profile_name(uint32_t number);
// usage: it is not the name of a profile of this release.
base::Result<uint32_t> parse_profile(std::string_view name);

}  // namespace cantle::daemon

#include "lib/daemon/profile/stored.h"

namespace cantle::daemon {

std::string stored_profile_text(uint32_t number) {
  return number == kNoProfile ? "" : coord::Lines().add("profile", number).text();
}

base::Result<uint32_t> parse_stored_profile(std::string_view text) {
  const auto number = coord::Lines::parse(text).number_or("profile", kNoProfile);
  if (number && *number <= UINT32_MAX) return static_cast<uint32_t>(*number);
  return base::fail(base::Code::corrupt, "the stored profile is not a number; repair it with zkctl profile set");
}

base::Result<uint32_t> read_profile(coord::SyncSession& session, const coord::Layout& layout) {
  const auto root = session.get(layout.root());
  if (!root && root.error().code == base::Code::not_found) return kNoProfile;
  if (!root) return base::fail(root.error());
  return parse_stored_profile(root->value);
}

base::Status check_profile_known(uint32_t number) {
  if (number <= kNewestProfile) return base::ok();
  return base::fail(base::Code::identity, "the cluster has profile " + profile_name(number) +
                                              ", but the newest that this program knows is " +
                                              profile_name(kNewestProfile) + "; upgrade it, or pass --profile");
}

}  // namespace cantle::daemon

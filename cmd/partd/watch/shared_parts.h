// Finds the parts of an encoded WatchReply that the replies to other watchers of the same changes are likely to
// contain, although their positions and prefixes differ: each large change, and each long run of the other changes.
#pragma once

#include <string_view>
#include <vector>

namespace cantle::partd::watch {

// Views into `reply`, in order.
std::vector<std::string_view> shared_parts(std::string_view reply);

}  // namespace cantle::partd::watch

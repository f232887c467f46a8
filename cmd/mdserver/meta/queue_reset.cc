#include "cmd/mdserver/meta/queue_reset.h"

#include <algorithm>

#include "lib/common/coord/layout.h"

namespace cantle::coord {

std::vector<Op> queue_reset(const std::string& queue, const std::vector<std::string>& entries) {
  const auto high = [](const std::string& name) { return sequence_of(name).value_or(kQueueResetAt) >= kQueueResetAt; };
  if (std::none_of(entries.begin(), entries.end(), high)) return {};
  std::vector<Op> ops;
  for (const auto& name : entries) {
    if (ops.size() == kMultiOpsMax - 2) return ops;
    ops.emplace_back(OpRemove{queue + "/" + name});
  }
  ops.emplace_back(OpRemove{queue});
  ops.emplace_back(OpCreate{queue, ""});
  return ops;
}

}  // namespace cantle::coord

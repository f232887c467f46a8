#include "cmd/partd/watch/shared_parts.h"

#include "lib/common/wire/request_peek.h"

namespace cantle::partd::watch {

std::vector<std::string_view> shared_parts(std::string_view reply) {
  constexpr size_t kSharedMin = size_t{4} << 10;
  std::vector<std::string_view> parts;
  const auto add = [&](const char* begin, const char* end) {
    if (const std::string_view part(begin, end); part.size() >= kSharedMin) parts.push_back(part);
  };
  if (reply.size() < kSharedMin) return parts;
  auto results = wire::peek_list(reply, "results");
  for (std::string_view result; results.count > 0 && results.items.skip(&result); results.count--) {
    auto changes = wire::peek_list(result, "changes");
    const char* run = changes.items.rest().data();
    for (std::string_view change; changes.count > 0 && changes.items.skip(&change); changes.count--) {
      if (change.size() < kSharedMin) continue;
      add(run, change.data());
      parts.push_back(change);
      run = changes.items.rest().data();
    }
    add(run, changes.items.rest().data());
  }
  return parts;
}

}  // namespace cantle::partd::watch

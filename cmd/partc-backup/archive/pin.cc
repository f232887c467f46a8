#include "cmd/partc-backup/archive/pin.h"

#include <algorithm>
#include <cstdlib>

#include "lib/common/base/random.h"

namespace cantle::backup {

constexpr std::string_view kPinPrefix = ".restore-";
constexpr uint64_t kPinLifetimeMs = uint64_t{3} * 24 * 3600 * 1000;

Pin pin_instant(const storage::StoragePtr& archive, uint64_t time_ms,
                const std::function<void(const base::Error&)>& warn) {
  const auto name = std::string(kPinPrefix) + std::to_string(time_ms) + "-" +
                    std::to_string(base::SystemClock().wall_ms()) + "-" +
                    std::to_string(base::SystemRandom().below(UINT32_MAX));
  if (auto stored = archive->put_bytes(name, ""); !stored) {
    warn(std::move(stored).error().wrap("the instant is not protected from pruning"));
    return nullptr;
  }
  return {archive.get(), [archive, name, warn](const void*) {
            if (const auto removed = archive->remove({name}); !removed) warn(removed.error());
          }};
}

base::Result<uint64_t> earliest_pin(storage::Storage& archive, const storage::Names& names) {
  const uint64_t now_ms = base::SystemClock().wall_ms();
  uint64_t earliest = UINT64_MAX;
  storage::Names expired;
  for (const auto& name : names) {
    if (!name.starts_with(kPinPrefix)) continue;
    char* rest = nullptr;
    const uint64_t time_ms = std::strtoull(&name[kPinPrefix.size()], &rest, 10);
    if (time_ms == 0 || *rest != '-') continue;
    const uint64_t created_ms = std::strtoull(rest + 1, nullptr, 10);
    if (std::max(now_ms, created_ms) - std::min(now_ms, created_ms) > kPinLifetimeMs)
      expired.push_back(name);
    else
      earliest = std::min(earliest, time_ms);
  }
  if (!expired.empty()) TRY(archive.remove(expired));
  return earliest;
}

}  // namespace cantle::backup

#include "cmd/partc-backup/backup/files.h"

#include <algorithm>

#include "cmd/partc-backup/storage/location.h"
#include "lib/common/base/integer.h"
#include "lib/common/daemon/duration.h"
#include "lib/control/partc/tool.h"

namespace cantle::backup {

base::Result<StoragePtr> open_storage(partc::Tool& tool, const std::string& location, const std::string& timeout) {
  TRY_ASSIGN(const auto parsed, storage::parse_location(location));
  if (!parsed.remote) return storage::open_local(parsed.path);
  TRY_ASSIGN(const auto limit, daemon::parse_duration(timeout));
  const auto notify = [&tool](const std::string& text) { tool.report(base::Code::unavailable, text); };
  return storage::open_remote(parsed.path, {tool.loop(), limit, notify});
}

const char* wrong_password_hint(const storage::Storage& folder) {
  return folder.remote() ? "; if the remote is encrypted, check its password, because a wrong one hides all files" : "";
}

std::string numbered_name(uint64_t number, std::string_view suffix) {
  const auto digits = std::to_string(number);
  return std::string(6 - std::min<size_t>(6, digits.size()), '0').append(digits).append(suffix);
}

std::string range_file_name(const RangeFile& file) {
  return numbered_name(file.backup, "-" + std::to_string(file.id) + ".zst");
}

std::set<uint64_t> numbers_in(const storage::Names& names, std::string_view suffix) {
  std::set<uint64_t> numbers;
  for (const auto& name : names) {
    const auto number = base::leading_integer<uint32_t>(name).value_or(0);
    if (number != 0 && name == numbered_name(number, suffix)) numbers.insert(number);
  }
  return numbers;
}

base::Status require_cluster(const std::string& path, const model::ClusterUuid& stored, const model::ClusterUuid& own) {
  if (stored.none() || stored == own) return base::ok();
  return base::fail(base::Code::conflict, path + " holds backups of another cluster (" + to_string(stored) +
                                              "; this one is " + to_string(own) + "); use a new directory");
}

}  // namespace cantle::backup

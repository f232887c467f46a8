// File access shared by backups, archives and mirrors.
#pragma once

#include <set>
#include <string>

#include "cmd/partc-backup/backup/manifest.h"
#include "cmd/partc-backup/storage/storage.h"
#include "lib/control/changes/data_file.h"

namespace cantle::partc {
class Tool;
}

namespace cantle::backup {

using storage::Descriptor;
using storage::file_reader;
using storage::file_writer;
using storage::is_damage;
using storage::lock_file;
using storage::make_directory;
using storage::open_scratch_file;
using storage::StoragePtr;

// For the DIR and --timeout arguments. It does not access the storage yet.
base::Result<StoragePtr> open_storage(partc::Tool& tool, const std::string& location, const std::string& timeout);
// For an error about a folder in which nothing was found. Empty for a local one.
const char* wrong_password_hint(const storage::Storage& folder);

// Such as "000012.zst".
std::string numbered_name(uint64_t number, std::string_view suffix);
// Such as "000012-5871360112849.zst".
std::string range_file_name(const RangeFile& file);
std::set<uint64_t> numbers_in(const storage::Names& names, std::string_view suffix);

// conflict: `stored` is known and is another cluster.
base::Status require_cluster(const std::string& path, const model::ClusterUuid& stored, const model::ClusterUuid& own);

}  // namespace cantle::backup

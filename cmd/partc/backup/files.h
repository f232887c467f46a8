// File access shared by backups, archives and mirrors.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "cmd/partc/backup/data_file.h"

namespace cantle::backup {

// As in a data directory. Manifests have keys too: the partition boundaries.
constexpr unsigned kBackupFileMode = 0640;

using Descriptor = std::shared_ptr<const int>;

base::Result<Descriptor> open_descriptor(const std::string& path, int flags);
// An unnamed file in `directory`, which disappears with its last descriptor.
base::Result<Descriptor> open_scratch_file(const std::string& directory);
DataReader::ReadAt file_reader(const Descriptor& fd, const std::string& path);
base::Result<DataReader::ReadAt> file_reader(const std::string& path);
DataWriter::WriteAt file_writer(int fd, const std::string& path);
// At most `limit` bytes.
base::Result<std::string> read_file(const std::string& path, size_t limit);

base::Status make_directory(const std::string& path);
// Creates the file if necessary. conflict: another process holds the lock.
base::Result<Descriptor> lock_file(const std::string& path);
// Creates the directory if necessary and locks out other writers.
base::Result<Descriptor> lock_directory(const std::string& path);

// Such as "000012.zst".
std::string numbered_path(const std::string& directory, uint64_t number, std::string_view suffix);
base::Result<std::set<uint64_t>> list_numbered(const std::string& directory, std::string_view suffix);
// A missing file is no error.
base::Status remove_file(const std::string& path);

}  // namespace cantle::backup

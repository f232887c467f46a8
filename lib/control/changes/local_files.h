// Local file access for storage, temporary files and mirror directories.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::storage {

// The mode of a new file in `directory`. Backups hold whole tables, and a user's primary group may have other members,
// so only the owner gets access. A directory with the setgid bit is meant to be shared with its group.
unsigned backup_file_mode(const std::string& directory);

using Descriptor = std::shared_ptr<const int>;
// Returns fewer bytes only at the end of the file.
using ReadAt = std::function<base::Result<std::string>(uint64_t offset, size_t size)>;
using WriteAt = std::function<base::Status(uint64_t offset, std::string_view bytes)>;

struct Object {
  ReadAt read;
  uint64_t size = 0;
};

base::Result<Descriptor> open_descriptor(const std::string& path, int flags);
// TMPDIR, or /var/tmp.
std::string temporary_directory();
// An unnamed file in `directory`, which disappears with its last descriptor.
base::Result<Descriptor> open_scratch_file(const std::string& directory);
ReadAt file_reader(const Descriptor& fd, const std::string& path);
WriteAt file_writer(int fd, const std::string& path);
base::Result<Object> file_object(const Descriptor& fd, const std::string& path);
// not_found: the file does not exist.
base::Result<Object> file_object(const std::string& path);
// A missing file is no error.
base::Status remove_file(const std::string& path);

// A directory that does not exist is empty. `tick` is called now and then.
base::Result<std::vector<std::string>> list_directory(const std::string& path,
                                                      const std::function<base::Status()>& tick = base::ok);
base::Status make_directory(const std::string& path);
// If root created the file, gives it to the owner of its directory, whose next backup must be able to read it.
base::Status inherit_owner(int fd);

// Files have this prefix and a number while they are written, as in daemon::OutputFile.
constexpr std::string_view kPartialPrefix = ".cantle-";
bool is_partial(std::string_view name);

// Creates the file if necessary. conflict: another process holds the lock.
base::Result<Descriptor> lock_file(const std::string& path);
// Creates the directory if necessary, locks out other writers, and removes the partial files of earlier ones.
base::Result<Descriptor> lock_directory(const std::string& path);

}  // namespace cantle::storage

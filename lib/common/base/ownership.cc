#include "lib/common/base/ownership.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace cantle::base {

// Uses descriptors, because the directory's owner can replace its entries at any time.
void inherit_owner(const std::filesystem::path& path) {
  if (::geteuid() != 0 || path.filename() == "..") return;
  const int directory = ::open((path.parent_path() / ".").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return;
  if (const int file = ::openat(directory, path.filename().c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC); file >= 0) {
    struct stat parent {};
    struct stat own {};
    if (::fstat(directory, &parent) == 0 && ::fstat(file, &own) == 0 && parent.st_uid != 0 && own.st_uid == 0 &&
        (S_ISDIR(own.st_mode) || (S_ISREG(own.st_mode) && own.st_nlink == 1)))
      (void)!::fchownat(file, "", parent.st_uid, parent.st_gid, AT_EMPTY_PATH);
    ::close(file);
  }
  ::close(directory);
}

void create_inheriting_directories(const std::filesystem::path& path) {
  std::filesystem::path prefix;
  for (const auto& name : path)
    if (::mkdir((prefix /= name).c_str(), 0777) == 0) inherit_owner(prefix);
}

OwnershipScope::~OwnershipScope() {
  if (::geteuid() != 0) return;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(directory_, error), end; !error && it != end;
       it.increment(error)) {
    struct stat entry {};
    if (::lstat(it->path().c_str(), &entry) == 0 && entry.st_ctime >= began_) inherit_owner(it->path());
  }
}

}  // namespace cantle::base

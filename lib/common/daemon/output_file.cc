#include "lib/common/daemon/output_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "lib/common/base/fd.h"
#include "lib/common/base/random.h"
#include "lib/common/daemon/descriptor.h"

namespace cantle::daemon {
namespace {

bool names_descriptor(const std::string& path) { return path.starts_with("/proc/") || path.starts_with("/dev/fd/"); }

// Unlike realpath(3), this also follows a link whose target does not exist yet.
std::filesystem::path follow_links(std::filesystem::path path) {
  constexpr int kLinksMax = 40;
  for (int i = 0; i < kLinksMax && !names_descriptor(path); ++i) {
    std::error_code not_a_link;
    const auto target = std::filesystem::read_symlink(path, not_a_link);
    if (not_a_link) break;
    path = path.parent_path() / target;
  }
  return path;
}

// NFS and FUSE file systems can report a failed write only in close(2). They do so for a duplicate too.
bool closes_cleanly(int fd) {
  const int duplicate = ::fcntl(fd, F_DUPFD_CLOEXEC, 0);
  return duplicate >= 0 && ::close(duplicate) == 0;
}

}  // namespace

base::Result<std::unique_ptr<OutputFile>> OutputFile::open(const std::string& path, unsigned mode) {
  const auto failure = [&] { return base::fail(base::errno_error("cannot write " + path, errno)); };
  std::unique_ptr<OutputFile> file(new OutputFile());
  const auto target = follow_links(path);
  struct stat old {};
  const bool exists = ::stat(path.c_str(), &old) == 0;
  if (exists ? ::access(path.c_str(), W_OK) != 0 : errno != ENOENT) return failure();
  if (exists && (!S_ISREG(old.st_mode) || names_descriptor(target))) {
    file->fd_ = ::open(path.c_str(), O_WRONLY | O_TRUNC | O_CLOEXEC);
    if (file->fd_ < 0) return failure();
    return file;
  }
  file->target_ = target;
  file->directory_ = target.has_parent_path() ? target.parent_path() : ".";
  file->temporary_ = file->directory_ + "/.cantle-" + std::to_string(base::SystemRandom().below(UINT64_MAX));
  if (exists) mode = 0600;
  // An unnamed file leaves nothing behind if the process is killed. Not every file system supports it.
  file->fd_ = ::open(file->directory_.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, mode);
  if (file->fd_ < 0) {
    file->fd_ = ::open(file->temporary_.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, mode);
    if (file->fd_ < 0)
      return base::fail(base::errno_error("cannot write " + path + ": cannot create a file in its directory", errno));
    file->temporary_exists_ = true;
  }
  if (exists) {
    if (::fchown(file->fd_, old.st_uid, old.st_gid) != 0) (void)!::fchown(file->fd_, ::geteuid(), old.st_gid);
    ::fchmod(file->fd_, old.st_mode & 0777);  // fails only on file systems without modes
  }
  return file;
}

OutputFile::~OutputFile() {
  if (fd_ >= 0) ::close(fd_);
  if (temporary_exists_) ::unlink(temporary_.c_str());
}

base::Status OutputFile::commit() {
  if (target_.empty())
    return closes_cleanly(fd_) ? base::ok() : base::fail(base::errno_error("cannot write the output", errno));
  const auto failure = [&] { return base::fail(base::errno_error("cannot replace " + target_, errno)); };
  if (::fsync(fd_) != 0 || !closes_cleanly(fd_)) return failure();
  const auto self = "/proc/self/fd/" + std::to_string(fd_);
  if (!temporary_exists_ && ::linkat(AT_FDCWD, self.c_str(), AT_FDCWD, temporary_.c_str(), AT_SYMLINK_FOLLOW) != 0)
    return failure();
  temporary_exists_ = true;
  if (std::rename(temporary_.c_str(), target_.c_str()) != 0) return failure();
  temporary_exists_ = false;
  target_.clear();
  return sync_directory(directory_);
}

base::Status sync_directory(const std::string& path) {
  const auto failure = [&] { return base::fail(base::errno_error("cannot sync directory " + path, errno)); };
  const base::Fd fd(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (fd.get() < 0) return errno == EACCES ? base::ok() : failure();
  return ::fsync(fd.get()) == 0 || errno == EINVAL ? base::ok() : failure();
}

base::Status replace_file(const std::string& path, std::string_view content, unsigned mode) {
  TRY_ASSIGN(const auto file, OutputFile::open(path, mode));
  if (const int error = write_fully(file->fd(), content))
    return base::fail(base::errno_error("cannot write " + path, error));
  return file->commit();
}

}  // namespace cantle::daemon

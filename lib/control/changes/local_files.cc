#include "lib/control/changes/local_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "lib/common/daemon/output_file.h"

namespace cantle::storage {
namespace {

Descriptor own_descriptor(int fd) {
  return {new int(fd), [](const int* owned) {
            ::close(*owned);
            delete owned;
          }};
}

bool is_shared(const std::string& directory) {
  struct stat found {};
  return ::stat(directory.c_str(), &found) == 0 && (found.st_mode & S_ISGID) != 0;
}

}  // namespace

unsigned backup_file_mode(const std::string& directory) { return is_shared(directory) ? 0640 : 0600; }

base::Result<Descriptor> open_descriptor(const std::string& path, int flags) {
  const int fd = ::open(path.c_str(), flags | O_CLOEXEC | O_NONBLOCK, 0660);
  if (fd < 0) return base::fail(base::errno_error("cannot open " + path, errno));
  return own_descriptor(fd);
}

std::string temporary_directory() {
  const char* path = std::getenv("TMPDIR");
  return path != nullptr && *path != '\0' ? path : "/var/tmp";
}

base::Result<Descriptor> open_scratch_file(const std::string& directory) {
  auto path = directory + "/.cantle-XXXXXX";
  const int fd = ::mkostemp(path.data(), O_CLOEXEC);
  if (fd < 0) return base::fail(base::errno_error("cannot create a temporary file in " + directory, errno));
  auto owned = own_descriptor(fd);
  TRY(remove_file(path));
  return owned;
}

ReadAt file_reader(const Descriptor& fd, const std::string& path) {
  return [fd, path](uint64_t offset, size_t size) -> base::Result<std::string> {
    std::string bytes(size, '\0');
    for (size_t done = 0; done < bytes.size();) {
      const auto n = ::pread(*fd, &bytes[done], size - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno != EINTR) return base::fail(base::errno_error("cannot read " + path, errno));
      if (n == 0) bytes.resize(done);
      if (n > 0) done += static_cast<size_t>(n);
    }
    return bytes;
  };
}

WriteAt file_writer(int fd, const std::string& path) {
  return [fd, path](uint64_t offset, std::string_view bytes) -> base::Status {
    for (size_t done = 0; done < bytes.size();) {
      const auto n = ::pwrite(fd, &bytes[done], bytes.size() - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno != EINTR) return base::fail(base::errno_error("cannot write " + path, errno));
      if (n > 0) done += static_cast<size_t>(n);
    }
    return base::ok();
  };
}

base::Result<Object> file_object(const Descriptor& fd, const std::string& path) {
  struct stat file {};
  if (::fstat(*fd, &file) != 0) return base::fail(base::errno_error("cannot read " + path, errno));
  return Object{file_reader(fd, path), static_cast<uint64_t>(file.st_size)};
}

base::Result<Object> file_object(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd >= 0) return file_object(own_descriptor(fd), path);
  if (errno == ENOENT) return base::fail(base::Code::not_found, path + " is missing");
  return base::fail(base::errno_error("cannot open " + path, errno));
}

base::Status remove_file(const std::string& path) {
  if (::unlink(path.c_str()) == 0 || errno == ENOENT) return base::ok();
  return base::fail(base::errno_error("cannot remove " + path, errno));
}

base::Result<std::vector<std::string>> list_directory(const std::string& path,
                                                      const std::function<base::Status()>& tick) {
  constexpr size_t kNamesPerTick = 1024;
  const auto failure = [&] { return base::fail(base::errno_error("cannot read directory " + path, errno)); };
  std::vector<std::string> names;
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(::opendir(path.c_str()), ::closedir);
  if (!directory && (errno == ENOENT || errno == ENOTDIR)) return names;
  if (!directory) return failure();
  for (;;) {
    errno = 0;
    const auto* entry = ::readdir(directory.get());
    if (entry == nullptr && errno != 0) return failure();
    if (entry == nullptr) return names;
    const std::string_view name = entry->d_name;
    if (name == "." || name == "..") continue;
    names.emplace_back(name);
    if (names.size() % kNamesPerTick == 0) TRY(tick());
  }
}

base::Status make_directory(const std::string& path) {
  std::filesystem::path reached;
  for (const auto& part : std::filesystem::path(path)) {
    const auto parent = reached.empty() ? "." : reached.string();
    reached /= part;
    if (::access(reached.c_str(), F_OK) == 0) continue;
    const bool last = reached == path || reached / "" == path;
    const mode_t mode = is_shared(parent) ? 0750 : 0700;
    if (::mkdir(reached.c_str(), last ? mode : 0777) != 0 && errno != EEXIST)
      return base::fail(base::errno_error("cannot create directory " + path, errno));
    TRY(daemon::sync_directory(parent));
  }
  return base::ok();
}

// Uses the directory that really holds the file, so that a link cannot make root give away another file.
base::Status inherit_owner(int fd) {
  if (::geteuid() != 0) return base::ok();
  std::error_code error;
  const auto path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), error);
  const auto failure = [&](int code) {
    return base::fail(base::errno_error("cannot set the owner of " + path.string(), code));
  };
  if (error) return failure(error.value());
  struct stat file {
  }, parent{};
  if (::fstat(fd, &file) != 0 || ::stat(path.parent_path().c_str(), &parent) != 0) return failure(errno);
  if (file.st_uid != 0 || parent.st_uid == 0 || (!S_ISDIR(file.st_mode) && file.st_nlink > 1)) return base::ok();
  if (::fchown(fd, parent.st_uid, parent.st_gid) == 0) return base::ok();
  // The file system has no owners, or does not let root choose them.
  return errno == EPERM || errno == EINVAL || errno == EOPNOTSUPP || errno == ENOSYS ? base::ok() : failure(errno);
}

bool is_partial(std::string_view name) {
  return name.starts_with(kPartialPrefix) &&
         name.find_first_not_of("0123456789", kPartialPrefix.size()) == std::string_view::npos;
}

base::Result<Descriptor> lock_file(const std::string& path) {
  TRY_ASSIGN(auto fd, open_descriptor(path, O_RDWR | O_CREAT));
  TRY(inherit_owner(*fd));
  if (::flock(*fd, LOCK_EX | LOCK_NB) == 0) return fd;
  if (errno != EWOULDBLOCK) return base::fail(base::errno_error("cannot lock " + path, errno));
  return base::fail(base::Code::conflict, "another process has locked " + path + "; wait for it to finish");
}

base::Result<Descriptor> lock_directory(const std::string& path) {
  TRY(make_directory(path));
  const auto prefix = path + "/";
  auto lock = lock_file(prefix + ".lock");
  if (!lock && lock.error().code == base::Code::conflict)
    return base::fail(base::Code::conflict, "another backup is writing to " + path + "; wait for it to finish");
  if (!lock) return lock;
  TRY_ASSIGN(const auto names, list_directory(path));
  for (const auto& name : names)
    if (is_partial(name)) TRY(remove_file(prefix + name));
  return lock;
}

}  // namespace cantle::storage

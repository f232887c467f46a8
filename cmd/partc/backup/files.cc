#include "cmd/partc/backup/files.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstdlib>
#include <filesystem>

namespace cantle::backup {
namespace {

std::string numbered_name(uint64_t number, std::string_view suffix) {
  const auto digits = std::to_string(number);
  return std::string(6 - std::min<size_t>(6, digits.size()), '0').append(digits).append(suffix);
}

Descriptor own_descriptor(int fd) {
  return {new int(fd), [](const int* owned) {
            ::close(*owned);
            delete owned;
          }};
}

}  // namespace

base::Result<Descriptor> open_descriptor(const std::string& path, int flags) {
  const int fd = ::open(path.c_str(), flags | O_CLOEXEC | O_NONBLOCK, 0660);
  if (fd < 0) return base::fail(base::errno_error("cannot open " + path, errno));
  return own_descriptor(fd);
}

base::Result<Descriptor> open_scratch_file(const std::string& directory) {
  auto path = directory + "/.cantle-XXXXXX";
  const int fd = ::mkostemp(path.data(), O_CLOEXEC);
  if (fd < 0) return base::fail(base::errno_error("cannot create a temporary file in " + directory, errno));
  ::unlink(path.c_str());
  return own_descriptor(fd);
}

DataReader::ReadAt file_reader(const Descriptor& fd, const std::string& path) {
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

base::Result<DataReader::ReadAt> file_reader(const std::string& path) {
  TRY_ASSIGN(const auto fd, open_descriptor(path, O_RDONLY));
  return file_reader(fd, path);
}

DataWriter::WriteAt file_writer(int fd, const std::string& path) {
  return [fd, path](uint64_t offset, std::string_view bytes) -> base::Status {
    for (size_t done = 0; done < bytes.size();) {
      const auto n = ::pwrite(fd, &bytes[done], bytes.size() - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno != EINTR) return base::fail(base::errno_error("cannot write " + path, errno));
      if (n > 0) done += static_cast<size_t>(n);
    }
    return base::ok();
  };
}

base::Result<std::string> read_file(const std::string& path, size_t limit) {
  TRY_ASSIGN(const auto read_at, file_reader(path));
  std::error_code ignored;  // the read reports it
  return read_at(0, std::min<size_t>(std::filesystem::file_size(path, ignored), limit));
}

base::Status make_directory(const std::string& path) {
  std::error_code error;
  const bool created = std::filesystem::create_directories(path, error);
  if (error) return base::fail(base::errno_error("cannot create directory " + path, error.value()));
  if (!created) return base::ok();
  // This fails only on file systems without modes. Each file is created with a restricted mode as well.
  std::filesystem::permissions(path, std::filesystem::perms::others_all | std::filesystem::perms::group_write,
                               std::filesystem::perm_options::remove, error);
  if (const auto parent = open_descriptor(path + "/..", O_RDONLY)) ::fsync(**parent);
  return base::ok();
}

base::Result<Descriptor> lock_file(const std::string& path) {
  TRY_ASSIGN(auto fd, open_descriptor(path, O_RDWR | O_CREAT));
  if (::flock(*fd, LOCK_EX | LOCK_NB) == 0) return fd;
  if (errno != EWOULDBLOCK) return base::fail(base::errno_error("cannot lock " + path, errno));
  return base::fail(base::Code::conflict, "another process has locked " + path + "; wait for it to finish");
}

base::Result<Descriptor> lock_directory(const std::string& path) {
  TRY(make_directory(path));
  auto lock = lock_file(path + "/.lock");
  if (lock || lock.error().code != base::Code::conflict) return lock;
  return base::fail(base::Code::conflict, "another backup is writing to " + path + "; wait for it to finish");
}

std::string numbered_path(const std::string& directory, uint64_t number, std::string_view suffix) {
  return directory + "/" + numbered_name(number, suffix);
}

base::Result<std::set<uint64_t>> list_numbered(const std::string& directory, std::string_view suffix) {
  std::set<uint64_t> numbers;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    const auto name = it->path().filename().string();
    uint32_t number = 0;
    std::from_chars(name.data(), name.data() + name.size(), number);
    if (name == numbered_name(number, suffix)) numbers.insert(number);
  }
  if (error.value() == ENOENT) return base::fail(base::Code::not_found, "directory " + directory + " does not exist");
  if (error) return base::fail(base::errno_error("cannot read backup directory " + directory, error.value()));
  return numbers;
}

base::Status remove_file(const std::string& path) {
  if (::unlink(path.c_str()) == 0 || errno == ENOENT) return base::ok();
  return base::fail(base::errno_error("cannot remove " + path, errno));
}

}  // namespace cantle::backup

#include "cmd/partc/backup/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <filesystem>

namespace cantle::backup {
namespace {

std::string file_stem(uint64_t number) {
  const auto digits = std::to_string(number);
  return std::string(6 - std::min<size_t>(6, digits.size()), '0') + digits;
}

base::Result<std::shared_ptr<const int>> open_descriptor(const std::string& path, int flags) {
  const int fd = ::open(path.c_str(), flags | O_CLOEXEC | O_NONBLOCK, 0660);
  if (fd < 0) return base::fail(base::errno_error("cannot open " + path, errno));
  return std::shared_ptr<const int>(new int(fd), [](const int* owned) {
    ::close(*owned);
    delete owned;
  });
}

base::Result<DataReader::ReadAt> file_reader(const std::string& path) {
  TRY_ASSIGN(const auto fd, open_descriptor(path, O_RDONLY));
  return DataReader::ReadAt([fd, path](uint64_t offset, size_t size) -> base::Result<std::string> {
    std::string bytes(size, '\0');
    for (size_t done = 0; done < bytes.size();) {
      const auto n = ::pread(*fd, &bytes[done], size - done, static_cast<off_t>(offset + done));
      if (n < 0 && errno != EINTR) return base::fail(base::errno_error("cannot read " + path, errno));
      if (n == 0) bytes.resize(done);
      if (n > 0) done += static_cast<size_t>(n);
    }
    return bytes;
  });
}

}  // namespace

base::Result<Directory> Directory::open(const std::string& path) {
  Directory directory(path);
  TRY(directory.list());
  if (directory.backups_.empty())
    return base::fail(base::Code::not_found, "no complete backup in " + path + ": it has no manifest");
  return directory;
}

base::Result<Directory> Directory::open_for_writing(const std::string& path) {
  std::error_code error;
  const bool created = std::filesystem::create_directories(path, error);
  if (error) return base::fail(base::errno_error("cannot create directory " + path, error.value()));
  // This fails only on file systems without modes. Each file is created with a restricted mode as well.
  if (created)
    std::filesystem::permissions(path, std::filesystem::perms::others_all | std::filesystem::perms::group_write,
                                 std::filesystem::perm_options::remove, error);
  Directory directory(path);
  TRY_ASSIGN(directory.lock_, open_descriptor(path + "/.lock", O_RDWR | O_CREAT));
  if (::flock(*directory.lock_, LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return base::fail(base::errno_error("cannot lock " + path, errno));
    return base::fail(base::Code::conflict, "another backup is writing to " + path + "; wait for it to finish");
  }
  if (const auto parent = open_descriptor(path + "/..", O_RDONLY); created && parent) ::fsync(**parent);
  TRY(directory.list());
  return directory;
}

base::Status Directory::list() {
  std::error_code error;
  for (std::filesystem::directory_iterator it(path_, error), end; !error && it != end; it.increment(error)) {
    const auto name = it->path().filename().string();
    uint32_t number = 0;
    std::from_chars(name.data(), name.data() + name.size(), number);
    if (name == file_stem(number) + ".manifest")
      backups_.insert(number);
    else if (name != file_stem(number) + ".zst")
      continue;
    highest_ = std::max<uint64_t>(highest_, number);
  }
  if (error.value() == ENOENT) return base::fail(base::Code::not_found, "directory " + path_ + " does not exist");
  if (error) return base::fail(base::errno_error("cannot read backup directory " + path_, error.value()));
  return base::ok();
}

std::string Directory::data_path(uint64_t number) const { return path_ + "/" + file_stem(number) + ".zst"; }
std::string Directory::manifest_path(uint64_t number) const { return path_ + "/" + file_stem(number) + ".manifest"; }

base::Result<Manifest> Directory::manifest(uint64_t number) const {
  const auto path = manifest_path(number);
  if (!backups_.contains(number)) return base::fail(base::Code::not_found, path + " is missing");
  TRY_ASSIGN(const auto read_at, file_reader(path));
  std::error_code ignored;  // the read reports it
  TRY_ASSIGN(const auto text,
             read_at(0, std::min<size_t>(std::filesystem::file_size(path, ignored), kManifestBytesMax)));
  auto parsed = parse_manifest(text);
  if (!parsed) return base::fail(std::move(parsed).error().wrap(path));
  if (parsed->number != number)
    return base::fail(base::Code::corrupt, path + " was renamed; it must be " + manifest_path(parsed->number));
  return parsed;
}

base::Result<ChainReader> Directory::read(const Manifest& last) const {
  std::vector<DataReader> files;
  for (auto link = last; files.size() < kChainMax;) {
    TRY_ASSIGN(auto read_at, file_reader(data_path(link.number)));
    files.emplace_back(data_path(link.number), std::move(read_at), link.data);
    if (link.base == 0) return ChainReader::open(std::move(files));
    const auto base_id = link.base_id;
    TRY_ASSIGN(link, manifest(link.base));
    if (link.id != base_id)
      return base::fail(base::Code::corrupt, manifest_path(link.number) + " belongs to another series of backups");
  }
  return base::fail(base::Code::corrupt, "the chain of backups is too long (limit " + std::to_string(kChainMax) + ")");
}

base::Status Directory::verify(const Manifest& last, const RecordSink& sink) const {
  TRY_ASSIGN(auto chain, read(last));
  uint64_t records = 0;
  TRY(chain.for_each([&](const Record& record) {
    records++;
    return sink(record);
  }));
  if (records == last.records) return base::ok();
  return base::fail(base::Code::corrupt, manifest_path(last.number) + " lists " + std::to_string(last.records) +
                                             " records, but the data files hold " + std::to_string(records));
}

}  // namespace cantle::backup

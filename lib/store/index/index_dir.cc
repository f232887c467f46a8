#include "lib/store/index/index_dir.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <optional>

#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/store/disk/position.h"
#include "lib/store/index/lmdb/lmdb_index.h"
#include "lib/store/index/rows.h"

namespace cantle::store {
namespace {

constexpr std::string_view kOwnerFile = "owner", kIndexMountFile = "index-mount";
constexpr size_t kOwnerBytesMax = 8192;

std::string owner_line(const std::string& server, const model::ClusterUuid& cluster) {
  return "server " + server + " of cluster " + model::to_string(cluster) + "\n";
}

// Empty if the file is missing or damaged. A damaged file must not keep the owner from starting.
std::string recorded_owner(const std::string& dir) {
  auto line = RealDisk(dir).read_whole(kOwnerFile, kOwnerBytesMax).value_or("");
  return line.starts_with("server ") && line.ends_with('\n') ? line : "";
}

// Empty if there is no index, or it is too damaged to tell.
std::string owner_in_index(const std::string& dir) {
  if (lmdb_identity(dir).empty()) return "";
  const auto index = open_lmdb(dir, {.write = false});
  if (!index) return index.error().code == base::Code::not_found ? "another program\n" : "";
  const auto reader = (*index)->reader();
  if (!reader->renew()) return "";
  const auto meta = read_meta(*reader).value_or(std::nullopt);
  return meta ? owner_line(meta->server, meta->cluster) : "";
}

base::Status expect_owner(const std::string& dir, std::string owner, const Identity& self) {
  if (owner.empty() || owner == owner_line(self.server.name, self.cluster)) return base::ok();
  owner.pop_back();
  return base::fail(base::Code::identity, "the index directory " + dir + " belongs to " + base::printable(owner) +
                                              ", not to " + self.server.name +
                                              "; give each server its own --index-dir, or empty the directory if its "
                                              "owner no longer exists");
}

std::optional<dev_t> device_of(const std::filesystem::path& path) {
  struct stat st {};
  return ::stat(path.c_str(), &st) == 0 ? std::optional(st.st_dev) : std::nullopt;
}

bool is_mount_point(const std::filesystem::path& path) {
  const auto device = device_of(path);
  return path == path.root_path() || (device && device != device_of(path.parent_path()));
}

std::filesystem::path resolved_path(const std::string& dir) {
  std::error_code ignored;
  const auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(dir, ignored), ignored);
  return path.has_filename() ? path : path.parent_path();
}

std::string mount_point_of(const std::string& dir) {
  auto path = resolved_path(dir);
  while (!is_mount_point(path)) path = path.parent_path();
  return path;
}

base::Status check_index_mounted(RealDisk& data, const std::string& dir) {
  const auto mount = data.read_whole(kIndexMountFile, kOwnerBytesMax).value_or("");
  const bool on_that_disk = !mount.empty() && (resolved_path(dir).string() + "/").starts_with(mount + "/");
  if (!on_that_disk || is_mount_point(mount) || !lmdb_identity(dir).empty()) return base::ok();
  return base::fail(base::Code::identity, "the index was on a disk mounted at " + base::printable(mount) +
                                              ", which is not mounted now; mount it or, to rebuild the index without "
                                              "it, delete " +
                                              data.root() + "/" + std::string(kIndexMountFile));
}

// A full disk must not prevent a start. The next start tries again.
void record_if_changed(RealDisk& disk, std::string_view file, const std::string& text) {
  if (disk.read_whole(file, kOwnerBytesMax).value_or("") == text) return;
  if (const auto done = text.empty() ? disk.remove(file) : disk.write_whole(file, text); !done)
    base::log(base::Level::warn, "index-dir-not-recorded", {{"error", to_string(done.error())}});
}

}  // namespace

base::Result<std::unique_ptr<IndexDir>> IndexDir::claim(RealDisk& data, const std::string& dir, const Identity& self) {
  TRY(check_index_mounted(data, dir));
  if (::mkdir(dir.c_str(), 0750) != 0 && errno != EEXIST)
    return base::fail(base::errno_error("creating " + dir, errno));
  const int fd = ::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return base::fail(base::errno_error("opening " + dir, errno));
  std::unique_ptr<IndexDir> claimed(new IndexDir(fd));
  const int lock_error = ::flock(fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;

  // Whatever is in the default place is this server's, because it holds the data directory.
  const bool in_data_dir = resolved_path(dir) == resolved_path(data.root()) / kIndexDir;
  auto owner = recorded_owner(dir);
  if (owner.empty() && !in_data_dir) owner = owner_in_index(dir);
  TRY(expect_owner(dir, owner, self));
  if (lock_error == EWOULDBLOCK)
    return base::fail(base::Code::conflict,
                      "another process is using the index directory " + dir + "; give each server its own --index-dir");
  if (lock_error != 0) return base::fail(base::errno_error("locking " + dir, lock_error));

  RealDisk index(dir);
  record_if_changed(index, kOwnerFile, owner_line(self.server.name, self.cluster));
  const auto mount = mount_point_of(dir);
  record_if_changed(data, kIndexMountFile, mount == "/" || mount == mount_point_of(data.root()) ? "" : mount);
  return claimed;
}

base::Status IndexDir::check_owner(const std::string& dir, const Identity& self) {
  return expect_owner(dir, recorded_owner(dir), self);
}

bool IndexDir::has_owner(const std::string& dir) { return !recorded_owner(dir).empty(); }

}  // namespace cantle::store

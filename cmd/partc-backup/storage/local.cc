// Storage in a local directory.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "cmd/partc-backup/storage/storage.h"
#include "lib/common/daemon/output_file.h"

namespace cantle::storage {
namespace {

base::Status injected_fault(std::string_view call, const std::string& path) {
  return fault_hook ? fault_hook(call, path) : base::ok();
}

class LocalUpload final : public Upload {
 public:
  LocalUpload(std::unique_ptr<daemon::OutputFile> file, std::string path)
      : file_(std::move(file)), path_(std::move(path)) {}

  WriteAt writer() override { return file_writer(file_->fd(), path_); }

  base::Status commit(uint64_t size) override {
    TRY(injected_fault("put", path_));
    if (::ftruncate(file_->fd(), static_cast<off_t>(size)) != 0)
      return base::fail(base::errno_error("cannot write " + path_, errno));
    TRY(file_->commit());
    ::posix_fadvise(file_->fd(), 0, 0, POSIX_FADV_DONTNEED);  // makes verification read from the disk
    return injected_fault("stored", path_);
  }

 private:
  std::unique_ptr<daemon::OutputFile> file_;
  std::string path_;
};

class LocalStorage final : public Storage {
 public:
  LocalStorage(std::string name, const Storage* parent) : Storage(std::move(name), parent), top_(parent == nullptr) {}

  base::Result<std::unique_ptr<Upload>> put(const std::string& name) override {
    TRY_ASSIGN(auto file, daemon::OutputFile::open(path_of(name), backup_file_mode(path())));
    TRY(inherit_owner(file->fd()));
    return std::make_unique<LocalUpload>(std::move(file), path_of(name));
  }

  base::Result<Object> get(const std::string& name) override {
    TRY(injected_fault("get", path_of(name)));
    return file_object(path_of(name));
  }

  base::Result<Names> list() override {
    TRY(injected_fault("list", path()));
    return list_directory(path(), [this] { return tick(); });
  }

  base::Result<Sizes> list_sizes() override {
    constexpr size_t kSizesPerTick = 256;
    TRY_ASSIGN(const auto names, list());
    Sizes sizes;
    for (const auto& name : names) {
      const auto path = path_of(name);
      if (struct stat file{}; ::stat(path.c_str(), &file) == 0)
        sizes.emplace(name, static_cast<uint64_t>(file.st_size));
      else if (errno == EACCES || errno == ELOOP)  // a link that is not ours must not fail the listing
        sizes.emplace(name, kUnknownSize);
      else if (errno != ENOENT)
        return base::fail(base::errno_error("cannot read " + path, errno));
      if ((sizes.size() + 1) % kSizesPerTick == 0) TRY(tick());
    }
    return sizes;
  }

  base::Status remove(const Names& names) override {
    for (const auto& name : names) {
      if (&name != names.data()) TRY(tick());
      TRY(injected_fault("delete", path_of(name)));
      TRY(remove_file(path_of(name)));
    }
    return daemon::sync_directory(path());
  }

  StoragePtr folder(const std::string& name) override { return std::make_shared<LocalStorage>(path_of(name), this); }

  base::Result<Lock> lock() override {
    if (!top_) {
      TRY(make_directory(path()));
      TRY_ASSIGN(const auto fd, open_descriptor(path(), O_RDONLY | O_DIRECTORY));
      TRY(inherit_owner(*fd));
    }
    TRY_ASSIGN(Lock held, lock_directory(path()));
    return held;
  }

  bool remote() const override { return false; }

 private:
  bool top_;
};

}  // namespace

StoragePtr open_local(const std::string& path) { return std::make_shared<LocalStorage>(path, nullptr); }

}  // namespace cantle::storage

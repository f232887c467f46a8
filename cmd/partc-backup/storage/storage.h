// Storage: a folder of named objects, in a local directory or on an rclone remote. There is no rename.
//
// Invariants
//   * An object appears complete or not at all, even if the writer is killed.
//   * An Object stays readable after it is removed, unless another host removes it from a network file system.
//   * not_found and corrupt describe the stored data. Other errors may be transient and say nothing about it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/control/changes/local_files.h"

namespace cantle::io {
class Loop;
}

namespace cantle::storage {

using Names = std::vector<std::string>;
using Sizes = std::map<std::string, uint64_t>;         // in bytes, by name
using Checksums = std::map<std::string, std::string>;  // in hexadecimal, by name
constexpr uint64_t kUnknownSize = UINT64_MAX;
Names names_in(const Sizes& sizes);
using Tick = std::function<base::Status()>;

// An object that is being written. It is discarded unless it is committed.
class Upload {
 public:
  virtual ~Upload() = default;
  virtual WriteAt writer() = 0;
  // Stores the first `size` bytes. After an error, the object may or may not exist.
  virtual base::Status commit(uint64_t size) = 0;
};

class Storage;
using StoragePtr = std::shared_ptr<Storage>;

class Storage {
 public:
  virtual ~Storage() = default;

  virtual base::Result<std::unique_ptr<Upload>> put(const std::string& name) = 0;
  virtual base::Result<Object> get(const std::string& name) = 0;
  // Objects and folders, in any order. A folder that does not exist is empty.
  virtual base::Result<Names> list() = 0;
  // The same with the size of each object, without reading it. The size of a folder means nothing.
  virtual base::Result<Sizes> list_sizes() = 0;
  // The checksums that the storage can report without sending the objects. Other names are left out.
  virtual base::Result<Checksums> checksums(const Names&) { return Checksums{}; }
  // In any order. A missing object is no error.
  virtual base::Status remove(const Names& names) = 0;
  // Announces calls of get(), so that a remote can fetch the objects together.
  virtual base::Status prefetch(const Names&) { return base::ok(); }

  virtual StoragePtr folder(const std::string& name) = 0;
  // Excludes other writers while the result exists, and creates the folder. conflict: there is another writer.
  using Lock = std::shared_ptr<const void>;
  virtual base::Result<Lock> lock() = 0;
  // A writer calls this often, because the lock on a remote expires.
  virtual base::Status renew_lock() { return base::ok(); }

  virtual bool remote() const = 0;
  std::string scratch_directory() const { return remote() ? temporary_directory() : path_; }
  const std::string& path() const { return path_; }
  std::string path_of(const std::string& name) const;
  base::Status put_bytes(const std::string& name, std::string_view bytes);
  // For the holder of the lock: removes the partial uploads among `names`.
  base::Status remove_partial(Names names);

  // Long calls on any folder of this storage call `next` often, and fail if it does. It may use the storage.
  void set_tick(Tick next) { ticker_->tick = std::move(next); }
  base::Status tick();

 protected:
  Storage(std::string name, const Storage* parent)
      : path_(std::move(name)), ticker_(parent != nullptr ? parent->ticker_ : std::make_shared<Ticker>()) {}

 private:
  struct Ticker {
    Tick tick;
    bool running = false;
  };
  std::string path_;
  std::shared_ptr<Ticker> ticker_;
};

constexpr size_t kPrefetchMax = 256;

inline bool is_damage(const base::Error& error) {
  return error.code == base::Code::not_found || error.code == base::Code::corrupt;
}

struct RemoteOptions {
  io::Loop& loop;          // runs while a call waits
  base::Duration timeout;  // without progress
  std::function<void(const std::string&)> notify;
};

StoragePtr open_local(const std::string& path);
// `path` is REMOTE:PATH.
StoragePtr open_remote(const std::string& path, const RemoteOptions& options);

// Lets tests fail the calls of local storage.
// Called before "put", "get", "list" and "delete", and with "stored" after a put took effect. An error fails the call.
inline std::function<base::Status(std::string_view call, const std::string& path)> fault_hook;

}  // namespace cantle::storage

// IndexDir: the lock on an index directory, and the record of the server that owns it.
//
//   TRY_ASSIGN(const auto claim, IndexDir::claim(data_disk, "/ssd/p1", identity));  // before opening the index
//
// partd replaces an index that it cannot use, so it must first be sure that the index is its own. The owner is in
// DIR/owner. An index from before that file existed names its server in its meta row.
//
// If the index is on a disk of its own, the data directory records the mount point in `index-mount`. That tells a
// disk that is not mounted from an index that was deleted in order to rebuild it.
#pragma once

#include <memory>
#include <string>

#include "lib/common/base/fd.h"
#include "lib/common/base/result.h"
#include "lib/store/disk/data_dir.h"
#include "lib/store/disk/disk.h"

namespace cantle::store {

class IndexDir {
 public:
  // Creates `dir` if necessary. identity: it belongs to another server, or its disk is not mounted. conflict: another
  // process has claimed it. On either error, the directory is unchanged.
  static base::Result<std::unique_ptr<IndexDir>> claim(RealDisk& data, const std::string& dir, const Identity& self);
  // For readers. identity: `dir` belongs to another server than `self`.
  static base::Status check_owner(const std::string& dir, const Identity& self);
  static bool has_owner(const std::string& dir);

 private:
  explicit IndexDir(int fd) : fd_(fd) {}
  base::Fd fd_;  // the directory itself is locked, which works on a full disk too
};

}  // namespace cantle::store

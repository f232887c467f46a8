// MirrorDirectory: a mirror's state, the last segment of each direction, and the locks by which a command takes over
// from the running mirror.
#pragma once

#include "cmd/partc-backup/backup/files.h"
#include "cmd/partc-backup/backup/segment.h"
#include "cmd/partc-backup/mirror/state.h"
#include "lib/common/io/loop.h"

namespace cantle::mirror {

class MirrorDirectory {
 public:
  explicit MirrorDirectory(std::string path) : path_(std::move(path)) {}

  // For partc mirror run: waits for a command to finish. conflict: another mirror is running.
  base::Status lock_to_run(io::Loop& loop);
  // Asks a running mirror to pause, and waits for that.
  base::Status lock_for_command(io::Loop& loop, base::Duration timeout);
  // cancelled: a command wants the directory.
  base::Status poll() const;

  bool exists() const;
  base::Status load();
  base::Status save(State state);
  const State& state() const { return state_; }

  const std::string& path() const { return path_; }
  std::string segment_path(size_t from_site) const;
  // Nothing if no instant has been stored.
  base::Result<std::optional<backup::SegmentReader>> segment(size_t from_site) const;

 private:
  std::string state_path() const { return path_ + "/mirror"; }
  std::string request_path() const { return path_ + "/.request"; }

  std::string path_;
  backup::Descriptor request_, lock_;
  State state_;
};

}  // namespace cantle::mirror

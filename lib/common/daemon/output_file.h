// OutputFile: writes a file that replaces the previous one atomically.
//
// Until commit(), the path keeps its old content, even if the process is killed. The new file inherits the mode and,
// where permitted, the owner of the old one. Symbolic links are followed. Pipes, devices and paths that name an open
// descriptor, such as /dev/stdout, cannot be replaced and are written directly.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::daemon {

class OutputFile {
 public:
  // `mode`, less the umask, applies if the file does not exist yet. The default is private, because most output
  // files hold records.
  static base::Result<std::unique_ptr<OutputFile>> open(const std::string& path, unsigned mode = 0600);
  ~OutputFile();
  OutputFile(const OutputFile&) = delete;
  OutputFile& operator=(const OutputFile&) = delete;

  int fd() const { return fd_; }
  // Syncs the data and moves it into place. Later writes extend the visible file; later commits only report
  // delayed write errors.
  base::Status commit();

 private:
  OutputFile() = default;

  int fd_ = -1;
  std::string target_;  // empty if there is nothing to commit
  std::string directory_, temporary_;
  bool temporary_exists_ = false;
};

base::Status replace_file(const std::string& path, std::string_view content, unsigned mode = 0644);
// Does nothing if the directory is not readable, or if its file system cannot sync directories.
base::Status sync_directory(const std::string& path);

}  // namespace cantle::daemon

#include "lib/api/libuv_pipe.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <mutex>

#include "lib/common/io/loop.h"

namespace cantle::api {
namespace {

// Runs in fork handlers, so it only makes system calls.
class LibuvPipe {
 public:
  // Finds nothing if the application has used libuv before: the pipe is then its own.
  void open() {
    std::array<int, 8> free{};
    for (int& fd : free) fd = placeholder();
    for (const int fd : free) ::close(fd);
    { const io::Loop first; }
    size_t found = 0;
    for (const int fd : free)
      if (found < ends_.size() && pipe_inode(fd) != 0) ends_[found++].number = fd;
    inode_ = pipe_inode(ends_[0].number);
    known_ = found == ends_.size() && inode_ == pipe_inode(ends_[1].number);
  }

  // libuv's fork handler, which replaces the pipe, runs between these two.
  void before_replacement() {
    if (!known_) return;
    move_files_aside();
    for (const auto& end : ends_) ::close(end.number);
    // The new pipe gets the lowest free numbers, which must not be those of the standard streams.
    int fd = placeholder();
    for (; fd >= 0 && fd <= STDERR_FILENO; fd = placeholder()) borrowed_[fd] = true;
    next_ = {fd, placeholder()};
    for (const int number : next_) ::close(number);
  }
  void after_replacement() {
    if (!known_) return;
    inode_ = pipe_inode(next_[0]);
    restore_files();
    ends_ = {End{next_[0]}, End{next_[1]}};
    for (int fd = 0; fd <= STDERR_FILENO; ++fd)
      if (borrowed_[fd]) ::close(fd);
    borrowed_ = {};
  }

  // libuv's destructor would close the files before stdio has flushed them. It does nothing after a shutdown.
  void at_exit() {
    if (!known_ || !move_files_aside()) return;
    uv_library_shutdown();
    restore_files();
  }

 private:
  struct End {
    int number = -1;
    int file = -1;  // a copy of the application's file with that number
    bool close_on_exec = false;
  };

  static int placeholder() { return ::open("/", O_PATH | O_CLOEXEC); }
  static ino_t pipe_inode(int fd) {
    struct stat status {};
    return ::fstat(fd, &status) == 0 && S_ISFIFO(status.st_mode) ? status.st_ino : 0;
  }

  bool move_files_aside() {
    for (auto& end : ends_) {
      if (pipe_inode(end.number) == inode_) continue;
      end.close_on_exec = ::fcntl(end.number, F_GETFD) == FD_CLOEXEC;
      end.file = ::fcntl(end.number, F_DUPFD_CLOEXEC, ends_[1].number + 1);
    }
    return std::ranges::any_of(ends_, [](const End& end) { return end.file >= 0; });
  }
  void restore_files() {
    for (auto& end : ends_) {
      if (end.file < 0) continue;
      ::dup3(end.file, end.number, end.close_on_exec ? O_CLOEXEC : 0);
      ::close(end.file);
      end.file = -1;
    }
  }

  bool known_ = false;
  std::array<End, 2> ends_{};  // the numbers that libuv will close, in ascending order
  ino_t inode_ = 0;
  std::array<int, 2> next_{};
  std::array<bool, STDERR_FILENO + 1> borrowed_{};
};

constinit LibuvPipe libuv_pipe;

}  // namespace

// A child runs its fork handlers in the order in which they were registered.
void guard_libuv_pipe() {
  static std::mutex mutex;
  static bool begun = false, finished = false;
  const std::lock_guard lock(mutex);
  if (finished) return;
  if (!begun) pthread_atfork(nullptr, nullptr, [] { libuv_pipe.before_replacement(); });
  begun = true;
  libuv_pipe.open();
  pthread_atfork(nullptr, nullptr, [] { libuv_pipe.after_replacement(); });
  (void)std::atexit([] { libuv_pipe.at_exit(); });
  finished = true;
}

}  // namespace cantle::api

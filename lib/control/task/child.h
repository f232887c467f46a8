// Runs another program. Except with start_isolated(), the kernel kills it when the thread that started it ends, so it
// never outlives this process.
//
//   Child child;
//   TRY(child.start({"rclone", "version"}, {.streams = {{in, out, err}}}));
//   TRY_ASSIGN(const auto status, child.poll());  // empty while it runs
//
// Threads: use these from one thread only.
#pragma once

#include <sys/types.h>

#include <array>
#include <csignal>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::daemon {

constexpr int kExitNotExecuted = 127;

struct ChildOptions {
  std::optional<std::array<int, 3>> streams{};                 // its stdin, stdout and stderr; default: ours
  std::function<bool(std::string_view variable)> withholds{};  // gets NAME=VALUE; true hides it from the child
  bool restore_sigpipe = false;                                // otherwise it inherits an ignored SIGPIPE
  const sigset_t* signal_mask = nullptr;                       // default: ours
  // Runs in the child, with errno, if the program cannot be executed. Returns the exit status to use instead of
  // kExitNotExecuted.
  std::function<int(int error)> on_exec_error{};
};

// Searches PATH for the first word. The caller must reap the process.
base::Result<pid_t> spawn_process(std::vector<std::string> command, const ChildOptions& options);
// Converts a status of waitpid() as a shell does: signal N gives 128 + N.
int shell_exit_status(int wait_status);

// Owns one process, and kills it on destruction. Starting it removes any handler of SIGCHLD.
class Child {
 public:
  Child() { instances_++; }
  ~Child();
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  base::Status start(std::vector<std::string> command, const ChildOptions& options);
  // For a large server: it neither copies the address space nor searches PATH. The child gets default signal handling,
  // and no descriptor but `error_stream`, as its stderr. It outlives this process if that is killed.
  base::Status start_isolated(std::vector<std::string> command, int error_stream);
  // The shell_exit_status() once the process has ended. Does not wait. Do not call it again after that.
  base::Result<std::optional<int>> poll();
  pid_t pid() const { return pid_; }

 private:
  static inline int instances_ = 0;
  std::string name_;
  pid_t pid_ = 0;
};

}  // namespace cantle::daemon

#include "cmd/partc/lock/command_tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <set>

#include "lib/common/base/printable.h"
#include "lib/common/daemon/process/child.h"
#include "lib/common/io/init_process.h"

namespace cantle::partc {
namespace {

// Returns 0 if the process is gone.
pid_t parent_process(int proc, const char* pid) {
  char stat[256] = "";  // "PID (NAME) STATE PARENT ..."; the name may contain any character
  const int directory = ::openat(proc, pid, O_PATH | O_CLOEXEC);
  const int file = ::openat(directory, "stat", O_RDONLY | O_CLOEXEC);
  (void)!::read(file, stat, sizeof stat - 1);
  ::close(file);
  ::close(directory);
  const char* name_end = std::strrchr(stat, ')');
  return name_end != nullptr && std::strlen(name_end) > 4 ? std::atoi(name_end + 4) : 0;
}

// Calls visit(pid, parent). It does not allocate, so a signal handler may use it.
template <class Visit>
void for_each_process(Visit visit) {
  const int proc = ::open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (proc < 0) return;
  alignas(dirent64) char entries[4096];
  for (ssize_t size = 0; (size = ::getdents64(proc, entries, sizeof entries - sizeof(dirent64))) > 0;)
    for (ssize_t at = 0; at < size;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries + at);
      at += entry->d_reclen;
      if (const pid_t pid = std::atoi(entry->d_name); pid > 0) visit(pid, parent_process(proc, entry->d_name));
    }
  ::close(proc);
}

// Each round kills the children of this process, which then inherits theirs.
void kill_tree_and_crash(int number) {
  constexpr int kRounds = 200, kPauseMs = 10;
  for (int round = 0, reaped = 0; round < kRounds && reaped == 0; ++round) {
    for_each_process([self = ::getpid()](pid_t pid, pid_t parent) {
      if (parent == self) ::kill(pid, SIGKILL);
    });
    ::poll(nullptr, 0, kPauseMs);
    while ((reaped = ::waitpid(-1, nullptr, WNOHANG)) > 0) continue;
  }
  io::end_by_signal(number);
}

}  // namespace

base::Status CommandTree::start(std::vector<std::string> arguments) {
  const auto name = base::excerpt(arguments.at(0));
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  for (const int number : kCrashSignals) std::signal(number, kill_tree_and_crash);
  const auto report = [&](int error) {
    ::dprintf(STDERR_FILENO, "partc: cannot run %s: %s\n", name.c_str(), std::strerror(error));
    return error == ENOENT ? 127 : 126;
  };
  TRY_ASSIGN(command_, daemon::spawn_process(std::move(arguments), {.restore_sigpipe = true, .on_exec_error = report}));
  return base::ok();
}

bool CommandTree::reap() {
  for (;;) {
    int status = 0;
    const pid_t pid = ::waitpid(-1, &status, WNOHANG);
    if (pid <= 0) return pid == 0;
    if (pid != command_ || exit_status_) continue;
    killed_ = WIFSIGNALED(status);
    exit_status_ = daemon::shell_exit_status(status);
  }
}

void CommandTree::signal_command(int number) const {
  if (!exit_status_) ::kill(command_, number);
}

void CommandTree::signal_all(int number) const {
  std::multimap<pid_t, pid_t> children;
  for_each_process([&](pid_t pid, pid_t parent) { children.emplace(parent, pid); });
  std::set<pid_t> found;
  if (!exit_status_) found.insert(command_);  // even without /proc
  std::vector<pid_t> parents{::getpid(), found.empty() ? ::getpid() : command_};
  while (!parents.empty()) {
    const auto [first, last] = children.equal_range(parents.back());
    parents.pop_back();
    for (auto it = first; it != last; ++it)
      if (found.insert(it->second).second) parents.push_back(it->second);
  }
  for (const pid_t pid : found) ::kill(pid, number);
}

}  // namespace cantle::partc

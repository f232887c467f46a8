#include "cmd/partc/lock/command_tree.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <set>

#include "lib/base/printable.h"

namespace cantle::partc {
namespace {

std::multimap<pid_t, pid_t> children_by_parent() {
  std::multimap<pid_t, pid_t> children;
  std::error_code error;
  for (std::filesystem::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    const pid_t pid = std::atoi(it->path().filename().c_str());
    std::string stat;  // "PID (NAME) STATE PARENT ..."; the name may contain any character
    if (pid > 0) std::getline(std::ifstream(it->path() / "stat"), stat, '\0');
    if (const size_t at = stat.rfind(')'); at != std::string::npos && at + 4 < stat.size())
      children.emplace(std::atoi(stat.c_str() + at + 4), pid);
  }
  return children;
}

}  // namespace

base::Status CommandTree::start(std::vector<std::string> arguments) {
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (auto& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  const auto name = base::excerpt(arguments.at(0));
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  const pid_t parent = ::getpid();
  command_ = ::fork();
  if (command_ < 0) return base::fail(base::errno_error("cannot start " + name, errno));
  if (command_ > 0) return base::ok();
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != parent) ::_exit(1);
  std::signal(SIGPIPE, SIG_DFL);
  ::execvp(argv[0], argv.data());
  const int error = errno;
  ::dprintf(STDERR_FILENO, "partc: cannot run %s: %s\n", name.c_str(), std::strerror(error));
  ::_exit(error == ENOENT ? 127 : 126);
}

bool CommandTree::reap() {
  for (;;) {
    int status = 0;
    const pid_t pid = ::waitpid(-1, &status, WNOHANG);
    if (pid <= 0) return pid == 0;
    if (pid != command_ || exit_status_) continue;
    killed_ = WIFSIGNALED(status);
    exit_status_ = killed_ ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
  }
}

void CommandTree::signal_all(int number) const {
  const auto children = children_by_parent();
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

#include "cmd/partc/lock/run_locked.h"

#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <list>

#include "cmd/partc/lock/command_tree.h"
#include "cmd/partc/points.h"
#include "lib/client/await.h"
#include "lib/client/lock/lock.h"
#include "lib/daemon/duration.h"
#include "lib/io/loop.h"
#include "lib/io/signal.h"

namespace cantle::partc {
namespace {

constexpr base::Duration kKillWait = std::chrono::seconds(10), kKillRepeat = std::chrono::milliseconds(50);

base::Result<client::LockOptions> parse_lock_options(const LockFlags& flags) {
  client::LockOptions options{.owner = flags.owner};
  TRY_ASSIGN(options.ttl, daemon::parse_duration(flags.lock_ttl));
  TRY_ASSIGN(options.timeout, daemon::parse_duration(flags.timeout));
  if (!flags.wait.empty()) {
    TRY_ASSIGN(options.wait, daemon::parse_duration(flags.wait));
  }
  return options;
}

void run_until(io::Loop& loop, const std::function<bool()>& done) {
  while (!loop.run_for(std::chrono::hours(1), done)) continue;
}

bool is_ignored(int number) {
  struct sigaction action {};
  return ::sigaction(number, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

// The terminal sends these signals to the whole foreground process group, which includes the command.
bool came_from_terminal(int number) {
  if (number != SIGINT && number != SIGQUIT) return false;
  const int terminal = ::open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  if (terminal < 0) return false;
  const bool foreground = ::tcgetpgrp(terminal) == ::getpgrp();
  ::close(terminal);
  return foreground;
}

// Returns false if a process survives, for example because it belongs to another user.
bool stop_tree(io::Loop& loop, CommandTree& tree, base::Duration grace) {
  const auto ended = [&] { return !tree.reap(); };
  tree.signal_all(SIGTERM);
  if (loop.run_for(grace, ended)) return true;
  for (const auto deadline = loop.now() + kKillWait; loop.now() < deadline;) {
    tree.signal_all(SIGKILL);
    if (loop.run_for(kKillRepeat, ended)) return true;
  }
  return false;
}

// Runs the command until it ends or `lost` is set, and returns its exit status.
base::Result<int> supervise(io::Loop& loop, const LockFlags& flags, base::Duration grace,
                            const std::optional<base::Error>& lost) {
  CommandTree tree;
  bool interrupted = false;
  std::list<io::Signal> handlers;
  handlers.emplace_back(loop, SIGCHLD, [&] { tree.reap(); });
  for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM})
    if (!is_ignored(number))
      handlers.emplace_back(loop, number, [&, number] {
        interrupted = true;
        if (!came_from_terminal(number)) tree.signal_all(number);
      });
  TRY(tree.start(flags.command));
  run_until(loop, [&] { return lost || tree.exit_status(); });
  // A command that ends normally may leave background processes on purpose.
  if ((lost || interrupted || tree.killed()) && !stop_tree(loop, tree, grace))
    return base::fail(base::Code::io_error, "cannot stop all processes of the command; they run without the lock");
  return tree.exit_status().value_or(daemon::kExitFailed);
}

}  // namespace

base::Result<int> run_locked(Tool& tool, const LockFlags& flags) {
  TRY_ASSIGN(const auto options, parse_lock_options(flags));
  TRY_ASSIGN(auto key, parse_key(flags.key, flags));
  TRY(add_point(tool, flags, {&key, 1}));
  TRY_ASSIGN(auto* client, tool.client({.deadline = options.timeout}));
  auto& loop = tool.loop();
  const auto lock = std::make_shared<client::Lock>(*client, flags.table, key, options);
  std::optional<base::Result<model::Version>> token;
  std::optional<base::Error> lost;
  lock->acquire([&](base::Result<model::Version> result) { token = std::move(result); },
                [&](const base::Error& why) { lost = why; });
  run_until(loop, [&] { return token.has_value(); });
  const auto release = [&] {
    return client::await<base::Nothing>(loop, options.timeout + kSlack, [&](auto done) { lock->release(done); });
  };
  if (!*token) {
    (void)release();  // in case a write with an unknown outcome took effect
    return base::fail(token->error());
  }
  ::setenv("CANTLE_LOCK_TOKEN", to_string(**token).c_str(), 1);
  // The lock is given up with a third of its TTL left, so SIGKILL comes before the record expires.
  auto status = supervise(loop, flags, options.ttl / 5, lost);
  const auto released = release();
  if (!status || released) return status;
  if (released.error().code == base::Code::condition_failed)
    return base::fail(base::Code::cancelled, "lost the lock while the command was running: " + released.error().text);
  tool.report(released.error().code, "cannot release the lock, so it will expire: " + released.error().text);
  return status;
}

}  // namespace cantle::partc

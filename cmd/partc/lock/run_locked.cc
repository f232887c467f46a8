#include "cmd/partc/lock/run_locked.h"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <list>
#include <map>
#include <utility>

#include <array>
#include "cmd/partc/key_hint.h"
#include "cmd/partc/lock/command_tree.h"
#include "cmd/partc/points.h"
#include "lib/client/await.h"
#include "lib/client/json/txn_json.h"
#include "lib/client/lock/lock.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/signal.h"
#include "lib/common/io/timer.h"

namespace cantle::partc {
namespace {

// SignalForwarder: passes one kind of signal on to a command, so that each of its processes gets it once.
//
// Many programs take a second SIGTERM or SIGINT as an order to abort. The command gets a signal directly if the sender
// addresses the process group, as a shell and a terminal do, or every process in turn, as systemd does. So the
// forwarder waits briefly, to let such a signal reach the helper processes too; see guard.h.
class SignalForwarder {
 public:
  // At most one per signal number.
  SignalForwarder(io::Loop& loop, CommandTree& tree, int number, bool to_descendants);

  bool received() const { return received_; }
  // A signal has arrived and is not yet passed on.
  bool pending() const;

 private:
  const int number_;
  bool received_ = false;
  io::Timer delay_;
  io::Signal handler_;
};

constexpr base::Duration kForwardDelay = std::chrono::milliseconds(100);

// libuv does not report who sent a signal, so its handler is wrapped. Indexed by signal number.
struct SignalOrigin {
  void (*loop_handler)(int) = nullptr;
  std::atomic<unsigned> direct_count = 0;
  std::atomic<bool> relayed = false;
};
std::array<SignalOrigin, NSIG> g_signal_origins;

void record_signal_origin(int number, siginfo_t* info, void*) {
  auto& origin = g_signal_origins[number];
  // The terminal sends these signals to the whole foreground process group, which includes the command.
  const bool from_terminal = info->si_code == SI_KERNEL && (number == SIGINT || number == SIGQUIT);
  if (info->si_code == SI_QUEUE && info->si_int == kRelayedSignal)
    origin.relayed = true;
  else if (!from_terminal)
    ++origin.direct_count;
  origin.loop_handler(number);
}

SignalForwarder::SignalForwarder(io::Loop& loop, CommandTree& tree, int number, bool to_descendants)
    : number_(number),
      delay_(loop,
             [&tree, number, to_descendants] {
               const unsigned direct_count = g_signal_origins[number].direct_count.exchange(0);
               if (g_signal_origins[number].relayed.exchange(false) || direct_count > 0)
                 tree.forward({.number = number, .to_descendants = to_descendants, .direct_count = direct_count});
             }),
      handler_(loop, number, [this] {
        received_ = true;
        if (!delay_.active()) delay_.start(kForwardDelay);
      }) {
  struct sigaction action {};
  if (::sigaction(number, nullptr, &action) != 0 || action.sa_handler == SIG_IGN || action.sa_handler == SIG_DFL)
    return;
  g_signal_origins[number].loop_handler = action.sa_handler;
  action.sa_flags |= SA_SIGINFO;
  action.sa_sigaction = record_signal_origin;
  ::sigaction(number, &action, nullptr);
}

bool SignalForwarder::pending() const { return delay_.active() || g_signal_origins[number_].direct_count > 0; }

constexpr base::Duration kKillRepeat = std::chrono::milliseconds(50);
constexpr base::Duration kQuietLockWait = std::chrono::seconds(3);
constexpr base::Duration kInterruptPoll = std::chrono::milliseconds(100), kInterruptWait = std::chrono::seconds(1);
constexpr base::Duration kSuspendGrace = std::chrono::milliseconds(100);  // for the command to restore the terminal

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

// Holds back the first SIGINT or SIGTERM until it is destroyed, so that a waiter can leave the lock's queue.
class DeferredInterrupt {
 public:
  DeferredInterrupt() {
    struct sigaction action {};
    action.sa_handler = [](int number) { received_ = number; };
    action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
    for (const int number : {SIGINT, SIGTERM})
      if (!is_ignored(number)) ::sigaction(number, &action, &before_[number]);
  }
  DeferredInterrupt(const DeferredInterrupt&) = delete;
  DeferredInterrupt& operator=(const DeferredInterrupt&) = delete;
  ~DeferredInterrupt() {
    for (const auto& [number, action] : before_) ::sigaction(number, &action, nullptr);
    if (received()) ::raise(received_);
  }

  static bool received() { return received_ != 0; }

 private:
  static inline std::atomic<int> received_ = 0;
  std::map<int, struct sigaction> before_;
};

// Waits for the processes, and kills them after `grace`. Returns false if one survives, such as another user's.
bool stop_tree(io::Loop& loop, CommandTree& tree, base::Duration grace, const std::function<void()>& each_turn) {
  const auto ended = [&] {
    each_turn();
    return !tree.reap();
  };
  if (loop.run_for(grace, ended)) return true;
  for (const auto deadline = loop.now() + kKillWait; loop.now() < deadline;) {
    tree.signal_all(SIGKILL);
    if (loop.run_for(kKillRepeat, ended)) return true;
  }
  return false;
}

// The signals that end a process by default, other than crashes and requests to terminate.
std::vector<int> application_signals() {
  std::vector<int> numbers{SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGIO, SIGPWR, SIGXCPU, SIGXFSZ};
#ifdef SIGSTKFLT
  numbers.push_back(SIGSTKFLT);
#endif
  for (int number = SIGRTMIN; number <= SIGRTMAX; ++number) numbers.push_back(number);
  return numbers;
}

// A suspended process cannot renew the lock, so the command is suspended too. Returns when this process continues.
void suspend_with_tree(io::Loop& loop, const CommandTree& tree, const client::Lock& lock, int number) {
  tree.signal_all(SIGSTOP);
  tree.signal_all(SIGSTOP);  // reaches the children that were started during the first pass
  struct sigaction by_default {
  }, handler{};
  by_default.sa_handler = SIG_DFL;
  ::sigaction(number, &by_default, &handler);
  ::raise(number);
  ::sigaction(number, &handler, nullptr);
  tree.signal_all(loop.refresh_now() < lock.held_until()->load() ? SIGCONT : SIGKILL);
}

std::string describe_holder(const base::Result<model::GetReply>& record) {
  if (!record) return record.error().code == base::Code::not_found ? "" : ": " + record.error().text;
  if (proto::lock::is_reservation(record->value)) return ", which is reserved for an earlier waiter";
  if (record->expires_ms) return ", which is held by " + base::excerpt(record->value);
  return ": its record " + base::excerpt(record->value) + " never expires; delete it or use another key";
}

// Runs the command until it ends or `lost` is set, and returns its exit status.
base::Result<int> supervise(io::Loop& loop, const LockFlags& flags, const client::Lock& lock, base::Duration grace,
                            const std::optional<base::Error>& lost) {
  CommandTree tree;
  std::list<io::Signal> handlers;
  handlers.emplace_back(loop, SIGCHLD, [&] { tree.reap(); });
  std::list<SignalForwarder> forwarders;
  for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM})
    if (!is_ignored(number)) forwarders.emplace_back(loop, tree, number, /*to_descendants=*/true);
  for (const int number : application_signals())
    if (!is_ignored(number)) forwarders.emplace_back(loop, tree, number, /*to_descendants=*/false);
  int suspend_by = 0;
  io::Timer suspend(loop, [&] { suspend_with_tree(loop, tree, lock, std::exchange(suspend_by, 0)); });
  for (const int number : {SIGTSTP, SIGTTIN, SIGTTOU})
    if (!is_ignored(number))
      handlers.emplace_back(loop, number, [&, number] {
        if (std::exchange(suspend_by, number) == 0) suspend.start(kSuspendGrace);
      });
  handlers.emplace_back(loop, SIGCONT, [&] {
    suspend_by = 0;
    suspend.stop();
  });
  // If this process stalls, the guard sends SIGKILL at the time at which stop_tree() would have.
  const auto follow_renewals = [&] { tree.extend_deadline(lock.held_until()->load() + grace); };
  follow_renewals();
  TRY(tree.start(flags.command));
  run_until(loop, [&] {
    follow_renewals();
    return lost || (tree.exit_status() && std::ranges::none_of(forwarders, &SignalForwarder::pending));
  });
  // A command that ends normally may leave background processes on purpose.
  if (lost || tree.killed() || std::ranges::any_of(forwarders, &SignalForwarder::received)) {
    lost ? tree.signal_all(SIGTERM) : tree.terminate_rest();
    if (!stop_tree(loop, tree, grace, follow_renewals)) return base::fail(base::Code::io_error, kSurvivorsText);
  }
  return tree.exit_status().value_or(daemon::kExitFailed);
}

}  // namespace

base::Result<int> run_locked(Tool& tool, const LockFlags& flags) {
  TRY_ASSIGN(const auto options, parse_lock_options(flags));
  auto key = flags.key;
  TRY_ASSIGN(const size_t dimensions, add_point(tool, flags, {&key, 1}));
  TRY_ASSIGN(auto* client, tool.client({.deadline = options.timeout}));
  suggest_escaped_if_absent(tool, *client, flags);
  auto& loop = tool.loop();
  const auto lock = std::make_shared<client::Lock>(*client, flags.table, key, options);
  std::optional<base::Result<model::Version>> token;
  std::optional<base::Error> lost;
  std::optional<DeferredInterrupt> interrupt(std::in_place);
  lock->acquire([&](base::Result<model::Version> result) { token = std::move(result); },
                [&](const base::Error& why) { lost = why; });
  const base::Lifetime lifetime;
  const auto settled = [&] { return token || DeferredInterrupt::received(); };
  const auto quiet_until = loop.now() + kQuietLockWait;
  while (!loop.run_for(kInterruptPoll, settled) && loop.now() < quiet_until) continue;
  if (!settled())
    client->get(flags.table, key, {.level = model::Level::linearizable, .timeout = kQuietLockWait},
                lifetime.guard([&](const base::Result<model::GetReply>& record) {
                  if (!token) warn("waiting for lock " + base::excerpt(flags.key) + describe_holder(record));
                }));
  while (!loop.run_for(kInterruptPoll, settled)) continue;
  if (DeferredInterrupt::received())
    (void)client::await<base::Nothing>(loop, kInterruptWait, [&](auto done) { lock->release(done); });
  interrupt.reset();
  const auto release = [&] {
    return client::await<base::Nothing>(loop, options.timeout + kSlack, [&](auto done) { lock->release(done); });
  };
  if (!*token) {
    (void)release();  // leaves the queue, and undoes a write with an unknown outcome
    if (flags.busy_status && token->error().code == base::Code::condition_failed) return *flags.busy_status;
    return base::fail(token->error());
  }
  ::setenv("CANTLE_LOCK_TOKEN", to_string(**token).c_str(), 1);
  ::setenv("CANTLE_LOCK_CHECK", client::lock_check_json(flags.table, key, dimensions, lock->value()).c_str(), 1);
  // The lock is given up with a third of its TTL left, so SIGKILL comes before the record expires.
  auto status = supervise(loop, flags, *lock, options.ttl / 5, lost);
  const auto released = release();
  if (!status || released) return status;
  if (released.error().code == base::Code::condition_failed)
    return base::fail(base::Code::cancelled, "lost the lock while the command was running: " + released.error().text);
  tool.report(released.error().code, "cannot release the lock, so it will expire: " + released.error().text);
  return status;
}

}  // namespace cantle::partc

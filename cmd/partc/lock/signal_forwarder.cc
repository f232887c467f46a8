#include "cmd/partc/lock/signal_forwarder.h"

#include <array>
#include <atomic>
#include <csignal>

namespace cantle::partc {
namespace {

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

}  // namespace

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

}  // namespace cantle::partc

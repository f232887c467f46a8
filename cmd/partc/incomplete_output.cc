#include "cmd/partc/incomplete_output.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <csignal>
#include <string>

#include "lib/common/daemon/descriptor.h"
#include "lib/common/io/init_process.h"

namespace cantle::partc {
namespace {

constexpr int kLastLineWaitMs = 5000;

std::atomic<int> g_incomplete_fd{-1};
std::array<struct sigaction, NSIG> g_earlier_actions;

// The reader of a dump is usually the slower side, so the pipe is full. Enlarging it makes room at once.
void write_last_line(int fd) {
  pollfd out{fd, POLLOUT, 0};
  if (::poll(&out, 1, 0) == 0)
    if (const int bytes = ::fcntl(fd, F_GETPIPE_SZ); bytes > 0) ::fcntl(fd, F_SETPIPE_SZ, 2 * bytes);
  std::array<char, kIncompleteLine.size() + 1> line{};
  line[kIncompleteLine.copy(line.data(), line.size())] = '\n';
  if (::poll(&out, 1, kLastLineWaitMs) == 1) (void)!::write(fd, line.data(), line.size());
}

// The signal is blocked until this returns. Its earlier action then ends the process.
void end_incomplete_output(int number) {
  if (const int fd = g_incomplete_fd.exchange(-1); fd >= 0) write_last_line(fd);
  ::sigaction(number, &g_earlier_actions[number], nullptr);
  ::raise(number);
}

}  // namespace

IncompleteOutput::IncompleteOutput(int fd) : fd_(::isatty(fd) == 1 ? -1 : fd) {
  if (fd_ < 0) return;
  g_incomplete_fd = fd_;
  struct sigaction action {};
  action.sa_handler = end_incomplete_output;
  for (const int number : io::kEndingSignals) ::sigaddset(&action.sa_mask, number);
  for (const int number : io::kEndingSignals) {
    auto& earlier = g_earlier_actions[number];
    if (::sigaction(number, nullptr, &earlier) == 0 && earlier.sa_handler != SIG_IGN)
      ::sigaction(number, &action, nullptr);
  }
}

IncompleteOutput::~IncompleteOutput() {
  // The command reports its own error, which matters more than a failure of this write.
  if (fd_ >= 0) (void)daemon::write_fully(fd_, std::string(kIncompleteLine) + "\n");
  complete();
}

void IncompleteOutput::complete() {
  if (fd_ < 0) return;
  g_incomplete_fd = fd_ = -1;
  for (const int number : io::kEndingSignals) ::sigaction(number, &g_earlier_actions[number], nullptr);
}

}  // namespace cantle::partc

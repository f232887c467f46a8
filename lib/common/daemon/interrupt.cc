#include "lib/common/daemon/interrupt.h"

#include <poll.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <utility>

#include "lib/common/io/init_process.h"

namespace cantle::daemon {
namespace {

constexpr size_t kInterruptTextMax = 600;  // fits the line even if every byte is escaped
constexpr int kInterruptWriteWaitMs = 100;

struct InterruptLine {
  char bytes[4096];
  size_t size;
};
// The handler reads one line while the other is rewritten.
InterruptLine g_interrupt_lines[2];
std::atomic<size_t> g_interrupt_line{0};
std::function<std::string(const std::string&)> g_interrupt_format;
std::string g_interrupt_note;

void report_interrupt(int number) {
  const auto line = g_interrupt_lines[g_interrupt_line];
  pollfd out{STDERR_FILENO, POLLOUT, 0};
  if (line.size > 0 && ::poll(&out, 1, kInterruptWriteWaitMs) == 1) (void)!::write(out.fd, line.bytes, line.size);
  ::raise(number);
  ::_exit(128 + number);  // process 1 of a container survives the signal
}

void publish_interrupt_line(const std::string& text) {
  const size_t next = 1 - g_interrupt_line;
  auto& line = g_interrupt_lines[next];
  line.size = text.copy(line.bytes, sizeof line.bytes);
  g_interrupt_line = next;
}

}  // namespace

void enable_interrupt_reports(std::function<std::string(const std::string&)> format) {
  g_interrupt_format = std::move(format);
}

void set_interrupt_note(const std::string& note) {
  if (!g_interrupt_format) return;
  g_interrupt_note = note;
  if (note.empty()) return publish_interrupt_line("");
  set_interrupt_progress("");
  for (const int number : {SIGINT, SIGTERM}) {
    if (!io::has_default_action(number)) continue;
    struct sigaction action {};
    action.sa_handler = report_interrupt;
    action.sa_flags = static_cast<int>(SA_RESETHAND | SA_NODEFER);
    ::sigaction(number, &action, nullptr);
  }
}

void set_interrupt_progress(const std::string& progress) {
  if (g_interrupt_note.empty()) return;
  const auto text = "interrupted; " + (progress.empty() ? "" : progress + "; ") + g_interrupt_note;
  publish_interrupt_line(g_interrupt_format(text.substr(0, kInterruptTextMax)));
}

}  // namespace cantle::daemon

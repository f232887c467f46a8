#include "cmd/partc/top/screen.h"

#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <string_view>
#include <utility>

#include "lib/common/daemon/descriptor.h"
#include "lib/common/io/init_process.h"

namespace cantle::partc {
namespace {

// Polling also notices fg, which sends no signal to a job that is already running.
constexpr base::Duration kScreenPoll = std::chrono::milliseconds(100);
constexpr std::string_view kClearScreen = "\033[H\033[J";
// These do not end the process, or cannot be caught.
constexpr std::array kUnhandledSignals{SIGCHLD, SIGCONT, SIGURG, SIGWINCH, SIGTTIN, SIGTTOU, SIGKILL, SIGSTOP};

termios g_saved_modes{};
std::atomic<bool> g_modes_saved{false};

// Blocks signals while it exists. Otherwise Ctrl-Z and bg could come between the test and the use of the terminal.
class TerminalAccess {
 public:
  TerminalAccess() {
    sigset_t all;
    ::sigfillset(&all);
    ::pthread_sigmask(SIG_BLOCK, &all, &old_mask_);
  }
  ~TerminalAccess() { ::pthread_sigmask(SIG_SETMASK, &old_mask_, nullptr); }
  TerminalAccess(const TerminalAccess&) = delete;
  TerminalAccess& operator=(const TerminalAccess&) = delete;

  explicit operator bool() const { return ::tcgetpgrp(STDIN_FILENO) == ::getpgrp(); }

 private:
  sigset_t old_mask_{};
};

void restore_modes() {
  if (const TerminalAccess foreground; foreground && g_modes_saved) ::tcsetattr(STDIN_FILENO, TCSANOW, &g_saved_modes);
}

void restore_modes_and_obey(int number) {
  const int saved_errno = errno;
  restore_modes();
  if (number != SIGTSTP) return io::end_by_signal(number);
  struct sigaction stop {};
  struct sigaction handler {};
  stop.sa_handler = SIG_DFL;
  ::sigaction(number, &stop, &handler);
  ::raise(number);  // returns when the job continues
  ::sigaction(number, &handler, nullptr);
  errno = saved_errno;
}

// Turns off line editing and echo, again after each suspension, and returns the keys typed since the last call.
std::string read_typed_keys() {
  const TerminalAccess foreground;
  termios modes{};
  if (!foreground || ::tcgetattr(STDIN_FILENO, &modes) != 0) return "";
  constexpr tcflag_t kLineEditing = ICANON | ECHO;
  if ((modes.c_lflag & kLineEditing) != 0 || modes.c_cc[VMIN] != 0 || modes.c_cc[VTIME] != 0) {
    g_saved_modes = modes;
    g_modes_saved = true;
    modes.c_lflag &= ~kLineEditing;
    modes.c_cc[VMIN] = modes.c_cc[VTIME] = 0;  // read() does not wait
    if (::tcsetattr(STDIN_FILENO, TCSANOW, &modes) != 0) return "";
  }
  std::array<char, 256> keys{};
  const ssize_t count = ::read(STDIN_FILENO, keys.data(), keys.size());
  return {keys.data(), static_cast<size_t>(std::max<ssize_t>(count, 0))};
}

}  // namespace

ScreenSize screen_size() {
  winsize size{};
  if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) return {};
  return {size.ws_col, size.ws_row};
}

Screen::Screen(io::Loop& loop) : timer_(loop, [this] { poll(); }) {
  struct sigaction action {};
  action.sa_handler = restore_modes_and_obey;
  action.sa_flags = SA_NODEFER | SA_RESTART;
  for (int number = 1; number <= SIGRTMAX; number++)
    if (std::ranges::count(kUnhandledSignals, number) == 0 && io::has_default_action(number))
      ::sigaction(number, &action, &old_actions_[number]);
  poll();
  timer_.start(kScreenPoll, kScreenPoll);
}

Screen::~Screen() {
  restore_modes();
  g_modes_saved = false;
  for (const auto& [number, action] : old_actions_) ::sigaction(number, &action, nullptr);
}

void Screen::show(Render render) {
  render_ = std::move(render);
  draw();
}

void Screen::poll() {
  if (read_typed_keys().find_first_of("qQ") != std::string::npos) quit_ = true;
  if (render_ && screen_size() != drawn_size_) draw();
}

void Screen::draw() {
  drawn_size_ = screen_size();
  // The cursor takes the last row; a line there would scroll the first one away.
  const auto lines = render_({drawn_size_.columns, drawn_size_.rows - 1});
  if (const int error = daemon::write_fully(STDOUT_FILENO, std::string(kClearScreen) + lines); error != 0)
    status_ = base::fail(base::errno_error("cannot write the output", error));
}

}  // namespace cantle::partc

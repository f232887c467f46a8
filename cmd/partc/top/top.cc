#include "cmd/partc/top/top.h"

#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <optional>

#include <sys/ioctl.h>
#include <termios.h>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include "cmd/partc/top/layout.h"
#include "cmd/partc/top/rates.h"
#include "lib/common/base/result.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/io/init_process.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::partc {
namespace {

struct ScreenSize {
  size_t columns = 80, rows = 24;
  friend bool operator==(const ScreenSize&, const ScreenSize&) = default;
};

// Of standard output; the default if the terminal does not report a size.
ScreenSize screen_size();

// Screen: redraws a terminal and watches it for the key q.
//
// Invariants
//   * It reads keys and changes the terminal's modes only while the process is the terminal's foreground job.
//   * The modes are restored by the destructor, and before a signal ends or suspends the process.
// At most one Screen may exist, because it installs signal handlers. Threads: the loop's.
class Screen {
 public:
  // Returns lines that fit into the given size, each with its newline.
  using Render = std::function<std::string(ScreenSize)>;

  explicit Screen(io::Loop& loop);
  ~Screen();
  Screen(const Screen&) = delete;
  Screen& operator=(const Screen&) = delete;

  // Draws now, and again when the terminal is resized.
  void show(Render render);
  // The user pressed q, or drawing failed.
  bool closed() const { return quit_ || !status_; }
  const base::Status& status() const { return status_; }

 private:
  void poll();
  void draw();

  Render render_;
  ScreenSize drawn_size_;
  bool quit_ = false;
  base::Status status_;
  std::map<int, struct sigaction> old_actions_;
  io::Timer timer_;
};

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

constexpr base::Duration kTopIntervalMin = std::chrono::milliseconds(100);

struct Survey {
  LoadSample sample;
  std::vector<base::Error> errors;
};

// Asks all live partition servers at once. Fails only if none answers. Returns early once `quit` is true.
base::Result<Survey> survey_servers(client::Client& client, base::Duration timeout, const std::function<bool()>& quit) {
  // If the list cannot be refreshed, the known servers are asked.
  const auto refreshed = std::make_shared<bool>(false);
  client.servers().refresh([refreshed] { *refreshed = true; });
  client.loop().run_for(timeout, [&] { return *refreshed || quit(); });
  const auto survey = std::make_shared<Survey>();
  size_t asked = 0;
  for (const auto& server : client.servers().all()) {
    if (!server.live || server.active.role != coord::Role::partd) continue;
    asked++;
    rpc::call(client, server.id, kRpc.partition_load, {}, timeout,
              [survey, id = server.id](base::Result<model::LoadReply> reply) {
                if (reply)
                  survey->sample[id] = std::move(*reply);
                else
                  survey->errors.push_back(std::move(reply).error().wrap("cannot read the load of " + id.name));
              });
  }
  client.loop().run_for(timeout + kSlack,
                        [&] { return survey->sample.size() + survey->errors.size() == asked || quit(); });
  if (!survey->sample.empty() || quit()) return *survey;
  if (!survey->errors.empty()) return base::fail(survey->errors.front());
  return base::fail(base::Code::unavailable, "no partition server is reachable; see zkctl status");
}

double sort_value(const PartitionRate& rate, const std::string& column) {
  if (column == "reads") return rate.reads;
  if (column == "writes") return rate.writes;
  if (column == "bytes") return rate.bytes;
  return column == "latency" ? rate.mean_ms() : rate.requests();
}

double rounded(double value, double scale) { return std::round(value * scale) / scale; }

TopList make_top_list(const TopFlags& flags, bool aligned, std::vector<PartitionRate> rates) {
  if (!flags.table.empty()) std::erase_if(rates, [&](const auto& rate) { return rate.table != flags.table; });
  double total = 0;
  for (const auto& rate : rates) total += rate.requests();
  std::stable_sort(rates.begin(), rates.end(),
                   [&](const auto& a, const auto& b) { return sort_value(a, flags.sort) > sort_value(b, flags.sort); });
  TopList list{.summary = "active partitions: " + std::to_string(rates.size()) +
                          ", requests/s: " + std::to_string(std::llround(total)),
               .sort = flags.sort};
  if (flags.limit != 0 && rates.size() > flags.limit) rates.resize(flags.limit);
  for (const auto& rate : rates)
    list.rows.push_back({to_string(rate.id).substr(0, aligned ? 8 : std::string::npos), rate.table, rate.region.value,
                         rate.busiest.name, rounded(100 * rate.requests() / total, 10), rounded(rate.reads, 10),
                         rounded(rate.writes, 10), std::llround(rate.bytes), rounded(rate.mean_ms(), 1000), rate.keys});
  return list;
}

void print_top_list(daemon::Format format, bool interactive, const TopList& list) {
  if (interactive) {
    auto text = fit_list(list, screen_size().columns, SIZE_MAX);
    text.pop_back();
    return daemon::print_line(text);
  }
  if (format == daemon::Format::table) daemon::print_line(list.summary);
  daemon::Printer out(format, {"partition", "table", "region", "server", "percent", "reads_per_s", "writes_per_s",
                               "bytes_per_s", "mean_ms", "keys"});
  for (const auto& row : list.rows) out.row(row);
}

void show_top_list(Screen& screen, TopList list) {
  list.summary += "; q quits";
  screen.show([list = std::move(list)](ScreenSize size) { return fit_list(list, size.columns, size.rows); });
}

}  // namespace

base::Result<int> top(Tool& tool, const TopFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto interval, daemon::parse_duration(flags.interval));
  if (interval < kTopIntervalMin) return base::fail(base::Code::usage, "--interval must be at least 100ms");
  TRY_ASSIGN(auto* client, tool.client());
  if (!flags.table.empty()) TRY(tool.map(flags.table, timeout));
  const auto format = tool.flags().format;
  const bool interactive = format == daemon::Format::table && ::isatty(STDOUT_FILENO) != 0;
  const uint32_t count = flags.count.value_or(interactive ? 0 : 1);
  std::optional<Screen> screen;
  if (interactive && count == 0) screen.emplace(tool.loop());
  const auto quit = [&] { return screen && screen->closed(); };
  TRY_ASSIGN(auto before, survey_servers(*client, timeout, quit));
  if (screen) show_top_list(*screen, {"measuring"});
  bool complete = true;
  for (uint64_t round = 0; (count == 0 || round < count) && !daemon::output_closed(); round++) {
    tool.loop().run_for(interval, quit);
    TRY_ASSIGN(auto after, survey_servers(*client, timeout, quit));
    if (quit()) break;
    auto list = make_top_list(flags, format == daemon::Format::table, rates_between(before.sample, after.sample));
    if (!screen) print_top_list(format, interactive, list);
    for (const auto& error : after.errors.empty() ? before.errors : after.errors) {
      list.warnings.push_back(error.text);
      if (!screen || ::isatty(STDERR_FILENO) == 0) tool.report(error.code, error.text);
      complete = false;
    }
    if (screen) show_top_list(*screen, std::move(list));
    before = std::move(after);
  }
  if (screen) TRY(screen->status());
  return complete ? daemon::kExitDone : daemon::kExitTemporary;
}

}  // namespace cantle::partc

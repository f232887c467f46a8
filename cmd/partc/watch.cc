#include "cmd/partc/watch.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <csignal>

#include "cmd/partc/key_hint.h"
#include "lib/client/watch/logic/cursor.h"
#include "lib/client/watch/watch.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/text.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/space/point.h"

namespace cantle::partc {
namespace {

using model::WatchEvent;

constexpr base::Duration kSignalCheck = std::chrono::milliseconds(200);
constexpr unsigned kSignalGraceSeconds = 3;

volatile std::sig_atomic_t g_stop_watching = 0, g_output_abandoned = 0;

void stop_watching(int) {
  if (g_stop_watching == 0) ::alarm(kSignalGraceSeconds);
  g_stop_watching = 1;
}

// Runs if the watch has not ended in time after a signal. A write that is blocked on a full pipe restarts on /dev/null,
// so the watch can report the failure. The second alarm is for a stderr that blocks too.
void abandon_output(int) {
  if (g_output_abandoned != 0) ::_exit(daemon::kExitTemporary);
  const int error = errno;
  g_stop_watching = 1;
  g_output_abandoned = 1;
  if (const int null = ::open("/dev/null", O_WRONLY | O_CLOEXEC); null >= 0) ::dup2(null, STDOUT_FILENO);
  ::alarm(kSignalGraceSeconds);
  errno = error;
}

base::Error stalled_reader_error() {
  return {base::Code::cancelled,
          "the watch has stopped, but its reader has not read all changes, so there is no new cursor; resume from the "
          "last cursor that the reader handled, and use --json or --cursors to give it more of them"};
}

bool reader_is_gone(int wait_ms = 0) {
  pollfd out{STDOUT_FILENO, 0, 0};
  return ::poll(&out, 1, wait_ms) == 1 && (out.revents & (POLLERR | POLLHUP)) != 0;
}

// Waits until stdout, if it is a pipe or socket, holds no unread bytes. Returns false if the reader ends first, and
// fails if it reads nothing for `timeout`.
base::Result<bool> await_reader(io::Loop& loop, base::Duration timeout) {
  constexpr int kPollMs = 2;
  struct stat out {};
  if (::fstat(STDOUT_FILENO, &out) != 0 || (!S_ISFIFO(out.st_mode) && !S_ISSOCK(out.st_mode))) return true;
  const bool is_pipe = S_ISFIFO(out.st_mode);
  base::Instant deadline;
  for (int least = INT_MAX, wait_ms = 0;; wait_ms = kPollMs) {
    const bool gone = reader_is_gone(wait_ms);
    int unread = 0;
    ::ioctl(STDOUT_FILENO, is_pipe ? FIONREAD : TIOCOUTQ, &unread);
    if (g_output_abandoned != 0) break;
    if (gone || unread == 0) return unread == 0 && (is_pipe || !gone);  // a closed socket discards its unread bytes
    if (unread < least) deadline = loop.refresh_now() + timeout;
    least = std::min(least, unread);
    if (loop.refresh_now() >= deadline) break;
  }
  return base::fail(stalled_reader_error());
}

base::Result<model::WatchOptions> watch_options(const WatchFlags& flags) {
  model::WatchOptions options{.from = flags.from.value_or(""), .initial = flags.initial};
  options.prefix = flags.prefix;
  TRY_ASSIGN(options.timeout, daemon::parse_duration(flags.timeout));
  if (options.from.starts_with('@')) {
    TRY_ASSIGN(options.from, daemon::read_text(options.from.substr(1), proto::watch::kCursorTextMax));
    std::erase(options.from, '\n');
    options.from = std::string(base::trim_blanks(options.from));
  }
  // Starting from now instead would hide a gap.
  if (flags.from && options.from.empty())
    return base::fail(base::Code::usage, "the cursor in --from is empty; omit --from to start a new watch");
  return options;
}

// `cursor` may be empty.
void print_change(daemon::Format format, WatchEvent event, const std::string& cursor, bool omit_value) {
  if (omit_value && format != daemon::Format::json && format != daemon::Format::name)
    warn("warning: the value of key " + base::escape(event.key) +
         " is omitted; read it with a Redis client, or use --stored");
  const bool json = format == daemon::Format::json;
  std::vector<std::string> names;
  std::vector<daemon::Cell> cells;
  const auto add = [&](const char* name, daemon::Cell cell) {
    names.emplace_back(name);
    cells.push_back(std::move(cell));
  };
  if (format != daemon::Format::name) add("type", to_string(event.type));
  add("key", daemon::Bytes{std::move(event.key)});
  if (const auto point = model::format_point(event.point); !point.empty())
    add("point", daemon::JsonValue{json ? "[" + point + "]" : point});
  if (omit_value)
    json ? add("value_omitted", true) : add("value", daemon::Missing{});
  else if (!json || event.type == WatchEvent::Type::put)
    add("value", daemon::Bytes{std::move(event.value)});
  add("version", to_string(event.version));
  if (json && event.expires_ms != 0)
    add("expires_ms", event.expires_ms);
  else if (json && event.type == WatchEvent::Type::put)
    add("expires_ms", daemon::Missing{});
  if (json && event.expired) add("expired", true);
  if (!cursor.empty()) add("cursor", cursor);
  // A stream cannot be aligned.
  daemon::Printer(format == daemon::Format::table ? daemon::Format::tsv : format, std::move(names))
      .row(std::move(cells));
}

void print_cursor(WatchEvent::Type type, const std::string& cursor) {
  daemon::print_object(daemon::Format::json, {{"type", to_string(type)}, {"cursor", cursor}});
}

// In JSON, the cursor follows the changes in the output. On stderr it would overtake those that are still in the pipe.
base::Status print_last_cursor(Tool& tool, const std::string& cursor, base::Duration timeout) {
  if (tool.flags().format == daemon::Format::json) {
    print_cursor(WatchEvent::Type::progress, cursor);
    return base::ok();
  }
  TRY_ASSIGN(const bool all_read, await_reader(tool.loop(), timeout));
  if (all_read && g_output_abandoned == 0) warn("to resume, use --from " + cursor);
  return base::ok();
}

}  // namespace

base::Result<int> watch(Tool& tool, const WatchFlags& flags) {
  TRY_ASSIGN(const auto options, watch_options(flags));
  TRY_ASSIGN(auto* cluster, tool.client());
  const auto format = tool.flags().format;
  const bool json = format == daemon::Format::json;
  suggest_escaped(tool, cli::KeyLook::escaped_binary);  // otherwise the watch would just stay silent
  std::signal(SIGALRM, abandon_output);
  std::signal(SIGINT, stop_watching);
  std::signal(SIGTERM, stop_watching);

  bool ready = false, cursor_printed = false;
  client::Watch stream(*cluster, flags.table, options, [&ready] { ready = true; });
  base::Status status = base::ok();
  for (uint64_t changes = 0; status && g_stop_watching == 0 && (flags.limit == 0 || changes < flags.limit);) {
    if (daemon::output_closed()) break;
    auto next = stream.next();
    if (!next) {
      status = base::fail(next.error());
    } else if (auto& event = *next; !event) {
      if (reader_is_gone()) break;
      ready = false;
      tool.loop().run_for(kSignalCheck, [&ready] { return ready; });
    } else if (event->is_change()) {
      const bool encoded = !flags.stored && stream.is_encoded(*event);
      print_change(format, std::move(*event), flags.cursors ? stream.cursor() : "", encoded);
      cursor_printed = false;
      changes++;
    } else {
      if (flags.initial && changes == 0 && event->type == WatchEvent::Type::synced) suggest_escaped(tool);
      if (json) print_cursor(event->type, stream.cursor());
      cursor_printed = json;
      if (flags.until_synced && event->type == WatchEvent::Type::synced) break;
    }
  }
  // A reader that ends by itself may have dropped changes that it had read. Ctrl-C, however, ends both sides.
  if (daemon::output_closed() || (reader_is_gone() && g_stop_watching == 0)) return daemon::kExitDone;
  const auto cursor = stream.cursor();
  const bool is_new = !cursor_printed && !cursor.empty() && (status || cursor != options.from);
  const auto printed = is_new ? print_last_cursor(tool, cursor, options.timeout) : base::ok();
  TRY(status);
  TRY(printed);
  if (g_output_abandoned != 0) return base::fail(stalled_reader_error());
  return daemon::kExitDone;
}

}  // namespace cantle::partc

#include "cmd/partc/watch.h"

#include <unistd.h>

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
constexpr unsigned kSignalGraceSeconds = 2;

volatile std::sig_atomic_t g_stop_watching = 0;

// The alarm ends a process that is blocked on a full pipe.
void stop_watching(int) {
  g_stop_watching = 1;
  ::alarm(kSignalGraceSeconds);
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

}  // namespace

base::Result<int> watch(Tool& tool, const WatchFlags& flags) {
  TRY_ASSIGN(const auto options, watch_options(flags));
  TRY_ASSIGN(auto* cluster, tool.client());
  const auto format = tool.flags().format;
  const bool json = format == daemon::Format::json;
  suggest_escaped(tool, cli::KeyLook::escaped_binary);  // otherwise the watch would just stay silent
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
  if (daemon::output_closed()) return daemon::kExitDone;  // a cursor would skip the changes that were not delivered
  if (const auto cursor = stream.cursor(); !cursor_printed && !cursor.empty() && (status || cursor != options.from))
    json ? print_cursor(WatchEvent::Type::progress, cursor) : warn("to resume, use --from " + cursor);
  TRY(status);
  return daemon::kExitDone;
}

}  // namespace cantle::partc

#include "lib/common/base/log.h"

#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/base/log_observer.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/utc_text.h"

namespace cantle::base {
namespace {

std::atomic<Level> g_level{Level::info};
LogObserver g_observer = nullptr;

bool plain(std::string_view value) {
  if (value.empty()) return false;
  for (const unsigned char c : value)
    if (c <= ' ' || c == '"' || c == '=' || c == '\\' || c >= 0x7f) return false;
  return true;
}

void append_quoted(std::string& line, std::string_view value) {
  std::string escaped;
  for (const char c : value) {
    if (c == '"' || c == '\\') escaped += '\\';
    escaped += c;
  }
  line += '"';
  line += replace_unprintable(escaped, [](std::string_view bytes, unsigned code) {
    std::string hex;
    for (size_t i = 0; i < bytes.size(); ++i) hex.append("\\x").append(to_hex(bytes.substr(i, 1)));
    return code == '\n' ? "\\n" : hex;
  });
  line += '"';
}

// UTC, for a file or a terminal; the journal puts its own before every line.
void append_time(std::string& line) {
  static const bool journal = std::getenv("JOURNAL_STREAM") != nullptr;
  if (journal) return;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  line.append(instant_text(now / std::chrono::milliseconds(1))).append(" ");
}

void write_all(std::string_view line) {
  while (!line.empty()) {
    const auto n = ::write(STDERR_FILENO, line.data(), line.size());
    if (n <= 0) return;  // Nobody listens; there is no other place to say it.
    line.remove_prefix(static_cast<size_t>(n));
  }
}

}  // namespace

void set_log_observer(LogObserver observer) { g_observer = observer; }
void set_log_level(Level level) { g_level = level; }
bool log_enabled(Level level) { return level <= g_level.load(std::memory_order_relaxed); }

bool parse_level(std::string_view word, Level* level) {
  static constexpr std::pair<std::string_view, Level> kWords[] = {
      {"panic", Level::panic},   {"fatal", Level::fatal}, {"error", Level::error}, {"warn", Level::warn},
      {"notice", Level::notice}, {"info", Level::info},   {"debug", Level::debug}};
  for (const auto& [name, value] : kWords)
    if (name == word) {
      *level = value;
      return true;
    }
  return false;
}

void log(Level level, std::string_view event, std::initializer_list<Field> fields) {
  if (g_observer != nullptr) g_observer(event, fields);
  if (!log_enabled(level)) return;
  std::string line;
  line.reserve(128);
  line += '<';
  line += static_cast<char>('0' + static_cast<int>(level));
  line += '>';
  append_time(line);
  line += event;
  for (const auto& field : fields) {
    line += ' ';
    line += field.key;
    line += '=';
    if (plain(field.value))
      line += field.value;
    else
      append_quoted(line, field.value);
  }
  line += '\n';
  write_all(line);
}

void check_failed(const char* what, const char* file, int line) {
  log(Level::panic, "check-failed", {{"what", what}, {"file", file}, {"line", line}});
  std::abort();
}

}  // namespace cantle::base

#include "lib/common/daemon/output.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <clocale>
#include <cstdio>
#include <cstdlib>
#include <cwchar>
#include <utility>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/daemon/tsv.h"

namespace cantle::daemon {
namespace {

std::string* g_capture = nullptr;
bool g_output_closed = false, g_continue_after_close = false;

std::function<void()>& closed_output_action() {
  static std::function<void()> action;
  return action;
}

std::function<void(std::string_view)> g_name_omitted;  // null: names are escaped

constexpr size_t kValueCharactersShown = 60;
constexpr size_t kBlockRows = 1000, kBlockBytes = size_t{1} << 20;
constexpr size_t kColumnWidthMax = 200;  // a longer cell does not widen its column for the other rows

bool on_terminal() {
  static const bool terminal = ::isatty(STDOUT_FILENO) == 1;
  return terminal && g_capture == nullptr;
}

void write_stdout(std::string_view text) {
  std::string safe;
  if (on_terminal()) text = safe = base::printable(text, "\n\t");
  if (g_capture) {
    g_capture->append(text);
    return;
  }
  if (g_output_closed) return;
  const int error = write_fully(STDOUT_FILENO, text);
  g_output_closed = error == EPIPE;
  if (error == 0 || (g_output_closed && g_continue_after_close)) return;
  if (const auto action = std::exchange(closed_output_action(), nullptr)) action();
  if (g_output_closed) std::_Exit(kExitDone);
  std::fprintf(stderr, "%s\n", base::errno_error("cannot write the output", error).text.c_str());
  std::_Exit(kExitFailed);
}

std::string shown(std::string_view bytes) {
  // A key list skips blank lines, so a key of spaces must not print as one.
  if (bytes.find_first_not_of(' ') == std::string_view::npos) return base::escape(bytes);
  std::string out;
  for (const char c : bytes) {
    if (c >= ' ' && c <= '~' && c != '%')
      out += c;
    else
      out += base::escape(std::string_view(&c, 1));
  }
  return out;
}

// Terminal columns, so that UTF-8 text aligns. Without the C.UTF-8 locale each character counts as one column.
size_t width(const std::string& text) {
  const size_t characters = std::count_if(text.begin(), text.end(), [](char c) { return (c & 0xc0) != 0x80; });
  if (characters == text.size()) return characters;
  static const locale_t utf8 = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  const locale_t previous = ::uselocale(utf8);
  std::wstring wide(characters, L'\0');
  const bool converted = std::mbstowcs(wide.data(), text.c_str(), wide.size()) == characters;
  const int columns = converted ? ::wcswidth(wide.data(), wide.size()) : -1;
  ::uselocale(previous);
  return columns < 0 ? characters : static_cast<size_t>(columns);
}

template <class... F>
struct Overloaded : F... {
  using F::operator()...;
};
template <class... F>
Overloaded(F...) -> Overloaded<F...>;

void json_member(Json& j, std::string_view name, const Cell& cell) {
  std::visit(Overloaded{[&](const std::string& v) { j.member(name, v); }, [&](bool v) { j.member(name, v); },
                        [&](double v) { j.member(name, v); }, [&](uint64_t v) { j.member(name, v); },
                        [&](int64_t v) { j.member(name, v); }, [&](const Bytes& v) { j.bytes(name, v.value); },
                        [&](const JsonValue& v) { j.key(name).raw(v.json); }, [&](Missing) { j.key(name).null(); }},
             cell.value());
}

bool missing(const Cell& cell) { return std::holds_alternative<Missing>(cell.value()); }

std::string tsv_cell(const Cell& cell) {
  if (const auto* bytes = std::get_if<Bytes>(&cell.value())) return escape_tsv(bytes->value);
  return missing(cell) ? "" : escape_tsv(cell.plain());
}

std::string table_cell(const Cell& cell) {
  const auto* bytes = std::get_if<Bytes>(&cell.value());
  if (bytes == nullptr) return missing(cell) ? "-" : base::printable(cell.plain(), "\t");
  std::string text;
  for (const char c : bytes->value) {
    text += c;
    if (c == '%') text += "25";
  }
  return base::printable(text);
}

bool is_text_line(std::string_view bytes) {
  const auto is_control = [](unsigned char c) { return c < ' ' && c != '\t'; };
  return base::is_utf8(bytes) && std::ranges::none_of(bytes, is_control) && !base::trim_blanks(bytes).empty() &&
         !bytes.starts_with("\xef\xbb\xbf");
}

void print_name(const Cell& cell) {
  const auto* bytes = std::get_if<Bytes>(&cell.value());
  if (bytes == nullptr || !g_name_omitted) return print_line(on_terminal() ? table_cell(cell) : cell.plain());
  is_text_line(bytes->value) ? print_line(bytes->value) : g_name_omitted(bytes->value);
}

void shorten(Cell& cell) {
  const auto* bytes = std::get_if<Bytes>(&cell.value());
  if (bytes == nullptr) return;
  const auto head = base::first_characters(bytes->value, kValueCharactersShown);
  if (head.size() < bytes->value.size())
    cell = Bytes{std::string(head) + "... (" + std::to_string(bytes->value.size()) + " bytes)"};
}

std::string padded(const std::string& text, size_t to, bool right) {
  const auto w = width(text);
  const std::string fill(to > w ? to - w : 0, ' ');
  return right ? fill + text : text + fill;
}

// Prints the headings too if `widths` is empty.
void print_table(const std::vector<std::string>& columns, const std::vector<std::vector<Cell>>& rows,
                 std::vector<size_t>& widths) {
  const bool headings = widths.empty();
  for (size_t i = 0; headings && i < columns.size(); ++i) widths.push_back(width(columns[i]));
  for (const auto& cells : rows)
    for (size_t i = 0; i < cells.size(); ++i)
      if (const size_t w = width(table_cell(cells[i])); w <= kColumnWidthMax) widths[i] = std::max(widths[i], w);
  std::string text;
  const auto add_line = [&](const auto& cell, const auto& is_right) {
    std::string line;
    for (size_t i = 0; i < columns.size(); ++i) line += (i == 0 ? "" : "  ") + padded(cell(i), widths[i], is_right(i));
    line.erase(line.find_last_not_of(' ') + 1);
    text += line + "\n";
  };
  const auto& first = rows.front();
  if (headings) add_line([&](size_t i) { return columns[i]; }, [&](size_t i) { return first[i].numeric(); });
  for (const auto& cells : rows)
    add_line([&](size_t i) { return table_cell(cells[i]); }, [&](size_t i) { return cells[i].numeric(); });
  write_stdout(text);
}

}  // namespace

base::Result<Format> parse_format(std::string_view word) {
  if (word == "table") return Format::table;
  if (word == "json") return Format::json;
  if (word == "tsv") return Format::tsv;
  if (word == "name") return Format::name;
  return base::fail(base::Code::usage,
                    "unknown output format " + base::excerpt(word) + "; use table, json, tsv or name");
}

std::string Cell::plain() const {
  return std::visit(
      Overloaded{[](const std::string& v) { return v; }, [](bool v) { return std::string(v ? "yes" : "no"); },
                 [](double v) {
                   char buffer[32];
                   std::snprintf(buffer, sizeof buffer, "%.6g", v);
                   return std::string(buffer);
                 },
                 [](uint64_t v) { return std::to_string(v); }, [](int64_t v) { return std::to_string(v); },
                 [](const Bytes& v) { return shown(v.value); }, [](const JsonValue& v) { return v.json; },
                 [](Missing) { return std::string(); }},
      v_);
}

bool Cell::numeric() const {
  return std::holds_alternative<uint64_t>(v_) || std::holds_alternative<int64_t>(v_) ||
         std::holds_alternative<double>(v_);
}

Printer::Printer(Format format, std::vector<std::string> columns, bool in_blocks)
    : format_(format), columns_(std::move(columns)), in_blocks_(in_blocks) {}
Printer::~Printer() { flush(); }

void Printer::row(std::vector<Cell> cells) {
  CHECK(cells.size() == columns_.size());
  ++count_;
  switch (format_) {
    case Format::table:
      for (size_t i = 0; i < cells.size(); ++i) {
        if (on_terminal() && columns_[i] == "value") shorten(cells[i]);
        if (const auto* bytes = std::get_if<Bytes>(&cells[i].value())) waiting_bytes_ += bytes->value.size();
      }
      waiting_.push_back(std::move(cells));
      if (in_blocks_ && (waiting_.size() == kBlockRows || waiting_bytes_ >= kBlockBytes)) flush();
      return;
    case Format::json: {
      Json j;
      j.object();
      for (size_t i = 0; i < cells.size(); ++i) json_member(j, columns_[i], cells[i]);
      return print_line(j.end().str());
    }
    case Format::tsv: {
      std::string line;
      for (size_t i = 0; i < cells.size(); ++i) line += (i == 0 ? "" : "\t") + tsv_cell(cells[i]);
      return print_line(line);
    }
    case Format::name: return print_name(cells.front());
  }
}

void Printer::flush() {
  if (waiting_.empty()) return;
  if (!in_blocks_) widths_.clear();
  waiting_bytes_ = 0;
  print_table(columns_, std::exchange(waiting_, {}), widths_);
}

void continue_after_closed_output() { g_continue_after_close = true; }
bool output_closed() { return g_output_closed; }

void before_closed_output_exit(std::function<void()> action) { closed_output_action() = std::move(action); }

void print_literal_names(std::function<void(std::string_view)> omitted) { g_name_omitted = std::move(omitted); }

void print_object(Format format, const std::vector<std::pair<std::string, Cell>>& members) {
  switch (format) {
    case Format::json: {
      Json j;
      j.object();
      for (const auto& [name, cell] : members) json_member(j, name, cell);
      return print_line(j.end().str());
    }
    case Format::name:
      if (!members.empty()) print_name(members.front().second);
      return;
    case Format::tsv:
      for (const auto& [name, cell] : members) print_line(escape_tsv(name) + "\t" + tsv_cell(cell));
      return;
    case Format::table: {
      size_t longest = 0;
      for (const auto& [name, cell] : members) longest = std::max(longest, width(name));
      for (const auto& [name, cell] : members) print_line(padded(name, longest, false) + "  " + table_cell(cell));
    }
  }
}

void print_line(std::string_view line) { write_stdout(std::string(line) + "\n"); }
void capture_output(std::string* to) { g_capture = to; }

}  // namespace cantle::daemon

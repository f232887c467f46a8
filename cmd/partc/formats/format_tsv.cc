#include <strings.h>

#include <algorithm>
#include <utility>

#include "cmd/partc/formats/format_row.h"
#include "cmd/partc/formats/scan_row.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"

namespace cantle::client {

bool unescape_tsv(std::string_view text, std::string* out) {
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\') {
      *out += text[i];
      continue;
    }
    if (++i == text.size()) return false;
    switch (text[i]) {
      case 't': *out += '\t'; break;
      case 'n': *out += '\n'; break;
      case 'r': *out += '\r'; break;
      case '\\': *out += '\\'; break;
      default: return false;
    }
  }
  return true;
}

namespace {

bool is_usual_heading(const std::string& word) {
  return ::strcasecmp(word.c_str(), "key") == 0 || ::strcasecmp(word.c_str(), "id") == 0;
}

class TsvParser final : public Parser {
 public:
  TsvParser(const ParserOptions& options, Sink sink) : Parser(std::move(sink), options) {}

 private:
  void line(std::string_view text, bool) override {
    const bool header = first_ && options().header.value_or(false);
    const bool omits_value = options().short_rows && !header && !base::trim_blanks(text).empty() &&
                             std::ranges::count(text, '\t') == (options().dimensions == 0 ? 0 : 1);
    if (omits_value) return take_row(std::string(text) + '\t');
    take_row(text);
  }

  void take_row(std::string_view text) {
    const size_t tab = text.find('\t');
    // Spaces before a tab are a key.
    if ((tab == 0 || tab == std::string_view::npos) && base::trim_blanks(text).empty()) return;
    const bool first = std::exchange(first_, false);
    if (first)
      scanned_ = !options().header.value_or(false) && options().escapes != Escapes::none &&
                 parse_scan_row(text, options().dimensions != 0);
    if (scanned_) return take_scan_row(text);
    if (tab == std::string_view::npos) {
      if (first && (options().inferred || options().header.value_or(false)))
        return stop(
            line_number(),
            "no tab between key and value; use --skip-lines to skip a title, or --short-rows if rows omit the value");
      return reject(line_number(),
                    "no tab between key and value; use --short-rows if rows omit the value, or check --format");
    }
    const size_t last_tab = options().dimensions == 0 ? tab : text.find('\t', tab + 1);
    if (options().dimensions != 0 && last_tab != text.rfind('\t'))
      return reject_format(
          "expected the columns key, point and value; name others with --key-field and --point-fields, or use "
          "--short-rows if rows omit the value");
    const auto key = text.substr(0, tab), value = text.substr(last_tab + 1);
    const auto point = last_tab == tab ? std::string_view() : text.substr(tab + 1, last_tab - tab - 1);
    if (value.find('\t') != std::string_view::npos) {
      const std::string why = std::string(value.find('\t') + 1 == value.size() ? "a trailing tab makes " : "") +
                              "more than two columns; choose the key with --key-field NAME or --no-header --key-field "
                              "NUMBER";
      return options().inferred && options().check_format ? stop(line_number(), why) : reject_format(why);
    }
    if (first && options().header.value_or(false)) return;
    if (options().inferred) check_unambiguous(text, key, value, first);
    if (error()) return;
    if (options().escapes == Escapes::none || text.find('\\') == std::string_view::npos)
      return emit_at(point, {.key = std::string(key), .value = std::string(value), .line = line_number()});
    Entry entry;
    entry.line = line_number();
    if (!unescape_tsv(key, &entry.key) || !unescape_tsv(value, &entry.value)) return reject(line_number(), kBadEscape);
    emit_at(point, std::move(entry));
  }

  void take_scan_row(std::string_view text) {
    const auto row = parse_scan_row(text, options().dimensions != 0);
    if (!row) return reject(line_number(), "expected a row of partc scan -o tsv, like the first line");
    if (!row->shows_expiry)
      warn(line_number(), "read as the output of partc scan -o tsv: expiry times need scan --show-ttl");
    Entry entry{.key = {}, .value = {}, .line = line_number(), .expires_ms = row->expires_ms};
    entry.version = std::string(row->version);
    if (!unescape_tsv(row->key, &entry.key) || !unescape_tsv(row->value, &entry.value))
      return reject(line_number(), kBadEscape);
    emit_at(row->point, std::move(entry));
  }

  void check_unambiguous(std::string_view text, std::string_view key, std::string_view value, bool first) {
    if (first && !options().header && is_usual_heading(std::string(key)))
      stop(line_number(), base::excerpt(key) + " may be a column heading; use --header or --no-header");
    if (!base::is_utf8(text)) stop(line_number(), std::string(kNotUtf8) + ", or use --format tsv for binary data");
    if (text.find('\0') != std::string_view::npos)
      stop(line_number(), "found a NUL byte; use --encoding for UTF-16, or --format tsv for binary data");
    if (first && !options().header && value.empty())
      stop(line_number(), base::excerpt(key) + " has no value and may be a title; use --skip-lines or --no-header");
    if (options().escapes) return;
    if (text.find('\\') != std::string_view::npos)
      stop(line_number(), "a backslash may be an escape or data; use --format tsv for a dump, or --escapes none");
    if (key.starts_with('"') || value.starts_with('"'))
      stop(line_number(), "quotes may be spreadsheet quoting or data; use --escapes quotes or --escapes none");
  }

  bool first_ = true;
  bool scanned_ = false;  // the input is the output of scan or get
};

}  // namespace

std::unique_ptr<Parser> detail::tsv_parser(const ParserOptions& options, Sink sink) {
  const bool pairs = options.key_field.empty() && options.ttl_field.empty();
  if (pairs && options.escapes != Escapes::quotes) return std::make_unique<TsvParser>(options, std::move(sink));
  auto rows = options;
  rows.delimiter = '\t';
  if (pairs) rows.header = rows.header.value_or(false);
  return csv_rows_parser(rows, std::move(sink));
}

}  // namespace cantle::client

#include "cmd/partc/formats/csv_dump.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "cmd/partc/formats/input_expiry.h"
#include "lib/client/json/json.h"
#include "lib/common/base/text.h"
#include "lib/common/base/utf8.h"
#include "lib/common/daemon/json.h"
#include "lib/common/daemon/tsv.h"

namespace cantle::client {
namespace {

// A spreadsheet that expects another delimiter ignores the quotes, and may start a cell after these characters too.
bool may_start_cell(std::string_view text, size_t at) {
  return at == 0 || text[at - 1] == ';' || text[at - 1] == '\t' || text[at - 1] == '\n';
}

bool needs_apostrophe(std::string_view rest) {
  if (rest.starts_with('\'') || rest.starts_with('\t')) return true;
  rest.remove_prefix(std::min(rest.find_first_not_of(" \""), rest.size()));
  return daemon::starts_formula(rest);
}

void write_cell(std::string_view text, std::string* out) {
  const bool quoted = text.find_first_of(",;|\" \t\n") != std::string_view::npos;
  if (quoted) *out += '"';
  for (size_t i = 0; i < text.size(); ++i) {
    if (may_start_cell(text, i) && needs_apostrophe(text.substr(i))) *out += '\'';
    if (text[i] == '"') *out += '"';
    *out += text[i];
  }
  *out += quoted ? "\"," : ",";
}

std::string read_cell(std::string_view cell) {
  std::string text;
  for (size_t i = 0; i < cell.size(); ++i)
    if (cell[i] != '\'' || !may_start_cell(cell, i)) text += cell[i];
  return text;
}

// Readers change carriage returns, and take a row of blanks for an empty one.
bool fits_text_cell(std::string_view bytes) {
  const auto control = [](unsigned char c) { return c < ' ' && c != '\t' && c != '\n'; };
  return base::is_utf8(bytes) && std::none_of(bytes.begin(), bytes.end(), control) &&
         (bytes.empty() || !base::trim_blanks(bytes).empty());
}

base::Result<std::string> read_bytes(const std::string& name, std::string_view text, std::string_view encoded) {
  if (encoded.empty()) return read_cell(text);
  if (!text.empty())
    return base::fail(base::Code::invalid, "both " + name + " and " + name + "_b64 are filled; clear one of them");
  auto bytes = from_base64(read_cell(encoded));
  if (!bytes) return base::fail(base::Code::invalid, name + "_b64 is " + bytes.error().text);
  return bytes;
}

}  // namespace

std::string csv_dump_header(bool spatial) {
  return std::string(spatial ? "key,point" : "key") + ",value,expires_ms,key_b64,value_b64\n";
}

bool is_csv_dump_header(const std::vector<std::string>& cells, bool spatial) {
  return cells.size() == (spatial ? 6 : 5) && absl::StrJoin(cells, ",") + "\n" == csv_dump_header(spatial);
}

void write_csv_dump_row(std::string_view key, std::string_view point, std::string_view value,
                        std::optional<uint64_t> expires_ms, std::string* out) {
  const bool text_key = fits_text_cell(key), text_value = fits_text_cell(value);
  write_cell(text_key ? key : "", out);
  if (!point.empty()) write_cell(point, out);
  write_cell(text_value ? value : "", out);
  write_cell(expires_ms ? std::to_string(*expires_ms) : "", out);
  write_cell(text_key ? "" : daemon::to_base64(key), out);
  write_cell(text_value ? "" : daemon::to_base64(value), out);
  out->back() = '\n';
}

base::Result<Entry> read_csv_dump_row(const RowSplitter& row, std::string* point) {
  const size_t value = point ? 2 : 1;
  if (point) *point = read_cell(row[1]);
  Entry entry;
  TRY_ASSIGN(entry.key, read_bytes("key", row[0], row[value + 2]));
  TRY_ASSIGN(entry.value, read_bytes("value", row[value], row[value + 3]));
  entry.exported_without_expiry = row[value + 1].empty();
  if (!entry.exported_without_expiry) {
    TRY_ASSIGN(entry.expires_ms, parse_expiry(row[value + 1]));
  }
  return entry;
}

}  // namespace cantle::client

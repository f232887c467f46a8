#include "cmd/partc/formats/ambiguity.h"

#include <absl/strings/ascii.h>
#include <strings.h>

#include <algorithm>
#include <iterator>
#include <string>

#include "lib/common/base/text.h"
#include "lib/common/daemon/tsv.h"

namespace cantle::client {
namespace {

bool has_digit(std::string_view text) { return std::ranges::any_of(text, absl::ascii_isdigit); }

std::string letters_of(std::string_view text) {
  std::string letters;
  std::ranges::copy_if(text, std::back_inserter(letters),
                       [](unsigned char c) { return absl::ascii_isalpha(c) || c >= 0x80; });
  return letters;
}

// A number, amount, date or address, in any notation.
bool is_figure(std::string_view text) { return has_digit(text) && letters_of(text).empty(); }

bool is_totals_label(std::string_view cell) {
  static constexpr std::string_view kLabels[] = {"total",  "totals", "grand total", "subtotal", "sum",  "summe",
                                                 "gesamt", "totale", "totaal",      "somme",    "suma", "summa",
                                                 "razem",  "Итого",  "合计",        "总计",     "合計", "합계"};
  cell = base::trim_blanks(cell);
  if (cell.empty()) return false;
  return std::ranges::any_of(kLabels, [&](std::string_view label) {
    return cell.size() >= label.size() && (cell[0] | ' ') == (label[0] | ' ') &&
           ::strncasecmp(cell.data(), label.data(), label.size()) == 0 &&
           (cell.size() == label.size() || cell[label.size()] == ' ' || cell.substr(label.size()) == ":");
  });
}

}  // namespace

bool may_be_header(const Entry& first, std::string_view next_key, std::string_view next_value) {
  constexpr size_t kHashDigitsMin = 16;
  const auto &key = first.key, &value = first.value;
  if (is_figure(key)) return false;
  if (next_key.empty()) return letters_of(key).size() > 1 && letters_of(value).size() > 1 && !has_digit(key + value);
  if (has_digit(key) && letters_of(key) == letters_of(next_key)) return false;
  if (has_digit(key) && key.size() >= kHashDigitsMin && key.size() == next_key.size()) return false;
  if (key.size() == 1 && next_key.size() == 1) return !is_figure(value) && is_figure(next_value);
  const bool year = value.size() == 4 && (value.starts_with("19") || value.starts_with("20"));
  return value.empty() || year || letters_of(value) != letters_of(next_value);
}

bool may_be_totals(const RowSplitter& row, size_t key) {
  return (is_totals_label(row[0]) || (key != 0 && is_totals_label(row[key]))) && has_digit(row.text());
}

bool is_summary(const RowSplitter& row, size_t key) {
  const bool footer = row.size() == 1 && (row[0].ends_with(" row)") || row[0].ends_with(" rows)"));
  return may_be_totals(row, key) || ((footer || row[key].empty() || row[0] == "All") && has_digit(row.text()));
}

bool may_be_escaped(std::string_view line, std::string_view delimiters) {
  // The position before the line wraps around, and so is past its end too.
  const auto ends_field = [&](size_t at) { return at >= line.size() || delimiters.contains(line[at]); };
  for (size_t at = line.find('\\'); at != std::string_view::npos; at = line.find('\\', at + 2)) {
    if (ends_field(at + 1) || line[at + 1] == '"' || kEscapeLetters.contains(line[at + 1])) continue;
    if (line[at + 1] != 'N' || !ends_field(at - 1) || !ends_field(at + 2)) return line == kEndOfCopy;
  }
  return true;
}

bool has_doubled_quote(const RowSplitter& row) {
  for (size_t i = 0; i < row.size(); ++i)
    if (const size_t at = row[i].find('"'); row.quoted(i) && at != std::string_view::npos)
      return at == 0 || row[i][at - 1] != '\\';
  return false;
}

bool has_only_formula_escapes(const RowSplitter& row) {
  for (size_t i = 0; i < row.size(); ++i) {
    std::string plain(row[i]);
    std::erase(plain, '\\');
    if (daemon::escape_tsv(plain) != row[i]) return false;
  }
  return true;
}

}  // namespace cantle::client
